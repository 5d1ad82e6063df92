"""In each view, a cause has exactly one item, and that item names all of its guests."""

import re
from dataclasses import replace

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from qlop.cli.commands.orders import approval_review
from qlop.cycle.command_rules.waiting import requests_in
from qlop.model.guest.impact import Impact
from qlop.model.ids import ActionId
from qlop.model.text.line import plain
from qlop.model.verdict import Held, Hold, merged
from qlop.reporting.notify.message import Sender, compose
from qlop.reporting.notify.outbox import Notice
from qlop.reporting.notify.texts import told
from qlop.reporting.problems.find import problems_of
from qlop.reporting.render.page.guests import Filter
from qlop.reporting.render.page.overview import overview
from qlop.reporting.render.plan import approval_document, plan_lines
from qlop.reporting.render.preview_markdown import preview_markdown
from qlop.reporting.render.status.situation import situation_of
from tests.reporting.render import worlds
from tests.reporting.render.test_briefing import part
from tests.reporting.render.test_preview_markdown import PREVIEW
from tests.reporting.render.test_status import GOOD, text_of

GUESTS = GOOD.subjects[:6]
CAUSES = {
    "vmbr7": (Hold.NO_BRIDGE, "{} lacks vmbr7.", "`qlop explain {}`"),
    "vmbr8": (Hold.NO_BRIDGE, "{} lacks vmbr8.", "`qlop explain {}`"),
    "nas2": (Hold.NO_STORAGE, "No nas2, so {} is not backed up.", "Add it."),
    "pool9": (Hold.NO_POOL, "No pool9.", "`qlop restart {}`"),
}


def held(guest, *words):
    """Return the guest with a hold for each word of ``CAUSES``."""
    holds = []
    for word in words:
        reason, message, remedy = CAUSES[word]
        text = f"Guest {message}".format(guest.name)
        holds.append(
            Held(reason=reason, message=text, remedy=remedy.format(guest.name), setting=word)
        )
    return replace(guest, verdict=merged(*holds) or guest.verdict)


def reboot(guest, impact=Impact.DOWNTIME):
    action = replace(worlds.REBOOT.action, subject=guest.name, vmid=guest.vmid, node=guest.node)
    key = ActionId(f"{guest.name}/reboot/cc")
    return replace(worlds.REBOOT, id=key, action=action, service=guest.service, impact=impact)


def page_parts(status):
    situation = situation_of(status, now=status.at, is_old=False)
    return overview(replace(situation, has_open_lists=True), Filter())["parts"]


@settings(max_examples=25)
@given(st.lists(st.sets(st.sampled_from([*CAUSES])), min_size=6, max_size=6))
def test_each_cause_stands_once_with_all_its_guests(chosen):
    guests = [held(guest, *sorted(words)) for guest, words in zip(GUESTS, chosen, strict=True)]
    status = replace(GOOD, subjects=tuple(guests))
    problems = [problem for problem in problems_of(status) if problem.hold]
    notices = [Notice(problem=told(problem), since=status.at) for problem in problems]
    terminal = part(text_of(status, is_whole=True), "NEEDS YOU")
    rows = page_parts(status)["needs_you"]["rows"]
    entries = compose(notices, Sender()).parts.entries if notices else ()

    for word in CAUSES:
        names = {guest.name for guest, words in zip(GUESTS, chosen, strict=True) if word in words}
        on_page = [row for row in rows for note in row["notes"] if word in note["message"]]
        sent = [" ".join(entry) for entry in entries if word in entry[0]]
        assert terminal.count(word) == len(on_page) == len(sent) == min(len(names), 1)
        for row, text in zip(on_page, sent, strict=True):
            assert {name for name, _ in row["names"]["rows"]} == names
            assert {guest.name for guest in GUESTS if guest.name in text} == names


def test_wait_stands_under_the_item_that_it_follows():
    first, second, third = GUESTS[:3]
    behind = Held(reason=Hold.DEPENDENCY, message="Waits for app-0.", waits_for=(first.name,))
    unrelated = Held(reason=Hold.DEPENDENCY, message="Waits for db.", waits_for=("db",))
    guests = (
        held(first, "vmbr7"),
        replace(second, verdict=behind),
        replace(third, verdict=unrelated),
    )
    status = replace(GOOD, subjects=guests)

    text = text_of(status)
    parts = page_parts(status)

    assert "Waiting for this: app-1 Waits for app-0." in part(text, "NEEDS YOU")
    assert part(text, "WAITS") == "app-2 Waits for db. [dependency]"
    (row,) = parts["needs_you"]["rows"]
    assert [effect["names"]["rows"] for effect in row["effects"]["rows"]] == [[("app-1", True)]]
    assert parts["waits"]["count"] == 1


def destroy(guest):
    action = replace(worlds.DESTROY.action, subject=guest.name, vmid=guest.vmid, node=guest.node)
    return replace(reboot(guest), action=action)


@pytest.mark.parametrize(
    ("request_of", "items"),
    [
        pytest.param(reboot, 1, id="reboot"),
        pytest.param(lambda guest: reboot(guest, Impact.DATA_LOSS), 2, id="loses-data"),
        pytest.param(destroy, 2, id="destroys"),
    ],
)
def test_all_views_agree_on_the_requests_that_stay_alone(request_of, items, capsys):
    requests = tuple(map(request_of, GUESTS[:2]))
    status = replace(GOOD, subjects=GUESTS, awaiting_approval=requests)
    plan = replace(worlds.QUIET, awaiting_approval=requests)

    approval_review.show(requests_in([*map(approval_document, requests)]), as_json=False)

    assert capsys.readouterr().out.count("memory is pending") == items
    assert f"NEEDS YOU ({items})" in text_of(status)
    assert page_parts(status)["approvals"]["total"] == items
    assert plain(plan_lines(plan)).count("because memory is pending") == items
    assert preview_markdown(replace(PREVIEW, plan=plan)).count("\n| app-") == items


def test_equal_changes_in_pve_are_one_item_but_each_has_its_buttons_on_the_page():
    requests = tuple(replace(reboot(guest), is_by_hand=True) for guest in GUESTS[:2])
    status = replace(GOOD, subjects=GUESTS, awaiting_approval=requests)

    assert "NEEDS YOU (1)" in text_of(status)
    assert page_parts(status)["approvals"]["total"] == 2


def test_guest_that_is_to_be_destroyed_shares_none_of_its_requests():
    first, second = GUESTS[:2]
    loss = replace(destroy(first), id=ActionId("app-0/destroy/cc"), reason="it is old")
    plan = replace(worlds.QUIET, awaiting_approval=(reboot(first), reboot(second), loss))

    assert plain(plan_lines(plan)).count("because memory is pending") == 2


@settings(max_examples=25)
@given(st.lists(st.sampled_from(["red", "blue", "green"]), min_size=6, max_size=6), st.booleans())
def test_plan_has_each_change_once_with_all_its_guests(reasons, is_asked):
    steps = tuple(
        replace(reboot(guest), reason=reason, hints=(f"Use slot {guest.vmid}.",))
        for guest, reason in zip(GUESTS, reasons, strict=True)
    )
    plan = replace(worlds.QUIET, **{"awaiting_approval" if is_asked else "actions": steps})

    items = re.split(r"\n(?=~ |  \S)", plain(plan_lines(plan)))

    for reason in set(reasons):
        (item,) = [item for item in items if f"because {reason}" in item]
        for step in steps:
            assert (step.action.subject in item) is (step.reason == reason)
            assert (step.hints[0] in item) is (step.reason == reason)


def test_guest_that_another_waits_for_keeps_its_number():
    first, second, third, fourth = map(reboot, GUESTS[:4])
    actions = (first, second, third, replace(fourth, after=(third.id,)))

    text = plain(plan_lines(replace(worlds.QUIET, actions=actions)))

    assert re.findall(r"#(\d) reboot ([\w-]+).*\](.*)", text) == [
        ("1", "NAME", ""),
        ("2", third.action.subject, ""),
        ("3", fourth.action.subject, ", after #2"),
    ]
