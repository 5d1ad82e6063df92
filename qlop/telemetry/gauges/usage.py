"""The gauges of used CPU, memory and space. Unknown figures have no series."""

from collections.abc import Callable, Iterator

from qlop.model.observed.usage import DAY_S, FileSystem, Load, StorageUsage, VmDetails
from qlop.model.status import Status
from qlop.telemetry.gauges.guests import GUEST
from qlop.text.gauge import Series, StatusGauge


def _loads(status: Status) -> Iterator[tuple[tuple[str, str], Load]]:
    for guest in status.subjects:
        if guest.vmid is not None and (load := status.usage.guests.get(guest.vmid)):
            yield (guest.name, guest.service), load


def _of_guests(name: str, text: str, value: Callable[[Load], float]) -> StatusGauge:
    def series(status: Status) -> Series:
        return ((labels, value(load)) for labels, load in _loads(status))

    return StatusGauge(f"guest_{name}", text, GUEST, series)


def _of_vms(name: str, text: str, value: Callable[[VmDetails], float | None]) -> StatusGauge:
    def series(status: Status) -> Series:
        for guest in status.subjects:
            details = status.usage.details.get(guest.vmid) if guest.vmid is not None else None
            if details is not None and guest.vmid in status.usage.guests:
                yield (guest.name, guest.service), value(details)

    return StatusGauge(f"guest_{name}", text, GUEST, series)


def _of_file_systems(name: str, text: str, value: Callable[[FileSystem], float]) -> StatusGauge:
    def series(status: Status) -> Series:
        for labels, load in _loads(status):
            for found in load.file_systems:
                yield (*labels, found.mountpoint), value(found)

    return StatusGauge(f"guest_filesystem_{name}", text, (*GUEST, "mountpoint"), series)


def _of_nodes(name: str, text: str, value: Callable[[Load], float | None]) -> StatusGauge:
    def series(status: Status) -> Series:
        return (((node,), value(load)) for node, load in status.usage.nodes.items())

    return StatusGauge(f"node_{name}", text, ("node",), series)


def _of_storages(
    name: str, text: str, value: Callable[[StorageUsage], float | None]
) -> StatusGauge:
    def series(status: Status) -> Series:
        return (((one.storage, one.node or ""), value(one)) for one in status.usage.storages)

    return StatusGauge(f"storage_{name}", text, ("storage", "node"), series)


GAUGES = (
    _of_guests("cpu_ratio", "CPU usage of the running guest, 0 to 1.", lambda load: load.cpu),
    _of_guests("memory_bytes", "Memory of the running guest.", lambda load: load.memory_bytes),
    _of_guests(
        "memory_used_bytes",
        "Used memory of the guest. For a VM this includes its file cache.",
        lambda load: load.memory_used_bytes,
    ),
    _of_vms(
        "page_faults_per_second",
        "Major page faults of a VM with a balloon driver, while it uses most of its memory.",
        lambda details: details.page_faults_per_s,
    ),
    _of_vms(
        "agent_up",
        "1 while the guest agent reports the file systems of the VM, 0 while this fails.",
        lambda details: details.agent_answers,
    ),
    _of_file_systems(
        "size_bytes", "Size of a file system in the guest.", lambda found: found.total_bytes
    ),
    _of_file_systems(
        "used_bytes", "Used space of a file system in the guest.", lambda found: found.used_bytes
    ),
    _of_nodes("cpu_ratio", "CPU usage of the node, 0 to 1.", lambda load: load.cpu),
    _of_nodes(
        "memory_used_bytes", "Used memory of the node.", lambda load: load.memory_used_bytes
    ),
    _of_nodes(
        "root_used_ratio",
        "Used space of the node's root file system, 0 to 1.",
        lambda load: load.fullest.used_share if load.fullest else None,
    ),
    _of_storages(
        "size_bytes",
        "Size of the storage. `node` is empty for a shared storage.",
        lambda store: store.total_bytes,
    ),
    _of_storages("used_bytes", "Used space of the storage.", lambda store: store.used_bytes),
    _of_storages(
        "full_in_seconds",
        "Time until the storage is full, if it grows as in the last week; no series if it does not"
        " grow.",
        lambda store: None if store.days_until_full is None else store.days_until_full * DAY_S,
    ),
    StatusGauge(
        "storage_inactive",
        "1 for each storage that an online node can't use.",
        ("storage", "node"),
        lambda status: ((key, 1) for key in status.usage.inactive_storages),
    ),
)
