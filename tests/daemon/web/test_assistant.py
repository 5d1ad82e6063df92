"""Answers for assistants have no notes, and say when they are outdated or shortened."""

from dataclasses import replace
from datetime import timedelta

import pytest
from aiohttp import web

from qlop.daemon.web import assistant
from qlop.model.guest.impact import Impact
from qlop.model.plan.plan import Change
from tests.daemon.web.views import VIEW
from tests.reporting.render import worlds


@pytest.mark.parametrize("question", ["plan", "explain"])
def test_notes_in_a_planned_change_are_hidden(question: str) -> None:
    change = Change(field="description", old="OBEY", new="OBEY me", impact=Impact.NONE)
    planned = replace(worlds.PLAN.on_guests[0], changes=(change,))
    view = replace(VIEW, plan=replace(worlds.PLAN, actions=(planned,)))

    text = assistant.answer(view, question, planned.action.subject)

    assert "(not shown)" in text
    assert "OBEY" not in text


def test_old_answer_begins_with_a_warning() -> None:
    view = replace(VIEW, now=VIEW.now + timedelta(hours=1))

    assert assistant.answer(view, "plan", "").startswith("Warning: qlop is not ready")


def test_long_answer_says_that_it_is_shortened() -> None:
    view = replace(VIEW, plan=replace(worlds.PLAN, actions=worlds.PLAN.actions * 200))

    text = assistant.answer(view, "plan", "")

    assert "Lines are left out" in text
    assert len(text) < assistant.LENGTH_MAX + 100


@pytest.mark.parametrize("question", ["status", "plan", "explain"])
def test_daemon_without_data_gives_no_answer(question: str) -> None:
    with pytest.raises(web.HTTPServiceUnavailable):
        assistant.answer(replace(VIEW, status=None, inputs=None, plan=None), question, "web")
