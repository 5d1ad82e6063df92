"""Use the journal to identify guests whose configuration can't be read.

After a restart, qlop knows only the VMID of a guest on an offline node. The journal has the
VMIDs of created and adopted guests. This is not enough to change the guest, but it prevents a
second one.
"""

from collections.abc import Mapping

from qlop.model.ids import GuestName, ReplicaId
from qlop.model.observed.state import ObservedGuest
from qlop.model.observed.unmanaged import Unmanaged
from qlop.model.reading import Unknown
from qlop.model.status.outage import offline_remedy
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.changes import power


def of_replica(builder: PlanBuilder, replica: ReplicaId) -> tuple[ObservedGuest, Held] | None:
    """Return the unreadable guest of a replica according to the journal, and its hold."""
    guest = _by_replica(builder).get(replica)
    if guest is None:
        return None
    what = "According to qlop's records it is this guest, so qlop waits until it can be read."
    return guest, _unreadable(builder, guest, what)


def hold_orphans(builder: PlanBuilder) -> None:
    """Hold unreadable guests that were removed from the manifests, according to the journal."""
    with_verdict = {verdict.vmid for verdict in builder.verdicts.values()}
    for replica, guest in sorted(_by_replica(builder).items()):
        is_owned = replica in builder.wanted or replica in builder.ownership.owned
        if is_owned or guest.vmid in with_verdict:
            continue
        name = GuestName(builder.inputs.history.last_known[guest.vmid].name)
        if name in builder.inputs.desired.guests or name in builder.verdicts:
            name = GuestName(f"{name}@{guest.vmid}")
        what = (
            "According to qlop's records it belongs to a service that was removed from the"
            " manifests."
        )
        builder.set_verdict(name, guest.vmid, _unreadable(builder, guest, what))


def hold_replaced(builder: PlanBuilder) -> None:
    """Hold unreadable guests whose place another guest has taken. An offline node has its own row."""
    ownership, last_known = builder.ownership, builder.inputs.history.last_known
    with_verdict = {verdict.vmid for verdict in builder.verdicts.values()}
    for guest in ownership.unreadable:
        known = last_known.get(guest.vmid)
        if known is None or guest.vmid in with_verdict or guest.node in ownership.offline:
            continue
        line = ownership.generations.get(known.replica) if known.replica else None
        if line is not None and any(turn.vmid == guest.vmid for turn in line.lineage[:-1]):
            name = GuestName(f"{known.name.partition('@')[0]}@{guest.vmid}")
            what = f"According to qlop's records it was replaced by guest {line.lineage[-1].vmid}."
            builder.set_verdict(name, guest.vmid, _unreadable(builder, guest, what))


def unknown(builder: PlanBuilder) -> tuple[Unmanaged, ...]:
    """Return the guests with an unknown owner, by VMID, without templates."""
    with_verdict = {verdict.vmid for verdict in builder.verdicts.values()}
    templates = {
        vmid for vmid, one in builder.inputs.history.last_known.items() if one.is_template
    }
    return tuple(
        Unmanaged(
            vmid=guest.vmid,
            name=guest.name,
            kind=guest.kind,
            node=guest.node,
            why="its configuration could not be read, so it is unknown whether qlop manages it",
        )
        for guest in sorted(builder.ownership.unread, key=lambda guest: guest.vmid)
        if not (guest.template or guest.vmid in templates or guest.vmid in with_verdict)
    )


def _by_replica(builder: PlanBuilder) -> Mapping[ReplicaId, ObservedGuest]:
    """Return the unreadable guest of each replica, according to the journal."""
    last_known, generations = builder.inputs.history.last_known, builder.ownership.generations
    return {
        replica: guest
        for guest in builder.ownership.unread
        if guest.vmid in last_known and (replica := last_known[guest.vmid].replica) is not None
        if replica not in generations or generations[replica].lineage[-1].vmid == guest.vmid
    }


def _unreadable(builder: PlanBuilder, guest: ObservedGuest, what: str) -> Held:
    if builder.inputs.observed.is_online(guest.node):
        reason = Hold.CONFIG_UNREAD
        why = guest.config.reason if isinstance(guest.config, Unknown) else ""
        remedy = "Check that the node answers, and that the API token has VM.Audit on this guest."
        if "VM.Config.Options" in why:
            remedy = "Use a token with VM.Config.Options. PVE requires it to read a container with variables."
        if isinstance(guest.config, Unknown) and guest.config.is_bug:
            remedy = guest.config.remedy(remedy)
    else:
        reason, why = Hold.NODE_OFFLINE, f"node {guest.node} is offline"
        remedy = power.ha_remedy(guest, builder.inputs.observed) or offline_remedy(guest.node)
    return Held(
        reason=reason,
        message=f"The configuration of guest {guest.vmid} could not be read ({why}). {what}",
        remedy=remedy,
    )
