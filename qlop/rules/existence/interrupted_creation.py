"""Recognise a guest that is left over from an interrupted clone, create or restore task.

If a node dies while a clone task is running, a locked and incomplete guest remains. qlop does
not touch it: PVE lets no token destroy a locked guest, and only a person can check that no
worker is using it. qlop creates no new guest beside it, because each attempt could leave
another one.
"""

from qlop.model.action.verb import Verb
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import CREATION_LOCKS, GuestKind, Power
from qlop.model.history.records import InterruptedCreation
from qlop.model.ids import ReplicaId
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.reading import Known
from qlop.model.times.local_time import utc_seconds_text
from qlop.model.value_class import value_class
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.ownership import ownership


@value_class
class Leftover:
    """An interrupted creation, and the incomplete guest that it left."""

    creation: InterruptedCreation
    guest: ObservedGuest


def find(builder: PlanBuilder, replica: ReplicaId) -> Leftover | None:
    """Return the newest incomplete guest of a replica, None if there is none."""
    found = (
        leftover
        for creation in builder.inputs.history.interrupted_creations.values()
        if (creation.service, creation.index) == replica
        and (leftover := _leftover(builder, creation)) is not None
    )
    return max(found, key=lambda each: (each.creation.at, each.guest.vmid), default=None)


def find_at(builder: PlanBuilder, guest: ObservedGuest) -> Leftover | None:
    """Return the interrupted creation that left a guest, None if there is none."""
    creation = builder.inputs.history.interrupted_creations.get(guest.vmid)
    return _leftover(builder, creation) if creation is not None else None


def never_started(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> bool:
    """Return whether qlop created a guest and never started it, so that it has no users."""
    reserved = builder.inputs.history.reservations.get(want.replica)
    return (
        guest.power is Power.STOPPED
        and reserved is not None
        and reserved.made
        and not reserved.ran
        and reserved.vmid == guest.vmid
    )


def is_empty_vm(guest: ObservedGuest) -> bool:
    """Return whether a guest is the empty VM that an interrupted restore leaves behind."""
    config = guest.config.value if isinstance(guest.config, Known) else None
    return (
        config is not None
        and guest.kind is GuestKind.VM
        and guest.power is Power.STOPPED
        and has_no_content(config)
    )


def has_no_content(config: GuestConfig) -> bool:
    """Return whether a configuration is only the line that PVE writes before a restore."""
    return (
        config.options.keys() <= {"memory", "lock"}
        and not config.disks
        and not config.nics
        and not config.unused
    )


def why_not_created(leftover: Leftover) -> Held:
    """Return the hold of a new guest while an incomplete one exists."""
    creation, guest = leftover.creation, leftover.guest
    verb, tool = creation.verb.value, "qm" if guest.kind is GuestKind.VM else "pct"
    certainty = "is" if creation.is_certain else "may be"
    locked = f", locked ({guest.lock})" if guest.lock else ""
    unlock = f"{tool} unlock {guest.vmid} && " if guest.lock else ""
    return Held(
        reason=Hold.HALF_MADE,
        message=f"Guest {guest.vmid} on {guest.node} {certainty} left over from an interrupted"
        f" {verb} of {creation.name}{locked}. It is incomplete, so no new guest is created"
        " beside it.",
        remedy=f"If no {verb} task is running any more, run on {guest.node}:"
        f" `{unlock}{tool} destroy {guest.vmid} --purge`. qlop then creates the guest again.",
    )


def incomplete_hold(builder: PlanBuilder, guest: ObservedGuest) -> Held | None:
    """Return the hold of a managed container whose creation was interrupted, else None.

    A container has its owner mark before it is complete: ``create_vm`` in ``PVE/API2/LXC.pm``
    writes the configuration without a lock, and then sets the password, the keys and the
    network. A VM gets its owner mark last, so it is complete.
    """
    creation = builder.inputs.history.interrupted_creations.get(guest.vmid)
    if creation is None or guest.kind is not GuestKind.CONTAINER:
        return None
    if guest.power is Power.RUNNING:
        return None  # Somebody has started it, so it is complete enough.
    steps = (
        f"Check the guest on {guest.node}. If it is complete: `pct start {guest.vmid}`."
        f" If not: `pct destroy {guest.vmid} --purge`, and qlop creates it again."
    )
    return Held(
        reason=Hold.HALF_MADE,
        message="The creation of this guest was interrupted at"
        f" {utc_seconds_text(creation.at)}. It may be incomplete.",
        remedy=builder.start_remedy(guest, steps),
    )


def _leftover(builder: PlanBuilder, creation: InterruptedCreation) -> Leftover | None:
    guest = builder.inputs.observed.guests.get(creation.vmid)
    if guest is None or guest.kind is not creation.kind or guest.vmid in builder.tasks:
        return None
    if not isinstance(guest.config, Known) or guest.power is Power.RUNNING:
        return None
    replica, mark = (creation.service, creation.index), guest.config.value.mark
    if mark is None:
        is_remains = creation.verb is Verb.RESTORE and is_empty_vm(guest)
        is_leftover = guest.lock in CREATION_LOCKS or is_remains
    else:
        cluster = builder.inputs.desired.cluster.name
        is_leftover = (mark.cluster, mark.service, mark.index, mark.vmid) == (
            cluster,
            *replica,
            guest.vmid,
        ) and guest.vmid not in ownership.replicas(builder.ownership)
    return Leftover(creation=creation, guest=guest) if is_leftover else None
