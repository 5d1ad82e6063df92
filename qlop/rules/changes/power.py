"""Start guests that should run, and shut down guests that should not."""

from collections.abc import Iterable
from dataclasses import replace
from datetime import timedelta
from typing import assert_never

from qlop.model.action.action import ResumeGuest, ShutdownGuest, StartGuest
from qlop.model.action.action_id import action_id
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.guest.impact import Impact
from qlop.model.ids import GuestName, NodeName
from qlop.model.messages.remedy import joined
from qlop.model.observed.state import GuestConfig, Observed, ObservedGuest
from qlop.model.plan.plan import ProposedAction
from qlop.model.reading import Known
from qlop.model.status.outage import HA_RECOVERS, offline_remedy
from qlop.model.units import GIB
from qlop.model.verdict import Held, Hold
from qlop.rules.builder import thin_disks
from qlop.rules.builder.capacity import storage_on
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import Proposal, on_guest, precondition_of
from qlop.rules.ownership import ha

_RECOVERED_HA_STATES = frozenset(
    {
        "started",
        "request_start",
        "request_start_balance",
        "migrate",
        "relocate",
        "fence",
        "recovery",
    }
)
"""States in which PVE HA restarts a guest on another node. It does not in ``error`` or ``freeze``."""

PAUSED = Held(
    reason=Hold.INTERRUPTION_NEEDED,
    message="The manifest says that the guest is stopped, but the guest is paused. PVE can't shut"
    " down a paused VM.",
    remedy="Resume or stop it by hand, or set spec.shutdown.thenStop: true.",
)
"""See ``vm_shutdown`` in PVE/API2/Qemu.pm. qlop then asks for a forced stop."""


def plan_power(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> Proposal:
    """Return the action that gives a managed guest the power state in its manifest.

    PVE passes the request for a guest in HA to its manager. If qlop does not manage the HA resource,
    the guest is held, because qlop and its owner would work against each other.
    """
    if guest.power is want.power:
        return Proposal()
    if guest.power is Power.UNKNOWN:
        return Proposal.hold(
            Hold.POWER_UNKNOWN,
            message=f"Node {guest.node} does not report whether the guest is running.",
            remedy="qlop continues when the node reports again. If this lasts, check the"
            " pvestatd service on the node.",
        )
    if is_in_unmanaged_ha(builder, guest):
        return Proposal(held=_ha_hold(want, guest))
    match want.power:
        case Power.RUNNING:
            step = _start(want, guest, have)
            if guest.is_ha_managed and not obeys_ha(builder, guest):
                step = replace(step, reason=f"{step.reason}, and PVE HA is disarmed")
            held = _full_storage_hold(builder, guest, have, step)
            return Proposal(held=held) if held else Proposal(steps=(step,))
        case Power.STOPPED:
            return _stop(want, guest, have)
        case Power.PAUSED | Power.SUSPENDED | Power.UNKNOWN:
            return Proposal()
        case _ as never:
            assert_never(never)


def shutdown(
    subject: GuestName, guest: ObservedGuest, grace: timedelta, *, force_stop: bool
) -> ShutdownGuest:
    """Return the shutdown of a guest, which may take as long as ``grace``.

    After that, PVE stops the guest by force if ``force_stop`` is set. If not, the shutdown fails.
    """
    return ShutdownGuest(
        **on_guest(subject, guest), grace_s=int(grace.total_seconds()), force_stop=force_stop
    )


def obeys_ha(builder: PlanBuilder, guest: ObservedGuest) -> bool:
    """Return whether PVE passes the starts and stops of a guest to PVE HA now."""
    return guest.is_ha_managed and not builder.inputs.observed.ha_ignores_guests


def is_in_unmanaged_ha(builder: PlanBuilder, guest: ObservedGuest) -> bool:
    """Return whether PVE HA controls a guest with a resource that qlop does not manage."""
    return guest.is_ha_managed and not ha.is_own(builder, guest)


def is_in_own_ha(builder: PlanBuilder, guest: ObservedGuest) -> bool:
    """Return whether PVE HA controls a guest with a resource that qlop manages."""
    return guest.is_ha_managed and ha.is_own(builder, guest)


def ha_id(guest: ObservedGuest) -> str:
    """Return the name of a guest in PVE HA: ``vm:100``."""
    return f"{'vm' if guest.kind is GuestKind.VM else 'ct'}:{guest.vmid}"


def ha_force_remedy(guest: ObservedGuest) -> str:
    """Return how root stops a container that ignores PVE HA. Empty for others: HA forces a VM."""
    if guest.kind is GuestKind.VM or guest.power is not Power.RUNNING:
        return ""
    # `pct stop` only asks PVE HA, which refuses that in the state `error`.
    return (
        f"If the container does not shut down, run on {guest.node}: `lxc-stop --name {guest.vmid}"
        " --kill`. Data that it has not written yet is then lost."
    )


def ha_error_remedy(guest: ObservedGuest, then: str) -> str:
    """Return how a person ends the state ``error``. PVE HA accepts only ``disabled`` then."""
    cause = "Find the cause in the failed tasks of the guest, and correct it."
    disable = f"Then run on a node: `ha-manager set {ha_id(guest)} --state disabled`."
    return joined([cause, ha_force_remedy(guest), disable, then])


def ha_error_remedy_with_start(builder: PlanBuilder, guest: ObservedGuest) -> str:
    """Return that remedy for a guest which qlop would not start afterwards."""
    start = f"Wait a minute, and run `ha-manager set {ha_id(guest)} --state started`."
    then = joined(["That stops the guest.", builder.start_remedy(guest, start)])
    return ha_error_remedy(guest, then)


def ha_problem(observed: Observed) -> tuple[str, str] | None:
    """Return why PVE HA is known to recover no guest, and the remedy."""
    found = observed.ha_services
    if isinstance(found, Known) and not found.value.is_armed:
        return "PVE HA is disarmed.", "Run on a node: `ha-manager crm-command arm-ha`."
    if isinstance(found, Known) and not found.value.has_manager:
        return (
            "The manager of PVE HA does not work.",
            "Run `systemctl start pve-ha-crm` on each node.",
        )
    return None


def ha_targets(guest: ObservedGuest, observed: Observed) -> tuple[NodeName, ...]:
    """Return the allowed nodes with the highest priority, without those of guests kept apart."""
    limits = observed.node_limits
    rule, priorities = limits.strict.get(guest.vmid), limits.priorities.get(guest.vmid, {})
    ranks = {
        name: priorities.get(name, -1)
        for name, node in observed.nodes.items()
        if name != guest.node and node.online and not node.maintenance
        if rule is None or rule.allows(name)
    }
    best, taken = max(ranks.values(), default=0), taken_nodes(guest, observed, limits.apart)
    return tuple(sorted({name for name, rank in ranks.items() if rank == best} - taken))


def taken_nodes(guest: ObservedGuest, observed: Observed, rules: Iterable[str]) -> set[NodeName]:
    """Return the nodes of the guests that these HA rules keep apart from a guest."""
    return {
        observed.guests[other].node
        for rule in rules
        if guest.vmid in (group := observed.node_limits.apart[rule])
        for other in group & observed.guests.keys()
    }


def ha_remedy(guest: ObservedGuest, observed: Observed) -> str:
    """Return ``ha_recovery``, unless PVE HA can't recover the guest, or has not in time."""
    found = observed.ha_services.value if isinstance(observed.ha_services, Known) else None
    problem, by_hand = " ".join(ha_problem(observed) or ()), offline_remedy(guest.node)
    if guest.is_ha_managed and found and not found.is_armed:
        return problem
    if not (promise := ha_recovery(guest)):
        return ""
    if not ha_targets(guest, observed):
        return f"The rules of PVE HA allow no other node that is available. {by_hand}"
    if found and guest.node in found.long_silent:
        why = problem or "`ha-manager status` shows its state."
        return f"PVE HA has not recovered this guest. {why} {by_hand}"
    if problem:  # The manager may have died with the node.
        return (
            "PVE HA has no manager now. Another node should take over, and start this guest within"
            " four minutes. If not, run `systemctl start pve-ha-crm` on each node."
        )
    return promise if found else f"{promise} If it takes longer, it has failed."


def is_recovering(guest: ObservedGuest, observed: Observed) -> bool:
    """Return whether PVE HA can start a guest of an offline node, and still has time for that."""
    if not isinstance(observed.ha_services, Known) or guest.ha_state not in _RECOVERED_HA_STATES:
        return False
    services = observed.ha_services.value
    is_in_time = services.is_armed and guest.node not in services.long_silent
    return is_in_time and bool(ha_targets(guest, observed))


def ha_recovery(guest: ObservedGuest) -> str:
    """Return the remedy for a guest on an offline node if PVE HA recovers it, or an empty text."""
    if guest.ha_state not in _RECOVERED_HA_STATES:
        return ""
    return HA_RECOVERS


def _start(want: DesiredGuest, guest: ObservedGuest, have: GuestConfig) -> ProposedAction:
    action_type = ResumeGuest if guest.power is Power.PAUSED else StartGuest
    return ProposedAction(
        action=action_type(**on_guest(want.name, guest)),
        reason=f"the guest is {guest.power.value}, should be running",
        impact=Impact.HOT,
        precondition=precondition_of(have, guest.power),
    )


def _full_storage_hold(
    builder: PlanBuilder, guest: ObservedGuest, have: GuestConfig, resume: ProposedAction
) -> Held | None:
    """Return the hold of a VM that stays paused on a full storage. QEMU halts it at each write."""
    has_failed = action_id(resume.action) in builder.inputs.history.failures
    if guest.power is not Power.PAUSED or not has_failed:
        return None
    for name in sorted(
        {one.storage for one in have.disks.values() if one.storage and not one.is_cdrom}
    ):
        storage = storage_on(builder.inputs.observed, name, guest.node)
        if storage is None or not thin_disks.is_thin(builder.inputs.observed, storage, guest.kind):
            continue
        if builder.capacity.storage_unused(storage) < min(GIB, storage.total_bytes / 1000):
            # The remedy names no snapshots: after a failed rollback, one is a guest's last copy.
            return Held(
                reason=Hold.NO_CAPACITY,
                message=f"Storage {name} is full on {guest.node}, so the VM can't write, and is paused.",
                remedy="Enlarge this storage, or delete unused disks on it. qlop then"
                " resumes the VM. Do not stop it: it would lose the data that it has not written.",
            )
    return None


def _stop(want: DesiredGuest, guest: ObservedGuest, have: GuestConfig) -> Proposal:
    if guest.power is Power.SUSPENDED:
        return Proposal()
    if guest.power is Power.PAUSED and not want.may_stop:
        return Proposal(held=PAUSED)
    step = ProposedAction(
        action=shutdown(want.name, guest, want.shutdown_timeout, force_stop=want.may_stop),
        reason="the manifest says power: stopped",
        impact=Impact.DOWNTIME,
        precondition=precondition_of(have, guest.power),
    )
    return Proposal(steps=(step,))


def _ha_hold(want: DesiredGuest, guest: ObservedGuest) -> Held:
    remedy = "Change the state in PVE HA, or remove the guest from HA."
    return Held(
        reason=Hold.HA_MANAGED,
        message=f"The guest is {guest.power.value}, should be {want.power.value}. PVE HA"
        f" controls its power (state: {guest.ha_state}).",
        remedy=ha_error_remedy(guest, remedy) if guest.ha_state == "error" else remedy,
    )
