"""Decide what the restore of a site or a node reads, warns of and asks before it begins."""

from collections.abc import Iterator

from qlop.cycle.command_rules import new_identity
from qlop.model.plan.questions import Questions
from qlop.model.plan.site_restore import Way
from qlop.model.text.line import Line, line
from qlop.recovery.site_restore import duration, root_work
from qlop.recovery.site_restore.node_plan import NodePlan
from qlop.recovery.site_restore.site_plan import SitePlan
from qlop.rules.new_vmid.references import References


def questions(plan: SitePlan) -> Questions:
    """Return what must be read for a plan and its warnings."""
    return plan.questions.joined(new_identity.QUESTIONS)


def new_ids(plan: SitePlan) -> Iterator[Line]:
    """Yield what a person has to change for the guests that get a new VMID or UUID."""
    if isinstance(plan, NodePlan):
        yield from _new_ids_of_moved(plan)
    inputs, missing = plan.inputs, [row for row in plan.guests if row.vmid is None]
    for row in missing:
        if row.way in {Way.BUILD, Way.EMPTY}:  # A restored one keeps its VMID.
            yield from new_identity.vmid_of_new_guest(inputs, inputs.desired.guests[row.name])
    backups = {row.name: row.backup for row in missing if row.way is Way.RESTORE}
    yield from new_identity.uuids_of_missing(inputs, backups)


def _new_ids_of_moved(plan: NodePlan) -> Iterator[Line]:
    """Leave out backup jobs. Each needs one command for all guests, which the result has."""
    ways, restored = {Way.RESTORE, Way.BUILD, Way.EMPTY}, dict[str, str]()
    for row, one in plan.rows():
        if row.stays:
            continue
        if row.way in ways:
            want = plan.inputs.desired.guests[row.name]
            texts = References(plan.builder, want, one.guest.vmid, None).before(with_jobs=False)
            yield from new_identity.reference_lines(want, one.guest.vmid, texts)
        if row.way is Way.RESTORE:
            restored[row.name] = one.known.hardware_id
    if names := [row.name for row, _ in plan.rows() if row.way in ways and not row.stays]:
        yield line(
            f"These guests get a new VMID: {', '.join(names)}. qlop then prints one command, with"
            " which their backup jobs, permissions, HA and replication follow."
        )
    yield from new_identity.new_uuids(restored)


def is_held(plan: SitePlan) -> bool:
    """Return whether a guest can't come back."""
    return any(row.hold or row.way is Way.LOST for row in plan.guests)


def has_work(plan: SitePlan) -> bool:
    """Return whether a guest is restored, built or moved."""
    if isinstance(plan, NodePlan) and root_work.pending(plan):
        return True
    moves = any(row.vmid and not row.stays and row.way is not Way.HA for row in plan.guests)
    return moves or bool(duration.predicted(plan.guests))


def may_return(plan: NodePlan) -> bool:
    """Return whether the node only has to be off now. A removed one must be off for good."""
    return any(stranded.want for stranded in plan.stranded.values()) or not plan.has_missing
