"""Decide whether a guest is down, from what qlop has seen and what its manifest wishes."""

from dataclasses import replace
from datetime import datetime

from qlop.model.action.action_id import does
from qlop.model.action.verb import Verb
from qlop.model.features.oversight import TroubledGuest
from qlop.model.guest.guest import Power
from qlop.model.guest.health import Condition, Health
from qlop.model.guest.trouble import Trouble
from qlop.model.ids import NodeName, VmId
from qlop.model.messages.remedy import Remedy
from qlop.model.observed.state import ObservedGuest
from qlop.model.orders.orders import Suspend
from qlop.model.status import silent_guest, trouble_text
from qlop.model.status.node_outage import NO_STARTS_OUTSIDE
from qlop.model.status.outage import (
    HA_RECOVERS,
    IF_DEAD_WITH_BUG,
    IF_MISSING_WITH_BUG,
    Cause,
    Outage,
)
from qlop.model.status.status import NodeStatus, Status, SubjectStatus
from qlop.model.verdict import Act, Held, Hold, held_in

_OFF = frozenset({Power.STOPPED, Power.PAUSED, Power.SUSPENDED})
_LOOK_INSIDE = "Look for the cause in the console of the guest."
_START_AGENT = "The VM reacts to its checks, so it does not hang. Start its guest agent."
_IF_GONE = "If the service was removed on purpose, remove its check from"
_STATES = {
    Cause.ON_OFFLINE_NODE: "is on node {node}, which is offline",
    Cause.MISSING: "is missing",
    Cause.NOT_RUNNING: "is not running",
    Cause.UNHEALTHY: "is unhealthy",
    Cause.HUNG: "does not answer",
}


def outage_of(
    status: Status, name: str, declared: SubjectStatus | None, troubled: TroubledGuest | None
) -> Outage | None:
    """Return the outage of a guest, None if it works or need not work."""
    if declared is not None and not _has_users(declared, troubled):
        return None
    guest = declared or troubled
    cause = _cause(status, declared, troubled)
    if guest is None or cause is None:
        return None
    outage = Outage(
        subject=name,
        cause=cause,
        message=f"Guest {name} {_STATES[cause].format(node=guest.node)}.",
        node=guest.node,
    )
    if troubled is not None:
        outage = _with_trouble(outage, troubled, status)
        health = status.other_health.get(troubled.vmid) or (declared.health if declared else None)
        if cause is Cause.HUNG and not silent_guest.seems_hung(
            status, guest.vmid, health, troubled
        ):
            outage = replace(outage, remedy=_START_AGENT)
    if cause is Cause.NOT_RUNNING and _outside_cluster(status, guest.node):
        return replace(outage, detail=NO_STARTS_OUTSIDE, remedy=f"Repair node {guest.node} first.")
    if cause is Cause.NOT_RUNNING and guest.vmid in status.seen.awaiting_turn:
        return replace(
            outage,
            detail="It has stopped with its node, and waits for its turn to start.",
            remedy="No action needed.",
        )
    if declared is not None and declared.is_in_service:
        outage = _with_manifest(status, outage, declared, troubled)
        if cause is Cause.UNHEALTHY and declared.vmid and declared.health:
            return _with_silence(status, outage, declared.vmid, declared.health, troubled)
        return outage
    if cause is Cause.ON_OFFLINE_NODE and status.lacks_plan:
        return _on_dead_node(outage)
    return outage


def with_failed_checks(
    status: Status, name: str, guest: ObservedGuest, health: Health, troubled: TroubledGuest | None
) -> Outage | None:
    """Return the outage of an unmanaged guest that runs and fails its checks, otherwise None."""
    if guest.vmid not in status.other_unhealthy or health.is_cut_off:
        return None
    if _is_offline(status, guest.node) or not _has_last_run(guest, troubled):
        return None
    remedy = f"{_LOOK_INSIDE} For details: `qlop explain {guest.vmid}`."
    if entry := status.listed_checks.get(guest.vmid):
        remedy += f" {_IF_GONE} {entry.origin.file}:{entry.origin.line}."
    if troubled is not None and silent_guest.seems_hung(status, guest.vmid, health, troubled):
        remedy = _remedy_in_pve(status, troubled)
    outage = Outage(
        subject=name,
        cause=Cause.UNHEALTHY,
        message=f"Guest {name} {_STATES[Cause.UNHEALTHY]}.",
        remedy=remedy,
        node=guest.node,
    )
    return _with_silence(
        status, _with_health(status, outage, guest.vmid, health), guest.vmid, health, troubled
    )


def _has_last_run(guest: ObservedGuest, troubled: TroubledGuest | None) -> bool:
    """Return whether a guest runs, or ran until its node stopped reporting."""
    if guest.power is Power.UNKNOWN:
        return troubled is None or troubled.trouble is Trouble.HUNG
    return guest.power is Power.RUNNING


def failing_since(status: Status, vmid: VmId | None, health: Health) -> datetime:
    """Return when the checks of a guest began to fail, also before the start of this daemon."""
    remembered = status.seen.failing_since.get(vmid) if vmid else None
    return remembered or health.first_failed_at


def _with_health(status: Status, outage: Outage, vmid: VmId | None, health: Health) -> Outage:
    detail = health.message
    if health.condition is Condition.UNKNOWN:
        detail = f"It has failed a check, and its health is now unknown: {detail}"
    since = failing_since(status, vmid, health)
    return replace(outage, detail=detail, since=since, failed_for=health.failed_for)


def _with_silence(
    status: Status, outage: Outage, vmid: VmId, health: Health, troubled: TroubledGuest | None
) -> Outage:
    """Begin the remedy of failed checks with the harmless causes of a silence."""
    advice = [silent_guest.address_doubt(status, vmid, health)]
    is_hung = silent_guest.seems_hung(status, vmid, health, troubled)
    if not is_hung and silent_guest.may_reboot(status, vmid, health):
        advice.append(silent_guest.MAY_REBOOT)
    first = "".join(f"{text} " for text in advice if text)
    return replace(
        outage, remedy=Remedy(first, outage.remedy), advice=f"{first}{outage.advice}".strip()
    )


def _has_users(guest: SubjectStatus, troubled: TroubledGuest | None) -> bool:
    """Return whether somebody misses a guest of the manifests if it does not work."""
    if guest.is_in_service:
        return True
    if troubled is None or troubled.trouble is Trouble.UNEXPLAINED:
        return False
    if guest.is_left_off:
        # Stop in the GUI repairs no hung VM. A suspension says that it may stay off.
        return guest.off_until is None
    if not (troubled.was_wished or guest.orphan or guest.awaits_start):
        # A person has started it, or an import has written `power: stopped` after its crash.
        return True
    held = held_in(guest.verdict)
    return held is not None and held.reason is Hold.ORPHANED and not guest.is_kept


def _cause(
    status: Status, declared: SubjectStatus | None, troubled: TroubledGuest | None
) -> Cause | None:
    guest = declared or troubled
    if guest is not None and guest.node is not None and _is_offline(status, guest.node):
        outside = _outside_cluster(status, guest.node)
        if outside is None:
            return Cause.ON_OFFLINE_NODE
        if outside.was_off:
            return Cause.NOT_RUNNING
        if troubled is not None and troubled.trouble is Trouble.AFTER_NODE:
            troubled = None  # The guest has run until its node left, and may still run.
    if declared is not None and (cause := _unmet_wish(status, declared)):
        return cause
    if troubled is None:
        return None
    if declared and declared.is_interrupted and troubled.trouble is Trouble.UNEXPLAINED:
        return None  # The journal explains the stop.
    return Cause.HUNG if troubled.trouble is Trouble.HUNG else Cause.NOT_RUNNING


def _outside_cluster(status: Status, name: NodeName | None) -> NodeStatus | None:
    """Return a node if it answers, although the cluster calls it offline."""
    for node in status.nodes:
        if node.name == name and node.hides_guests and not node.online:
            return node
    return None


def _is_offline(status: Status, name: NodeName) -> bool:
    """Return whether a node is offline, or was removed."""
    return bool(status.nodes) and not any(
        node.online and node.name == name for node in status.nodes
    )


def _unmet_wish(status: Status, guest: SubjectStatus) -> Cause | None:
    """Return the cause that the manifest shows at once, without a look at the guest's past."""
    if is_missing(guest):
        return Cause.MISSING
    has_failed_checks = guest.name in status.unhealthy
    if guest.power in _OFF:
        # A migration to a dead node goes on running, and will not start its guest again.
        has_task = guest.vmid in status.seen.interrupted and guest.waits_for_node is None
        is_planned = (guest.is_interrupted or has_task) and not guest.is_off_unplanned
        if is_planned and not has_failed_checks:
            return None
        return Cause.NOT_RUNNING
    if has_failed_checks and guest.health is not None and not guest.health.is_cut_off:
        return Cause.UNHEALTHY
    return None


def is_missing(guest: SubjectStatus) -> bool:
    """Return whether a guest no longer exists. Another guest may have its VMID."""
    held = held_in(guest.verdict)
    return guest.was_deleted or (held is not None and held.reason is Hold.MISSING)


def _with_trouble(outage: Outage, guest: TroubledGuest, status: Status) -> Outage:
    # A new daemon may find only a hang, where the last one has seen checks fail.
    since = min(guest.since, status.seen.failing_since.get(guest.vmid, guest.since))
    outage = replace(outage, since=since)
    if outage.cause is Cause.ON_OFFLINE_NODE:
        if guest.vmid in status.seen.ha_recovers:
            return replace(outage, remedy=HA_RECOVERS)
        remedy = trouble_text.offline_remedy(guest.node)
        return replace(outage, remedy=remedy)
    if guest.disks_on is not None:
        remedy = trouble_text.way_to_disks(
            guest.disks_on,
            is_back=not _is_offline(status, guest.disks_on),
            awaits_restore=guest.awaits_restore,
        )
        detail = trouble_text.without_disks(guest.node, guest.disks_on)
        return replace(outage, detail=detail, remedy=remedy)
    return replace(
        outage,
        detail=trouble_text.detail(guest),
        remedy=_remedy_in_pve(status, guest),
    )


def _remedy_in_pve(status: Status, guest: TroubledGuest) -> str:
    steps = trouble_text.remedy(guest)
    return steps if guest.task else status.start_remedy(guest.vmid, steps)


def _with_manifest(
    status: Status, outage: Outage, guest: SubjectStatus, troubled: TroubledGuest | None
) -> Outage:
    """Add the failed checks, and what qlop does about the outage."""
    is_hung = silent_guest.seems_hung(status, guest.vmid, guest.health, troubled)
    may_reset = is_hung and not _blocks_reset(guest, troubled)
    if may_reset and outage.cause is Cause.HUNG:
        outage = replace(outage, remedy=trouble_text.reset_remedy(guest.name))
    if outage.cause is Cause.HUNG and guest.health and guest.health.condition is Condition.UNKNOWN:
        return replace(
            outage, detail=f"{outage.detail} Its health is unknown: {guest.health.message}"
        )
    if troubled is not None and _is_left_to_people(outage, guest, troubled):
        return outage
    held = held_in(guest.verdict)
    if held is not None and held.reason is Hold.BUG:
        return _without_plan(status, outage, guest)
    awaits_qlop = _plans_start(guest) or (held is None and isinstance(guest.verdict, Act))
    if outage.cause is Cause.NOT_RUNNING and awaits_qlop and not status.can_act:
        return _started_by_hand(status, outage, guest, "qlop can't make changes now.")
    outage = replace(outage, follows_plan=True)
    if held is None:
        outage = replace(outage, remedy=_remedy_without_hold(guest, outage.cause))
    else:
        detail = f"{outage.detail} {held.message}".strip()
        outage = replace(outage, detail=detail, remedy=_remedy(guest, held))
    is_for_people = held is None or held.reason is Hold.UNHEALTHY
    if may_reset and is_for_people and outage.cause is Cause.UNHEALTHY:
        reset = trouble_text.reset_remedy(guest.name)
        outage = replace(outage, remedy=reset, advice=reset)
    if outage.cause is Cause.MISSING and isinstance(guest.verdict, Act) and not outage.detail:
        plan = "qlop plans to restore it, or to create it again."
        if not status.can_act:
            plan = "qlop can't make changes now, so it does not bring the guest back."
        return replace(outage, detail=f"It no longer exists in PVE. {plan}")
    if outage.cause is Cause.UNHEALTHY and guest.health is not None:
        return _with_health(status, outage, guest.vmid, guest.health)
    return outage


def _without_plan(status: Status, outage: Outage, guest: SubjectStatus) -> Outage:
    """Return the outage of a guest that a bug keeps qlop from planning. People must act in PVE."""
    if outage.cause is Cause.ON_OFFLINE_NODE:
        return _on_dead_node(outage)
    if outage.cause is Cause.MISSING:
        detail = "Because of a bug, qlop does not bring the guest back."
        return replace(outage, detail=detail, remedy=IF_MISSING_WITH_BUG)
    if outage.cause is Cause.UNHEALTHY and guest.health is not None:
        return _with_health(status, replace(outage, remedy=_LOOK_INSIDE), guest.vmid, guest.health)
    why = "Because of a bug, qlop does not start the guest."
    for order in status.orders:
        nodes = (guest.node or "",)
        if isinstance(order, Suspend) and order.scope.covers(guest.name, guest.service, nodes):
            why = f"{order.by} has suspended the guest, so ask before you start it."
    return _started_by_hand(status, outage, guest, why)


def _started_by_hand(status: Status, outage: Outage, guest: SubjectStatus, why: str) -> Outage:
    """Return the outage of a managed guest that only a person can start."""
    remedy = outage.remedy or status.start_remedy(guest.vmid, "Start the guest in PVE.")
    return replace(outage, detail=f"{outage.detail} {why}".strip(), remedy=remedy)


def _plans_start(guest: SubjectStatus) -> bool:
    actions = guest.verdict.actions if isinstance(guest.verdict, Act) else ()
    return any(does(action, Verb.START, guest.name) for action in actions)


def _on_dead_node(outage: Outage) -> Outage:
    if outage.remedy == HA_RECOVERS:
        return outage
    return replace(outage, remedy=f"Bring node {outage.node} back. {IF_DEAD_WITH_BUG}")


def _blocks_reset(guest: SubjectStatus, troubled: TroubledGuest | None) -> bool:
    if troubled is None or (guest.inflight and guest.inflight.intended.verb is Verb.RESTART):
        return False
    return bool(troubled.task or troubled.is_busy or troubled.lock)


def _is_left_to_people(outage: Outage, guest: SubjectStatus, troubled: TroubledGuest) -> bool:
    """Return whether the plan has no remedy, so that the one of PVE stays."""
    if outage.cause is Cause.NOT_RUNNING:
        needs_repair = troubled.trouble in {Trouble.IO_ERROR, Trouble.HELD_BY_TASK}
        held = held_in(guest.verdict)
        is_in_foreign_ha = held is not None and held.reason is Hold.HA_MANAGED
        has_ha_given_up = is_in_foreign_ha and troubled.ha_state == "error"
        return needs_repair or has_ha_given_up or guest.power is Power.UNKNOWN
    return outage.cause is Cause.HUNG


def _remedy_without_hold(guest: SubjectStatus, cause: Cause) -> str:
    details = f"For details: `qlop explain {guest.name}`."
    if _plans_start(guest):
        return f"qlop plans to start it. {details}"
    if cause is Cause.UNHEALTHY:
        failed = guest.health.failed if guest.health else []
        if failed and all(state.only_reports for state in failed):
            return f"{_LOOK_INSIDE} {details} {_IF_GONE} its manifest."
        return f"{_LOOK_INSIDE} {details}"
    return details


def _remedy(guest: SubjectStatus, held: Held) -> str:
    """Return the remedy of a hold for a guest that is down. These holds don't repair it."""
    if held.reason not in {Hold.FROZEN, Hold.SUSPENDED, Hold.VERIFYING}:
        return held.remedy
    rest = "" if held.reason is Hold.VERIFYING else held.way_out or held.remedy
    check = f"Check the guest: `qlop explain {guest.name}`."
    return Remedy(check, " ", rest) if rest else check
