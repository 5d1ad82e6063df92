"""Find the keys whose outcomes follow from the cluster alone, without the earlier manifests."""

from collections.abc import Iterator
from dataclasses import replace

from qlop.model.desired.state import DesiredGuest, Snapshots
from qlop.model.observed.state import GuestConfig
from qlop.model.outcomes.changed_key import ChangedKey
from qlop.model.outcomes.key_outcome import TakesEffect
from qlop.model.secrets.secret import PASSWORD_OPTION
from qlop.rules.outcomes import one_guest
from qlop.rules.outcomes.one_guest import GuestInPlan


def lacking(planned: GuestInPlan) -> Iterator[ChangedKey]:
    """Yield the keys that a managed guest never gets, or for which it is held."""
    have = planned.have
    if have is None or not planned.is_managed:
        return
    for change in one_guest.against(planned, _without_values(planned.want, have), planned.service):
        is_held = change.is_open and planned.held is not None
        if is_held or change.reach is TakesEffect.NO_EFFECT:
            yield change


def _without_values(want: DesiredGuest, have: GuestConfig) -> DesiredGuest:
    """Return a manifest that differs from ``want`` in each key that the guest can be compared with.

    PVE never shows a password. Many guests are older than the source in their manifest, on purpose.
    """
    return replace(
        want,
        pool=None,
        snapshots=Snapshots(),
        options={
            key: value
            for key, value in want.options.items()
            if key == PASSWORD_OPTION or not value
        },
        disks=tuple(
            disk
            if disk.volume
            else replace(disk, size_bytes=None, storage=None, properties={}, path="")
            for disk in want.disks
            if disk.volume or disk.slot in have.disks
        ),
        nics=tuple(replace(nic, properties={}) for nic in want.nics if nic.slot in have.nics),
    )
