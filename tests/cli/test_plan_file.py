"""A plan is written to a file, and later only this plan is carried out."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from qlop.cli.applying import plan_file
from qlop.cli.applying.plan_file import PlanFilter, SavedPlan
from qlop.cli.printing.terminal import CommandError
from qlop.model.action.action import CreateSnapshot, DeleteSnapshot, WriteFile
from qlop.model.features.files import DesiredFile
from qlop.model.guest.guest import GuestKind
from qlop.model.history.trial import TrialJudged, TrialResult, TrialRole
from qlop.model.ids import ActionId, Revision, ServiceName, VmId
from qlop.model.plan.plan import Plan, PlannedAction
from tests import builders as b
from tests.reporting.render import worlds


def saved(tmp_path: Path, plan: Plan = worlds.PLAN) -> SavedPlan:
    plan_file.write(tmp_path / "plan.json", plan, now=worlds.NOW)
    return plan_file.read(tmp_path / "plan.json")


def allowed(plan_filter: PlanFilter, plan: Plan) -> tuple[ActionId, ...]:
    return tuple(planned.id for planned in plan_filter.allowed(plan).actions)


def test_file_contains_the_plan_and_only_its_owner_can_read_it(tmp_path: Path) -> None:
    found = saved(tmp_path)

    assert plan_file.changes_since(found, worlds.PLAN) == []
    assert (tmp_path / "plan.json").stat().st_mode & 0o777 == 0o600
    assert [path.name for path in tmp_path.iterdir()] == ["plan.json"]


@pytest.mark.parametrize("agreed", [worlds.CLONE, worlds.REBOOT], ids=["new", "existing"])
def test_only_a_new_guest_gets_files_that_are_not_listed(
    tmp_path: Path, agreed: PlannedAction
) -> None:
    found = saved(tmp_path, replace(worlds.PLAN, actions=(worlds.CLONE, worlds.REBOOT)))
    guest, file = agreed.action, DesiredFile(path="/etc/motd", content="")
    write = WriteFile(
        subject=guest.subject,
        vmid=guest.vmid,
        kind=guest.kind,
        node=guest.node,
        file=file,
        digest="",
    )

    assert found.allows(replace(agreed, action=write)) is (agreed is worlds.CLONE)


def test_changes_since_the_plan_are_listed(tmp_path: Path) -> None:
    found = saved(tmp_path, replace(worlds.PLAN, actions=(worlds.REBOOT, worlds.DESTROY)))
    now = replace(worlds.PLAN, revision=Revision("new"), actions=(worlds.REBOOT, worlds.CLONE))

    assert plan_file.changes_since(found, now) == [
        "the manifests: revision 4f1c9a7be2d3aa00 then, new now",
        "no longer needed: destroy old (10009) and its disks on pve1",
        "needed now: clone template 9000 to web-1 (10001) on pve2",
    ]


def test_same_actions_with_other_details_are_a_change(tmp_path: Path) -> None:
    found = saved(tmp_path, replace(worlds.PLAN, actions=(worlds.REBOOT,)))
    now = replace(worlds.PLAN, actions=(replace(worlds.REBOOT, changes=()),))

    assert plan_file.changes_since(found, now) == ["the order or the details of the same actions"]


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("{", "is not a plan"),
        ("[]", "is not a plan written by `qlop plan --out`"),
        ('{"format": "qlop-plan/2"}', "is an incomplete plan: 'actions' is missing"),
        ('{"format": "qlop-plan/1"}', "is not a plan written by `qlop plan --out`"),
    ],
    ids=["no-json", "no-plan", "incomplete", "older-format"],
)
def test_file_without_a_valid_plan_is_refused(tmp_path: Path, text: str, expected: str) -> None:
    (tmp_path / "plan.json").write_text(text)

    with pytest.raises(CommandError, match=expected.replace("(", r"\(")):
        plan_file.read(tmp_path / "plan.json")


def test_plan_file_contains_no_secret(tmp_path: Path) -> None:
    saved(tmp_path)

    text = (tmp_path / "plan.json").read_text()
    assert "hush" not in text
    assert json.loads(text)["made_at"] == "2026-03-01T08:00:00.000Z"


def test_unchanged_plan_is_allowed(tmp_path: Path) -> None:
    plan_filter = PlanFilter(saved=saved(tmp_path))

    assert plan_filter.allowed(worlds.PLAN) == replace(worlds.PLAN, journal_notes=())


def test_no_action_is_allowed_if_the_first_plan_differs(tmp_path: Path) -> None:
    plan_filter = PlanFilter(saved=saved(tmp_path))

    assert allowed(plan_filter, replace(worlds.PLAN, actions=(worlds.REBOOT,))) == ()
    assert allowed(plan_filter, worlds.PLAN) == ()
    assert plan_filter.differences


def test_later_action_is_left_out_with_actions_that_wait_for_it(tmp_path: Path) -> None:
    first = replace(worlds.PLAN, actions=(worlds.REBOOT, worlds.CONFIGURE))
    plan_filter = PlanFilter(saved=saved(tmp_path, first))
    allowed(plan_filter, first)
    again = replace(worlds.REBOOT, id=ActionId("db/reboot/another-digest"))

    later = replace(worlds.PLAN, actions=(worlds.CLONE, worlds.CONFIGURE, again))

    assert allowed(plan_filter, later) == (again.id,)
    assert [*plan_filter.left_out] == [worlds.CLONE.id, worlds.CONFIGURE.id]


SNAPSHOT = replace(
    worlds.REBOOT,
    id=ActionId("db/snapshot/s"),
    action=CreateSnapshot(
        subject=worlds.DB,
        vmid=VmId(10002),
        kind=GuestKind.VM,
        node=worlds.PVE1,
        snapshot="qlop-1",
        description="",
        memory=False,
    ),
    prepares=True,
)


def deletion(snapshot: str) -> PlannedAction:
    action = DeleteSnapshot(
        subject=worlds.DB,
        vmid=VmId(10002),
        kind=GuestKind.VM,
        node=worlds.PVE1,
        snapshot=snapshot,
    )
    return replace(worlds.REBOOT, id=ActionId(f"db/delete-snapshot/{snapshot}"), action=action)


def test_snapshot_taken_for_an_agreed_change_may_be_deleted(tmp_path: Path) -> None:
    first = replace(worlds.PLAN, actions=(SNAPSHOT, worlds.REBOOT))
    plan_filter = PlanFilter(saved=saved(tmp_path, first))
    allowed(plan_filter, first)

    own, other = deletion("qlop-1"), deletion("accepted")

    assert allowed(plan_filter, replace(worlds.PLAN, actions=(own, other))) == (own.id,)


def test_agreed_change_may_be_undone(tmp_path: Path) -> None:
    first = replace(worlds.PLAN, actions=(worlds.CONFIGURE,))
    plan_filter = PlanFilter(saved=saved(tmp_path, first))
    allowed(plan_filter, first)

    back = ActionId("web-1/configure/back")
    undoing = replace(worlds.CONFIGURE, id=back, role=TrialRole.UNDO, after=())
    other = replace(worlds.REBOOT, role=TrialRole.UNDO, after=())

    assert allowed(plan_filter, replace(worlds.PLAN, actions=(undoing, other))) == (undoing.id,)


def test_predicted_actions_are_allowed(tmp_path: Path) -> None:
    first = replace(worlds.PLAN, actions=(worlds.CLONE,))
    plan_file.write(tmp_path / "plan.json", first, (worlds.REBOOT,), now=worlds.NOW)
    plan_filter = PlanFilter(saved=plan_file.read(tmp_path / "plan.json"))
    allowed(plan_filter, first)

    later = replace(worlds.PLAN, actions=(worlds.REBOOT, worlds.DESTROY))

    assert allowed(plan_filter, later) == (worlds.REBOOT.id,)
    assert [*plan_filter.left_out] == [worlds.DESTROY.id]


def test_no_action_is_allowed_for_other_manifests(tmp_path: Path) -> None:
    plan_filter = PlanFilter(saved=saved(tmp_path))
    allowed(plan_filter, worlds.PLAN)

    assert allowed(plan_filter, replace(worlds.PLAN, revision=Revision("another"))) == ()


def test_plan_file_contains_the_nodes_of_new_guests(tmp_path: Path) -> None:
    assert saved(tmp_path, replace(worlds.PLAN, actions=(worlds.CLONE,))).placements == {
        worlds.CLONE.action.subject: worlds.PVE2
    }


def test_trial_results_are_recorded_but_no_removals(tmp_path: Path) -> None:
    plan_filter = PlanFilter(saved=saved(tmp_path))
    judged = TrialJudged(
        at=worlds.NOW,
        subject=worlds.DB,
        service=ServiceName("db"),
        index=1,
        fingerprint="f",
        result=TrialResult.GOOD,
        reason="",
    )

    plan = replace(worlds.PLAN, journal_notes=(b.tombstone(),), trial_results=(judged,))

    found = plan_filter.allowed(plan)

    assert (found.journal_notes, found.trial_results) == ((), (judged,))
