"""Change a guest, so that it differs from its manifest or is blocked."""

from collections.abc import Callable, Sequence
from dataclasses import replace

from qlop.model.guest.guest import OptionValue, Power
from qlop.model.ids import ClusterName, NodeName
from qlop.model.observed.state import (
    GuestConfig,
    ObservedGuest,
)
from qlop.model.reading import Known, Unknown
from qlop.model.units import GIB
from tests import builders as b
from tests.strategies.desired import CT

Mutation = Callable[[ObservedGuest], ObservedGuest]


def with_config(change: Callable[[GuestConfig], GuestConfig]) -> Mutation:
    def mutate(guest: ObservedGuest) -> ObservedGuest:
        if not isinstance(guest.config, Known):
            return guest
        return replace(guest, config=Known(change(guest.config.value)))

    return mutate


def _with_options(**values: OptionValue) -> Mutation:
    return with_config(lambda config: replace(config, options={**config.options, **values}))


def _without_option(key: str) -> Mutation:
    return with_config(
        lambda config: replace(
            config, options={name: value for name, value in config.options.items() if name != key}
        )
    )


def _resized(size_bytes: int) -> Mutation:
    def change(config: GuestConfig) -> GuestConfig:
        grown = {
            slot: disk if disk.is_cdrom else replace(disk, size_bytes=size_bytes)
            for slot, disk in config.disks.items()
        }
        return replace(config, disks=grown)

    return with_config(change)


def _with_detached_disk(config: GuestConfig) -> GuestConfig:
    left = {slot: disk for slot, disk in config.disks.items() if slot not in {"scsi1", "mp0"}}
    gone = [disk.volume for slot, disk in config.disks.items() if slot not in left]
    return replace(config, disks=left, unused={f"unused{n}": one for n, one in enumerate(gone)})


def _with_other_bridge(config: GuestConfig) -> GuestConfig:
    changed = {
        slot: replace(nic, properties={**nic.properties, "bridge": "vmbr9"})
        for slot, nic in config.nics.items()
    }
    return replace(config, nics=changed)


def _field(**values: object) -> Mutation:
    return lambda guest: replace(guest, **values)  # type: ignore[arg-type]  # fields


DRIFTS: Sequence[Mutation] = (
    lambda guest: guest,
    _field(power=Power.STOPPED),
    _field(power=Power.RUNNING),
    _field(power=Power.PAUSED),
    _field(node=b.PVE2),
    _field(node=b.PVE3),
    _with_options(cores="7", onboot="0"),
    _with_options(description="somebody rewrote it", protection="1"),
    _without_option("cores"),
    _without_option("memory"),
    _resized(3 * GIB),
    _resized(100 * GIB),
    with_config(_with_detached_disk),
    with_config(_with_other_bridge),
    with_config(lambda config: replace(config, nics={})),
    with_config(lambda config: replace(config, pending=frozenset({"cores", "memory"}))),
    _field(snapshots=Known(())),
)
OBSTACLES: Sequence[Mutation] = (
    _field(lock="backup"),
    _field(lock="suspended", power=Power.SUSPENDED),
    _field(ha_state="started"),
    _field(ha_state="error", power=Power.STOPPED),
    _field(power=Power.UNKNOWN),
    _field(template=True),
    _field(kind=CT),
    _field(config=Unknown("no answer")),
    _field(snapshots=Unknown("no answer")),
    _field(node=NodeName("pve9")),
    _field(memory_bytes=0, name=""),
    _field(memory_bytes=60 * GIB),
    with_config(lambda config: replace(config, hardware_id="uuid:of-somebody-else")),
    with_config(lambda config: replace(config, mark=None)),
    with_config(
        lambda config: (
            config
            if config.mark is None
            else replace(config, mark=replace(config.mark, cluster=ClusterName("elsewhere")))
        )
    ),
    with_config(lambda config: replace(config, disks={})),
    with_config(lambda config: replace(config, options={})),
)
