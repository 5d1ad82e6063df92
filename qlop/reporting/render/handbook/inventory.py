"""Write the inventory of the handbook: nodes, storages and guests."""

from collections.abc import Iterator

from qlop.model.desired.state import NodeHardware
from qlop.model.guest.guest import Disk, GuestKind
from qlop.model.guest.health import check_text
from qlop.model.ids import NodeName
from qlop.model.observed.node import ObservedNode, ObservedStorage
from qlop.model.observed.state import ObservedGuest
from qlop.model.reading import Known
from qlop.model.status.guest_record import GuestRecord
from qlop.model.units import rounded_size
from qlop.reporting.render.guest_record import unlisted_space
from qlop.reporting.render.handbook import cells
from qlop.reporting.render.handbook.facts import Facts

NEARLY_FULL = 0.9
"""The used space changes all day, so the page only says whether it is above this share."""


def page(facts: Facts) -> Iterator[str]:
    """Yield the paragraphs of the page."""
    cluster = facts.desired.cluster
    nodes = sorted({*cluster.nodes, *cluster.inventory, *facts.observed.nodes})
    yield "## Nodes"
    yield "Model, serial number, rack and position are from `inventory` in the Cluster document."
    yield cells.table(
        ("Node", "Model", "Serial number", "Rack", "Position", "CPUs", "Memory"),
        (_node(facts, name) for name in nodes),
    )
    yield "## Storages"
    yield cells.table(("Storage", "Type", "Nodes", "Shared", "Content"), _storages(facts))
    yield "## Guests"
    yield cells.table(
        ("Guest", "Service", "Type", "Node", "CPUs", "Memory", "Disks"),
        (_guest(facts, have) for _, have in sorted(facts.observed.guests.items())),
        empty="The cluster has no guests.",
    )
    if others := sorted(facts.desired.guests.keys() - facts.managed.keys()):
        yield f"**No managed guest was found for: {', '.join(others)}.** `qlop status` says why."
    yield from _listed_checks(facts)
    if guests := [guest for guest in facts.records if guest.in_pve is not None]:
        yield "## Space, locks and snapshots"
        yield cells.table(
            ("Guest", "File systems", "Lock", "Snapshots by people"),
            (
                (
                    cells.text(guest.label),
                    _space(guest),
                    cells.text(guest.lock),
                    _snapshots(facts, guest),
                )
                for guest in guests
            ),
        )


def _listed_checks(facts: Facts) -> Iterator[str]:
    """Yield the checks of unmanaged guests. Those of the others are in their runbooks."""
    rows = [
        (cells.guest(facts.observed.guests[vmid]), cells.text(", ".join(map(check_text, checks))))
        for vmid, entry in sorted(facts.observed.listed_checks.items())
        if (checks := entry.checks)
    ]
    if rows:
        yield "## Health checks of unmanaged guests"
        yield "These checks only report. qlop never restarts a guest because of them."
        yield cells.table(("Guest", "Health checks"), rows)


def disks(have: ObservedGuest) -> str:
    """Return the disks of a guest, with size and storage."""
    if not isinstance(have.config, Known):
        return cells.UNKNOWN
    found = sorted(have.config.value.disks.items())
    return "; ".join(_disk(disk) for _, disk in found if not disk.is_cdrom) or "none"


def _node(facts: Facts, name: NodeName) -> list[str]:
    about = facts.desired.cluster.inventory.get(name, NodeHardware())
    node = facts.observed.nodes.get(name, ObservedNode(name=name, online=False))
    state = "offline" if name in facts.observed.nodes else "not in the cluster"
    return [
        cells.text(name) + ("" if node.online else f" (**{state}**)"),
        *map(cells.declared, (about.model, about.serial, about.rack, about.position)),
        str(node.cores or cells.UNKNOWN),
        _size(node.memory_bytes),
    ]


def _storages(facts: Facts) -> Iterator[list[str]]:
    """Yield a row for each storage. Sizes are left out: on ZFS and Ceph they change all day."""
    by_name: dict[str, list[ObservedStorage]] = {}
    for (name, _), storage in sorted(facts.observed.storages.items()):
        by_name.setdefault(name, []).append(storage)
    for title, places in by_name.items():
        storage = max(places, key=lambda place: place.active)
        yield [
            cells.text(title),
            cells.text(storage.plugin) or cells.UNKNOWN,
            cells.text(", ".join(place.node for place in places)),
            "yes" if storage.shared else "no",
            cells.text(", ".join(sorted(storage.written_content or storage.content))),
        ]


def _guest(facts: Facts, have: ObservedGuest) -> list[str]:
    want = facts.wanted.get(have.vmid)
    other = "none" if isinstance(have.config, Known) else cells.UNKNOWN
    kind = have.kind.noun
    return [
        cells.guest(have),
        cells.services(facts, [want.service]) if want else other,
        f"{kind} template" if have.template else kind,
        cells.text(have.node),
        _cpus(have),
        _size(have.memory_bytes),
        disks(have),
    ]


def _space(guest: GuestRecord) -> str:
    texts = []
    for disk in guest.file_systems:
        text = cells.text(f"{disk.mountpoint}: {rounded_size(disk.total_bytes)}")
        if disk.used_share > NEARLY_FULL:
            text += f" (**over {NEARLY_FULL:.0%} used**)"
        texts.append(text)
    texts += map(cells.text, unlisted_space(guest))
    return "; ".join(texts) or cells.UNKNOWN


def _snapshots(facts: Facts, guest: GuestRecord) -> str:
    """Return the snapshots without those of qlop, which come and go every hour."""
    if guest.snapshots is None:
        return cells.UNKNOWN
    texts = []
    for snapshot in guest.snapshots:
        if not snapshot.ours:
            day = f" ({facts.day(snapshot.taken_at)})" if snapshot.taken_at else ""
            texts.append(cells.text(snapshot.name) + day)
    return "; ".join(texts) or "none"


def _cpus(have: ObservedGuest) -> str:
    if not isinstance(have.config, Known):
        return cells.UNKNOWN
    options = have.config.value.options
    if have.kind is GuestKind.CONTAINER:
        return cells.text(str(options.get("cores", "no limit")))
    cores, sockets = str(options.get("cores", "1")), str(options.get("sockets", "1"))
    return cells.text(cores if sockets == "1" else f"{sockets} x {cores}")


def _disk(disk: Disk) -> str:
    size = f"{rounded_size(disk.size_bytes)} " if disk.size_bytes else ""
    return cells.text(f"{disk.slot}: {size}on {disk.storage or disk.volume}")


def _size(size_bytes: int) -> str:
    return rounded_size(size_bytes) if size_bytes else cells.UNKNOWN
