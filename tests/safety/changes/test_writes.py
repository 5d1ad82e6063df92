"""A write that needs a reboot is refused without it, and a value record changes no notes."""

from dataclasses import replace

from qlop.model.guest.owner_mark import signed_description
from tests import builders as b
from tests.planner import planning

WANT = b.desired_guest(options={"cores": "4"})
GUEST = b.guest(
    config=b.config(b.mark(), options={"description": signed_description("", b.mark())})
)
ASKING = planning.source_of(b.desired(WANT), b.observed(GUEST))


def test_write_without_its_reboot_is_refused_unless_the_manifest_writes_ahead():
    approved = planning.approved(ASKING)
    plan = planning.audited(approved)
    alone = replace(plan, actions=plan.actions[:1])
    ahead = replace(WANT, change_policy=replace(WANT.change_policy, writes_ahead=True))

    assert planning.verbs(plan) == ("configure", "reboot")
    assert planning.refusals(approved, alone) == ["consent"]
    assert planning.refusals(replace(ASKING, desired=b.desired(ahead)), alone) == []


def test_record_that_changes_the_notes_is_refused():
    approved = planning.approved(ASKING)
    plan = planning.audited(approved)
    write, reboot = plan.actions

    wrong = replace(plan, actions=(replace(write, notes=f"Other notes\n{write.notes}"), reboot))

    assert "qlop-was" in write.notes
    assert planning.refusals(approved, wrong) == ["notes"]
