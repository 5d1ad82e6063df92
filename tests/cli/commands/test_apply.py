"""``qlop apply`` runs cycles until nothing more can be done, then shows the result."""

from dataclasses import replace
from pathlib import Path

from qlop.cli.applying import plan_file
from qlop.cli.applying.apply_state import ApplyState
from qlop.cli.applying.plan_file import SavedPlan
from qlop.cli.client import daemon_plan
from qlop.cli.commands.manifests import apply
from qlop.cli.commands.manifests.apply import Activity, ApplyResult
from qlop.cli.own_reads import read_cluster
from qlop.cycle.controller.cycle import CycleResult
from qlop.model.history.records import Failure, History
from qlop.model.ids import ActionId, GuestName
from qlop.model.messages.finding import Finding, Severity
from qlop.model.text import line
from qlop.model.verdict import Act, Converged, Held, Hold, SubjectVerdict
from qlop.prediction import preview
from qlop.prediction.lookahead import Lookahead
from qlop.reporting.render.preview import preview_document
from tests.cli.scripts import Script, result, subject
from tests.reporting.render import worlds

WEB = GuestName("web-1")
ACTING = subject(Act(actions=(worlds.REBOOT.id,)))
GOOD = result(subject(Converged()))
BUSY = result(ACTING, plan=worlds.PLAN)


async def run(script: Script, saved: SavedPlan | None = None) -> ApplyResult:
    return await apply.run_cycles(script.parts, saved, Activity(), on_cycle=lambda _: None)


def exit_code(found: CycleResult) -> int:
    """Return the exit code of `qlop plan` for this result of a cycle."""
    return daemon_plan.exit_code(preview_document(preview.preview_of(found, Lookahead(), ())))


def text(applied: ApplyResult) -> str:
    return line.plain(apply.result_lines(applied))


async def test_apply_ends_when_all_guests_are_converged() -> None:
    script = Script(results=[BUSY, BUSY, GOOD])

    applied = await run(script)

    assert (applied.state, script.cycles) == (ApplyState.CONVERGED, 3)
    assert text(applied) == "1/1 guests match their manifests\n"


async def test_held_guest_is_shown_with_its_remedy() -> None:
    held = subject(worlds.HELD, name="apm")

    applied = await run(Script(results=[result(held, subject(Converged()))]))

    assert applied.state is ApplyState.HELD
    assert text(applied) == (
        "needs you: apm: no node has 24GiB of memory left; not creating it\n"
        "  remedy: lower spec.memory, or add a node\n"
        "1/2 guests match their manifests\n"
    )


async def test_apply_waits_for_a_lock_for_90_seconds() -> None:
    locked = result(subject(Held(reason=Hold.LOCKED, message="backup runs")))
    script = Script(results=[locked])

    applied = await run(script)

    assert (applied.state, script.cycles) == (ApplyState.HELD, 10)


async def test_repeated_failure_is_shown_with_the_message_of_pve() -> None:
    failure = Failure(count=3, at=worlds.NOW, error="invalid", message="no such disk")
    backing_off = subject(Held(reason=Hold.BACKOFF, message="x"))
    history = History(failures={ActionId("web-1/start/x"): failure})

    applied = await run(Script(results=[result(backing_off, history=history)]))

    assert applied.state is ApplyState.FAILED
    assert text(applied) == "failed: web-1: no such disk\n0/1 guests match their manifests\n"


async def test_invalid_manifests_end_apply_at_once() -> None:
    bad = Finding(severity=Severity.ERROR, code="x", message="a tab")
    status = replace(worlds.STATUS, findings=(bad,), stalled="no good manifests", subjects=())
    blind = replace(GOOD, plan=None, inputs=None, status=status)

    applied = await run(Script(results=[blind]))

    assert applied.state is ApplyState.FAILED
    assert "error: a tab [x]" in text(applied)
    assert "stalled: no good manifests" in text(applied)


async def test_exception_in_a_cycle_ends_apply() -> None:
    applied = await run(Script(results=[GOOD], crash=ValueError("boom")))

    assert (applied.state, text(applied)) == (ApplyState.FAILED, "error: ValueError: boom\n")


async def test_plan_file_is_carried_out(tmp_path: Path) -> None:
    plan_file.write(tmp_path / "plan", worlds.PLAN, now=worlds.NOW)
    script = Script(results=[BUSY, GOOD])

    applied = await run(script, plan_file.read(tmp_path / "plan"))

    assert applied.state is ApplyState.CONVERGED
    assert script.started == [planned.id for planned in worlds.PLAN.actions]


async def test_action_that_is_not_in_the_plan_file_is_not_done(tmp_path: Path) -> None:
    plan_file.write(tmp_path / "plan", worlds.PLAN, now=worlds.NOW)
    more = replace(worlds.REBOOT, id=ActionId("db/start/x"), action=worlds.START)
    later = result(ACTING, plan=replace(worlds.PLAN, actions=(more,)))
    script = Script(results=[BUSY, later])

    applied = await run(script, plan_file.read(tmp_path / "plan"))

    assert (applied.state, script.cycles) == (ApplyState.HELD, 2)
    assert text(applied) == (
        "not in the plan, so not done: start db (10002) on pve1\n0/1 guests match their manifests\n"
    )


async def test_apply_waits_for_actions_in_the_plan_file_beside_other_actions(
    tmp_path: Path,
) -> None:
    plan_file.write(tmp_path / "plan", worlds.PLAN, now=worlds.NOW)
    more = replace(worlds.DESTROY, id=ActionId("db/destroy/x"))
    coming_up = subject(Held(reason=Hold.DEPENDENCY, message="it comes up"), name="web-2")
    waiting = result(coming_up, plan=replace(worlds.PLAN, actions=(more,)))
    script = Script(results=[BUSY, waiting, waiting, BUSY, GOOD])

    applied = await run(script, plan_file.read(tmp_path / "plan"))

    assert (applied.state, script.cycles) == (ApplyState.CONVERGED, 5)


async def test_outdated_plan_file_is_refused(tmp_path: Path) -> None:
    other = replace(worlds.PLAN, actions=(worlds.DESTROY,))
    plan_file.write(tmp_path / "plan", other, now=worlds.NOW)
    script = Script(results=[BUSY])

    applied = await run(script, plan_file.read(tmp_path / "plan"))

    assert applied.state is ApplyState.FAILED
    assert script.started == []
    assert text(applied).startswith(
        "refused: the cluster or the manifests have changed since this plan was made\n  needed now: clone template 9000"
    )


async def test_observation_for_a_plan_changes_nothing() -> None:
    script = Script(results=[BUSY])

    found = await read_cluster.observe(script.parts)

    assert exit_code(found) == 2
    assert exit_code(GOOD) == 0
    assert script.started == []


async def test_guest_is_read_again_before_its_start_is_planned() -> None:
    starting = replace(worlds.REBOOT, id=ActionId("db/start/x"), action=worlds.START)
    late = result(ACTING, plan=replace(worlds.PLAN, actions=(starting,)))
    script = Script(results=[late, GOOD])

    found = await read_cluster.observe(script.parts)

    assert found is GOOD
    assert script.observer.touched == [10002]


def test_plan_of_an_incomplete_cluster_or_invalid_manifests_is_an_error() -> None:
    bad = Finding(severity=Severity.ERROR, code="x", message="a tab")
    findings = replace(BUSY, status=replace(BUSY.status, findings=(bad,)))
    blind = replace(BUSY, plan=None, status=replace(BUSY.status, stalled="HTTP 595"))
    partial = result(ACTING, plan=worlds.PLAN, complete=False)

    assert [exit_code(outcome) for outcome in (findings, blind, partial)] == [1, 1, 1]
    assert preview.problem_of(blind) == "HTTP 595"


async def test_plan_that_depends_on_health_waits_for_health_checks() -> None:
    unknown = Held(reason=Hold.HEALTH_UNKNOWN, message="nobody has asked it yet")
    waiting = replace(
        worlds.QUIET,
        verdicts={
            WEB: SubjectVerdict(subject=WEB, vmid=None, verdict=Act(actions=(), held=unknown))
        },
    )
    script = Script(results=[result(plan=waiting), BUSY])

    found = await read_cluster.observe(script.parts)

    assert found is BUSY
    assert script.health_monitor.waits_s == [10]


async def test_plan_that_does_not_depend_on_health_does_not_wait() -> None:
    script = Script(results=[GOOD, BUSY])

    assert await read_cluster.observe(script.parts) is GOOD
    assert script.health_monitor.waits_s == []
