"""Plan the next step of each copy: restore, close, start, check, stop, delete.

The step depends only on the cluster, the journal and the orders. So a copy continues after qlop
was stopped at any step. A restore test has passed only when its copy is deleted.
"""

from collections.abc import Collection, Iterable
from dataclasses import replace

from qlop.features.restore_tests.plan import existing_copy, restore_copy, result
from qlop.features.restore_tests.plan.existing_copy import ExistingCopy
from qlop.features.restore_tests.plan.wanted import WantedCopy, wanted_copies
from qlop.model.action.action import DeleteCopy
from qlop.model.features.restore_tests import CopyRun, TestResult
from qlop.model.guest.guest import Power
from qlop.model.guest.impact import Impact
from qlop.model.guest.purpose import Purpose, name_of_copy, original_service, purpose_of
from qlop.model.ids import GuestName, ReplicaId
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import Precondition, ProposedAction
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.guest_errors import GUEST_HOLD
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import Proposal, on_guest, removed_guest_name
from qlop.rules.existence import interrupted_creation
from qlop.rules.ownership import ownership
from qlop.rules.preconditions import in_flight

RESTORES_MAX = 2
"""How often a restore is tried. A second failure is the result of the test."""


def plan_copies(builder: PlanBuilder) -> None:
    """Plan the next step of each copy that exists or is wanted, except for load tests."""
    plan_wanted(builder, wanted_copies(builder), {Purpose.RESTORE_TEST, Purpose.TEST_COPY})


def plan_wanted(
    builder: PlanBuilder, copies: Iterable[WantedCopy], purposes: Collection[Purpose]
) -> None:
    """Plan the next step of ``copies``, and of all existing copies with these purposes."""
    wanted = {copy.replica: copy for copy in copies}
    unread = _unread(builder)
    for replica in sorted({*wanted, *builder.ownership.copies, *unread, *_interrupted(builder)}):
        if purpose_of(replica[0]) not in purposes:
            continue
        name = copy_name(builder, replica)
        if name in builder.unplanned:
            guest = builder.ownership.copies.get(replica)
            builder.hold_unplanned(name, guest.vmid if guest is not None else None, GUEST_HOLD)
            continue
        with builder.planning(name):
            if in_flight.hold_if_busy(builder, name, replica):
                continue
            guest = builder.ownership.copies.get(replica)
            if guest is None and replica in unread:
                owners = replace(builder.ownership, unread=(unread[replica],))
                held = ownership.unread_hold(owners, "It may be the copy.")
                builder.add_actions(name, None, replica, Proposal(held=held))
                continue
            if guest is None:
                proposal = _missing(builder, replica, name, wanted.get(replica))
                if proposal is not None:
                    builder.add_actions(name, None, replica, proposal)
                continue
            copy = ExistingCopy(
                replica=replica,
                name=name,
                guest=guest,
                wanted=wanted.get(replica),
                run=builder.inputs.history.copies.get(replica),
            )
            builder.add_actions(name, guest.vmid, replica, existing_copy.next_step(builder, copy))


def _unread(builder: PlanBuilder) -> dict[ReplicaId, ObservedGuest]:
    """Return the copies whose VMID has a guest that can't be read. They may still exist."""
    guests = {guest.vmid: guest for guest in builder.ownership.unread}
    runs = builder.inputs.history.copies
    return {replica: guests[run.vmid] for replica, run in runs.items() if run.vmid in guests}


def _interrupted(builder: PlanBuilder) -> set[ReplicaId]:
    """Return the copies whose restore was interrupted, and left an empty VM."""
    history, guests = builder.inputs.history, builder.inputs.observed.guests
    return {
        (one.service, one.index)
        for vmid, one in history.interrupted_creations.items()
        if vmid in guests and purpose_of(one.service) is not None
    }


def copy_name(builder: PlanBuilder, replica: ReplicaId) -> GuestName:
    """Return the name under which the plan shows a copy."""
    purpose, service = purpose_of(replica[0]), original_service(replica[0])
    assert purpose is not None, "only copies are planned here"
    want = builder.wanted.get((service, replica[1]))
    original = want.name if want is not None else removed_guest_name(service, replica[1])
    return name_of_copy(purpose, original)


def _missing(
    builder: PlanBuilder, replica: ReplicaId, name: GuestName, wanted: WantedCopy | None
) -> Proposal | None:
    """Return the restore of a copy, the removal of an incomplete one, or why neither is possible.

    None if the copy has ended.
    """
    run = builder.inputs.history.copies.get(replica)
    is_same = wanted is not None and run is not None and run.run == wanted.run
    if wanted is None or (is_same and run is not None and run.failures >= RESTORES_MAX):
        remains = _removal_of_remains(builder, name, run)
        if remains is not None:
            return remains
        if wanted is not None and run is not None:
            result.note_end(builder, wanted, run, TestResult.FAILED, run.error)
            return _ended(wanted, f"The backup could not be restored: {run.error}")
        return None
    is_made_once = wanted.purpose is not Purpose.LOAD_TEST
    if is_made_once and is_same and run is not None and run.restored_at is not None:
        result.note_deleted(builder, wanted, run)
        # The time in the owner mark has no seconds, so a copy ends shortly before its order.
        is_over = wanted.kept_until.replace(second=0, microsecond=0) <= builder.inputs.now
        return None if is_over else _ended(wanted, "The copy was deleted.")
    if wanted.problem is not None:
        found, message = wanted.problem
        if found is TestResult.FAILED or result.is_overdue(builder, wanted):
            result.note_unable(builder, wanted, found, message)
        return Proposal.hold(Hold.NO_TEMPLATE, message=f"Not tested: {message}.")
    network = builder.inputs.desired.cluster.test_network
    if network is None:
        return Proposal(held=existing_copy.NO_NETWORK)
    step = restore_copy.restore(builder, wanted, network)
    if not isinstance(step, Held):
        return Proposal(steps=(step,))
    if step.reason is Hold.DENIED or result.is_overdue(builder, wanted):
        result.note_unable(builder, wanted, TestResult.NOT_VERIFIED, step.message)
    return Proposal(held=step)


def _ended(wanted: WantedCopy, text: str) -> Proposal | None:
    """Return the state of a test copy that no longer exists. A restore test has a result."""
    if wanted.purpose is Purpose.RESTORE_TEST:
        return None
    if wanted.purpose is Purpose.LOAD_TEST:
        remedy = f"Make a new backup, then run `qlop load-test {wanted.tested}` again."
        return Proposal.hold(Hold.LOAD_TEST_BLOCKED, message=text, remedy=remedy)
    again = f"To make another one: `qlop test-copy {wanted.original.name}`."
    return Proposal.hold(Hold.MISSING, message=text, remedy=again)


def _removal_of_remains(
    builder: PlanBuilder, name: GuestName, run: CopyRun | None
) -> Proposal | None:
    """Return the removal of the empty VM that an interrupted restore left, None without one."""
    if run is None or run.vmid not in builder.inputs.history.interrupted_creations:
        return None
    guest = builder.inputs.observed.guests.get(run.vmid)
    if guest is None or not interrupted_creation.is_empty_vm(guest):
        return None  # If there is another guest, somebody has created it since then.
    if run.vmid in builder.tasks:
        return Proposal.hold(Hold.TASK_RUNNING, message="A task of PVE is working on the copy.")
    delete = DeleteCopy(**on_guest(name, guest), is_remains=True)
    step = ProposedAction(
        action=delete,
        reason="its restore was interrupted",
        impact=Impact.NONE,
        precondition=Precondition(mark=None, hardware_id="", power=Power.STOPPED),
    )
    return Proposal(steps=(step,))
