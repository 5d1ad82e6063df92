"""Plans, plan files, the status and the page during a build."""

import functools
import json
from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.cli.applying import plan_file
from qlop.model.action.verb import verb_of
from qlop.model.history.folds.fold import folding_of
from qlop.model.text.json_value import json_value
from qlop.prediction.lookahead import look_ahead
from qlop.reporting.render.explanation import explanations_of
from qlop.reporting.render.page import guests, overview
from qlop.reporting.render.status import status
from qlop.reporting.render.status.situation import situation_of
from tests.daemon.web.views import VIEW
from tests.features.templates.site import BASE, CHANGED, WEB, play

pytestmark = pytest.mark.slow  # runs the daemon

PLAYBOOK = {
    "base": BASE + "  provision: {playbooks: [provision/base/site.yaml]}\n",
    "provision/base/site": "- hosts: all\n  tasks: [{shell: echo 1 > /etc/version}]\n",
}
SHARED = {"base": BASE.replace("local-lvm", "nas"), "web": WEB.replace("e}", "e, full: false}")}
BUILDS = {"first": {}, "playbook": PLAYBOOK, "linked": SHARED, "next": {"built": True}}


@functools.cache
def built(name):
    """Return the first cycle with an action, the records before it, and all cycles of a build."""
    found = []

    async def course(site):
        await site.do(replace=CHANGED)
        await site.until(lambda: site.last.plan.actions)
        first, records = site.last, site.environment.disk.records
        earlier = [one for one in records if one.at < first.inputs.now]
        await site.green()
        found.extend((first, earlier, [*site.cycles]))

    play(course, **BUILDS[name])
    return found


def steps(actions):
    return {(one.action.subject, verb_of(one.action).value) for one in actions}


@pytest.mark.parametrize("name", BUILDS)
def test_plan_predicts_the_whole_build_and_its_file_allows_it(tmp_path, name):
    first, earlier, cycles = built(name)

    ahead = look_ahead(first.inputs, first.plan, folding_of(earlier))
    plan_file.write(tmp_path / "plan", first.plan, ahead.actions, now=first.inputs.now)
    saved = plan_file.read(tmp_path / "plan")

    done = [one for cycle in cycles for one in cycle.plan.actions if not one.after]
    assert ahead.whole
    assert steps(done) == steps((*first.plan.actions, *ahead.actions))
    assert [one.id for one in done if not saved.allows(one)] == []
    other = replace(done[-1], action=replace(done[-1].action, subject="base@v7"))
    assert not saved.allows(other)


def test_status_and_page_show_each_moment_of_a_build():
    *_, cycles = built("first")

    for seen in (cycle.status for cycle in cycles):
        situation = situation_of(seen, now=seen.at, is_old=False)
        views = [
            guests.guest_view(replace(VIEW, status=seen), situation, situation.records.of(one))
            for one in seen.subjects
        ]
        json.dumps(json_value([overview.overview(situation, guests.Filter()), *views]))
        lines = status.status_lines(
            seen, now=seen.at, stale_after=timedelta(hours=1), is_whole=True
        )

        assert "template/base" in str(lines)
        assert not situation.outages
        assert {
            item.hold.value for item in situation.problems if item.hold and item.needs_person
        } <= {"dependency"}


def test_explain_has_the_verdict_on_a_template():
    *_, cycles = built("first")
    last = cycles[-1]

    (found,) = explanations_of("template/base", inputs=last.inputs, plan=last.plan, records=())

    assert found.verdict.verdict.note.startswith("version 1 of ")
