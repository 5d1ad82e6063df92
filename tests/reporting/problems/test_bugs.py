"""The problem of a bug says what has stopped, and what goes on."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.model.bugs import CYCLE, Bug, Hides, Part, PartKind
from qlop.model.features.drain import DrainState, NodeDrain
from qlop.reporting.problems import bugs
from tests import builders as b
from tests.reporting.problems.statuses import NODES, STATUS

PLAN_OF_WEB = Part(PartKind.GUEST, "web")
BACKUPS = Part(PartKind.JUDGEMENT, "the backups", Hides.PROBLEMS)
CRASHES = Part(PartKind.JUDGEMENT, "the crashes", Hides.OUTAGES)
MAY_MISS = "qlop may miss an outage"


def bug_in(*parts, place="plan.py, plan"):
    return Bug(
        error="KeyError",
        place=place,
        trace=(),
        parts=parts,
        failing=frozenset(parts),
        since=b.NOW,
        last_at=b.NOW,
        count=1,
    )


def without_plan(*other_bugs, seconds=60):
    since = b.NOW - timedelta(seconds=seconds)
    return replace(STATUS, bugs=(bug_in(CYCLE), *other_bugs), lacks_plan_since=since)


def problem_of(bug):
    (problem,) = bugs.problems(replace(STATUS, bugs=(bug,)))
    return problem


def test_failing_cycles_are_one_problem_that_names_the_error_and_the_way_out():
    (problem,) = bugs.problems(without_plan())

    assert (problem.code, problem.cause) == ("bug", "cycle")
    assert problem.title == "A bug in qlop stops all changes."
    assert "still watches the cluster" in problem.message
    assert problem.details == ("The error is KeyError in plan.py, plan.",)
    assert "`qlop revoke ID`" in problem.remedy


@pytest.mark.parametrize(("seconds", "needs_person"), [(5, False), (60, True)])
def test_failing_cycles_need_a_person_only_if_they_last(seconds, needs_person):
    (problem,) = bugs.problems(without_plan(seconds=seconds))

    assert problem.needs_person is needs_person


def test_failing_cycles_name_the_other_parts_with_the_same_error():
    (problem,) = bugs.problems(replace(without_plan(), bugs=(bug_in(CYCLE, BACKUPS),)))

    assert "Not checked: the backups." in problem.details


@pytest.mark.parametrize(
    ("status", "is_blind"),
    [
        pytest.param(without_plan(bug_in(BACKUPS)), False, id="outages-are-seen"),
        pytest.param(without_plan(bug_in(CRASHES)), True, id="crashes-are-hidden"),
        pytest.param(replace(without_plan(), reconciled_at=None), True, id="cluster-is-unread"),
    ],
)
def test_failing_cycles_promise_alarms_only_while_qlop_sees_outages(status, is_blind):
    message = next(bugs.problems(status)).message

    assert (MAY_MISS in message) is is_blind
    assert ("sends alarms" in message) is not is_blind


def test_watcher_with_failing_cycles_sends_people_to_pve():
    (problem,) = bugs.problems(replace(without_plan(), only_watches=True))

    assert problem.title == "A bug keeps qlop from watching the cluster."
    assert "check the guests in PVE" in problem.remedy
    assert "revoke" not in problem.remedy


def test_bug_in_the_plan_of_a_guest_advises_to_revert_its_edit():
    problem = problem_of(bug_in(PLAN_OF_WEB))

    assert problem.title == "A bug has stopped a part of qlop: the plan of web."
    assert "does not start, heal, change or back up these guests: web." in problem.message
    assert problem.remedy.startswith("Revert their newest edit")


def test_guest_that_is_planned_again_needs_no_revert():
    problem = problem_of(replace(bug_in(PLAN_OF_WEB), failing=frozenset()))

    assert "now can again: web." in problem.message
    assert "Revert" not in problem.remedy


def test_cycles_that_fail_only_sometimes_delay_changes():
    problem = problem_of(replace(bug_in(CYCLE), failing=frozenset()))

    assert "changes may come late" in problem.message


@pytest.mark.parametrize(("part", "is_blind"), [(BACKUPS, False), (CRASHES, True)])
def test_failed_part_is_named_and_says_whether_it_hides_outages(part, is_blind):
    message = problem_of(bug_in(part)).message

    assert f"Not checked: {part.name}." in message
    assert (MAY_MISS in message) is is_blind


def test_bug_stays_one_problem_when_it_reaches_more_guests():
    key = problem_of(bug_in(PLAN_OF_WEB)).key

    assert problem_of(bug_in(Part(PartKind.GUEST, "wiki"), PLAN_OF_WEB)).key == key
    assert problem_of(bug_in(PLAN_OF_WEB, place="disks.py, grow")).key != key


@pytest.mark.parametrize(("count", "end"), [(8, "lab-7, lab-8."), (11, "lab-8, and 3 more.")])
def test_long_list_of_held_guests_is_shortened(count, end):
    parts = [Part(PartKind.GUEST, f"lab-{number + 1}") for number in range(count)]

    assert end in problem_of(bug_in(*parts)).message


def test_offline_node_is_reported_during_a_bug_unless_it_is_in_maintenance():
    nodes = (NODES[0], replace(NODES[1], online=False), replace(NODES[2], online=False))
    drain = NodeDrain(node=b.PVE3, state=DrainState.DRAINED)

    (problem,) = bugs.offline_nodes(replace(STATUS, nodes=nodes, drains=(drain,)))

    assert (problem.key, problem.code) == ("down/node/pve2", "node-offline")
    assert problem.fails_probe
