"""Keep a guest off if a person may have restored it in PVE, so that it never runs twice."""

from collections.abc import Iterator
from datetime import timedelta
from typing import Final

from qlop.model.guest.guest import Power
from qlop.model.observed.state import ObservedGuest
from qlop.model.observed.task_words import RESTORES
from qlop.model.plan.questions import Questions
from qlop.model.plan.relocation import relocations, twins_of
from qlop.model.reading import Known
from qlop.rules.failback.returning import Returning
from qlop.rules.ownership.marks import config_of

_BEFORE_ORDER: Final = timedelta(days=1)
"""People also restore a guest before anybody runs ``qlop restore --node``."""


def obstacle(entry: Returning, guest: ObservedGuest, *, is_denied: bool) -> str:
    """Return why a guest must stay off. With ``is_denied``, only the same MAC address counts."""
    is_parked = entry.relocation is not None and entry.relocation.is_parked
    may_start = entry.lacks_disks or entry.awaits_ha or is_parked
    if guest.power is Power.RUNNING or entry.old or not may_start:
        return ""
    observed = entry.builder.source.observed
    for twin in twins_of(guest, observed):
        if twin.vmid in entry.builder.replicas and twin.power is Power.STOPPED:
            continue  # qlop has restored it, and never runs both.
        if _runs_or_will(twin):
            return _choice(entry, twin)
    if entry.want is not None or is_denied:
        return ""

    for other in observed.guests.values():
        if not isinstance(other.config, Known):
            return (
                f"Guest {other.vmid} can't be read, and may run in its place."
                f" Check node {other.node}."
            )
    if vmids := [str(other.vmid) for other in _possible_copies(entry, guest)]:
        return (
            f"Guest {' or '.join(vmids)} may have taken its place. If so, give that guest the MAC"
            f" address of guest {guest.vmid}. Otherwise add `--not-replaced {guest.vmid}`."
        )
    return ""


def _runs_or_will(guest: ObservedGuest) -> bool:
    return guest.power is not Power.STOPPED or config_of(guest).options.get("onboot") == "1"


def _choice(entry: Returning, twin: ObservedGuest) -> str:
    text = (
        f"Guest {twin.vmid} has its MAC address, so this one stays off. To get this one back"
        f" instead, stop guest {twin.vmid}, and turn its Start at boot off."
    )
    if entry.want is None or twin.vmid in entry.builder.replicas:
        return text
    name = entry.want.name
    return (
        f"{text} To go on with guest {twin.vmid}, run `qlop release {name}`, and then"
        f" `qlop claim {name} {twin.vmid}`. If its manifest has a VMID, write"
        f" `vmid: {twin.vmid}` there."
    )


def _possible_copies(entry: Returning, guest: ObservedGuest) -> Iterator[ObservedGuest]:
    """Yield what a restore with "Unique" may have made. It has another MAC address."""
    source = entry.builder.source
    explained = {*entry.builder.replicas, *source.orders.relocations, *source.orders.returns}
    for moved in relocations(source):
        explained.update(twin.vmid for twin in moved.restored_by_hand)
    for other in source.observed.guests.values():
        if other.vmid == guest.vmid:
            continue
        could_be = (
            other.kind is guest.kind and other.vmid not in explained and _runs_or_will(other)
        )
        if other.name == guest.name or (could_be and _may_be_restored(entry, other)):
            yield other


def _may_be_restored(entry: Returning, other: ObservedGuest) -> bool:
    source = entry.builder.source
    entry.builder.ask(Questions(deleted=frozenset({other.vmid})))
    older = source.observed.guest_tasks.get(other.vmid)
    if not isinstance(older, Known):
        return True
    since = entry.since + source.cluster_ahead - _BEFORE_ORDER
    return any(task.verb in RESTORES and task.started_at > since for task in older.value)
