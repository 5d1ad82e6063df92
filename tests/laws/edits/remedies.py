"""The oracle of progress: approvals and the printed remedies lead to a guest that matches."""

import asyncio
import re
from collections.abc import Callable

from pvesim.accidents import colleague
from pvesim.messages import PvesimError
from qlop.model.verdict import Converged, Held, Hold, held_in
from tests.laws.edits import manifests
from tests.laws.edits.cluster import RENAMED_DISK
from tests.laws.edits.oracles import LawError
from tests.laws.edits.site import Site
from tests.laws.edits.table import ENTRIES, ROWS
from tests.simulated import node_commands

_ROUNDS = 30
_WAITS = 3
_OWN_KEYS = {"rootfs": "rootfs", "efidisk0": "efiDisk", "tpmstate0": "tpm"}


def _key_of(site: Site, slot: str) -> str:
    """Return the place of a slot in the manifest."""
    for key in ENTRIES:
        if slot in (slots := [*manifests.slots(site.spec, key)]):
            return f"{key}.{slots.index(slot)}"
    return _OWN_KEYS.get(slot, "cloudInit")


def _amend(site: Site, edits: str) -> bool:
    site.log.append(f"  remedy: {edits}")
    spec = manifests.edited(site.spec, edits)
    return spec != site.spec and site.set_commits(*site.commits[:-1], spec)


def as_root(site: Site, command: str) -> bool:
    site.log.append(f"  remedy: {command}")
    try:
        with site.person():
            if found := re.fullmatch(r"(?:qm|pct) (reboot|stop) (\d+)", command):
                path = colleague.path_of(site.scene.world.guests[int(found[2])])
                step = colleague.Step(method="POST", path=f"{path}/status/{found[1]}", params={})
                colleague.act(site.cluster, colleague.ROOT, [step])
                site.scene.crashed.add(int(found[2]))
            else:
                node_commands.run(site.cluster, command)
            site.cluster.advance(site.cluster.now + 1)
    except PvesimError as error:
        raise LawError("progress", f"the remedy fails: {error}: {command}") from error
    return True


def _edit(edits: str) -> Remedy:
    """Return the remedy that makes these edits. ``~`` is the entry of the group ``slot``."""

    def remedy(site: Site, _vmid: int, found: re.Match[str]) -> bool:
        entry = _key_of(site, found.groupdict().get("slot", ""))
        return _amend(site, found.expand(edits).replace("~", entry))

    return remedy


def _command(site: Site, _vmid: int, found: re.Match[str]) -> bool:
    """Run all commands of a hold, each after the end of the one before."""
    return all(as_root(site, command) for command in found.re.findall(found.string))


def _slots(site: Site, _vmid: int, found: re.Match[str]) -> bool:
    edits = [
        f"set {found[1]}.{int(number) - 1}.{key} {value}"
        for keys, number in re.findall(r"(\{[^}]*\}) in entry (\d+)", found[2])
        for key, value in manifests.parsed(keys).items()
    ]
    return _amend(site, " & ".join(edits))


def _system_disk(site: Site, _vmid: int, found: re.Match[str]) -> bool:
    edits = f"set bootOrder [{found[1]}]"
    if found[1] not in manifests.slots(site.spec, "disks"):
        edits += f" & set disks.0 {{slot: {found[1]}}}"
    return _amend(site, edits)


def _delete_in_pve(site: Site, vmid: int, options: str) -> bool:
    """Do what a remedy only describes. The person lifts a protection for that."""
    changes = [f"--delete {options}"]
    if "protection" in site.guests[vmid].now:
        changes = ["--protection 0", *changes, "--protection 1"]
    tool = "qm" if site.spec["type"] == "vm" else "pct"
    return as_root(site, "; ".join(f"{tool} set {vmid} {one}" for one in changes))


def _detach(site: Site, vmid: int, found: re.Match[str]) -> bool:
    """Detach a volume. Nobody does that to the system disk, whose entry is restored instead."""
    if found["slot"] == "scsi0":
        return _amend(site, f"set {_key_of(site, 'scsi0')} {{slot: scsi0}}")
    if site.spec["type"] != "vm" and found["slot"] in site.scene.world.guests[vmid].pending:
        as_root(site, f"pct set {vmid} --revert {found['slot']}")
    return _delete_in_pve(site, vmid, found["slot"])


def _remove_unused(site: Site, vmid: int, _: re.Match[str]) -> bool:
    unused = [one for one in site.guests[vmid].now if one.startswith("unused")]
    return _delete_in_pve(site, vmid, ",".join(unused))


def _present_values(site: Site, vmid: int, found: re.Match[str]) -> bool:
    """Write what the guest has in this option."""
    guest, edits = site.guests[vmid], []
    for row in ROWS[guest.kind]:
        if row.fact.partition(".")[0] == found[1].lower():
            has = guest.now.get(row.fact, row.default)
            same = (one for one in manifests.choices(row) if manifests.stored(row, one) == has)
            edits.append(f"set {row.key} {next(same, has)}")
    return bool(edits) and _amend(site, " & ".join(edits))


def _renamed_volume(site: Site, _vmid: int, found: re.Match[str]) -> bool:
    """Name a copy of the volume that belongs to no guest. The neighbour keeps its disk."""
    wanted = manifests.wanted(site.spec, 1)
    slot = next(fact for fact, value in wanted.items() if value == found[1]).partition(".")[0]
    return _amend(site, f"set {_key_of(site, slot)}.volume {RENAMED_DISK}")


def _without_device(site: Site, _vmid: int, found: re.Match[str]) -> bool:
    """Correct a manifest whose replicas would share one device."""
    key = f"{found[1].lower()}Devices"
    for position, entry in enumerate(manifests.entries(site.spec, key)):
        if found[2] in entry.get("mapping", entry.get("host")):
            return _amend(site, f"remove {key}.{position}")
    return False


def _manifest_of_successor(site: Site, _vmid: int, found: re.Match[str]) -> bool:
    site.log.append(f"  remedy: the manifest of {found[1]}")
    return site.set_commits(*site.commits[:-1], site.created_from[int(found[1])])


def _raw_format(site: Site, _vmid: int, _: re.Match[str]) -> bool:
    keys = (
        "efiDisk",
        *(f"disks.{one}" for one in range(len(manifests.entries(site.spec, "disks")))),
    )
    wrong = [key for key in keys if manifests.value_at(site.spec, f"{key}.format") == "qcow2"]
    return bool(wrong) and _amend(site, " & ".join(f"set {key}.format raw" for key in wrong))


def _destroy(site: Site, _vmid: int, found: re.Match[str]) -> bool:
    return as_root(site, f"qm destroy {found[1]}")


def _order(site: Site, _vmid: int, found: re.Match[str]) -> bool:
    site.log.append(f"  remedy: {found[0]}")
    site.order(f"{found[1]} all 1h")
    return True


Remedy = Callable[[Site, int, re.Match[str]], bool]
_SLOT = r"(?P<slot>\b\w+)"
_REMEDIES: dict[str, Remedy] = {
    r"In ([\w.]+), write ((?:\{[^}]*\} in entry \d+ \([^)]*\)(?:, )?)+)": _slots,
    r"Write (\w+) in disks and in bootOrder": _system_disk,
    r"Write (\w+): (\[[^]]*\])": _edit(r"set \1 \2"),
    r"`((?:qm|pct|flock) [^`]+)`": _command,
    r"`qlop (confirm-missing|acknowledge)": _order,
    rf"{_SLOT} is (\w+), should be .* Write \2 in the manifest": _edit(r"set ~.size \2"),
    rf"{_SLOT} is on storage (\S+), .* write \2 in the manifest": _edit(r"set ~.storage \2"),
    rf"write replicate: false for {_SLOT}": _edit("set ~.replicate false"),
    rf"Put {_SLOT} on ZFS": _edit("set ~.storage tank"),
    r"write format: raw": _raw_format,
    rf"[Aa]dd the key size to the entry of {_SLOT}\.": _edit("set ~.size 3GiB"),
    rf"[Aa]dd the key storage to the entry of {_SLOT}\.": _edit("set ~.storage nas"),
    r"(?:Write|, or) ([\w.]+): (\w+)(?: in the manifest|\.)": _edit(r"set \1 \2"),
    r"Remove ([\w.]+\.\w+) from the manifest": _edit(r"remove \1"),
    r"set (\w+): (\w+) first": _edit(r"set \1 \2"),
    r"Restart guest \d+, or revert": lambda site, vmid, _: as_root(site, f"qm reboot {vmid}"),
    rf"{_SLOT} can't have both (iops|mbps) and .* Remove one": _edit(r"remove ~.limits.\2"),
    rf"{_SLOT} can't have both aio=\w+ and .* Remove one": _edit("remove ~.aio"),
    rf"Move {_SLOT} to a storage of .* remove persistent": _edit("remove ~.persistent"),
    r"has no net\d to boot from.* remove it from bootOrder": _edit("set bootOrder [scsi0]"),
    r"Remove memory from hotplug": _edit("set hotplug [cpu, disk, network, usb]"),
    r"(\w+) has \S+ should have .* Write the present values": _present_values,
    r"(\w+) is [\w ]+, should be .* restore the old value": _present_values,
    rf"{_SLOT} is \S+ should be (?:on )?\S+ qlop does not replace .* detach the volume": _detach,
    r"(\S+) is not attached: .* rename the volume": _renamed_volume,
    r"has the (PCI|USB) \w+ (\S+?)(?: for|, but it is taken) .* remove it from the manifest": _without_device,
    rf"still has \w\w:\w\w:\S+ .*another value for {_SLOT}": _edit("remove ~.mac"),
    rf"still has 10\.\S+ .*another value for {_SLOT}": _edit("set ~.address '10.0.9.1{index}/16'"),
    rf"still has fd00\S+ .*another value for {_SLOT}": _edit(
        "set ~.address6 'fd00::9:{index}/64'"
    ),
    rf"still has .*another value for {_SLOT}": _edit(r"set ~.name \g<slot>"),
    r"Guest (\d+) was created to replace .* Undo the later change": _manifest_of_successor,
    r"VM (\d+) .* left over from this replacement, destroy it in PVE": _destroy,
    r"Write the old limit until": lambda site, *_: site.set_commits(*site.commits[:-1]),
    r"If nobody needs its data, remove the volume": _remove_unused,
}
"""How a person carries out the text of a hold. The first row that changes something is taken."""


def _holds(site: Site) -> list[tuple[int, Held]]:
    return [(one.vmid, held) for one in site.subjects if (held := held_in(one.verdict))]


async def follow(site: Site) -> bool:
    """Carry out one remedy. Return whether there was one."""
    for vmid, held in _holds(site):
        for pattern, remedy in _REMEDIES.items():
            found = re.search(pattern, f"{held.message} {held.remedy}", re.DOTALL)
            if found and remedy(site, vmid, found):
                site.reached[f"remedy for {held.reason.value}"] += 1
                await asyncio.sleep(11)  # PVE's list of guests is ten seconds late.
                return True
    return False


async def finish(site: Site) -> None:
    """Approve everything and follow the remedies, until all guests match."""
    site.log.append("(all approvals and remedies)")
    site.daemon.records_left, waits = None, 0
    site.revoke_refusals()
    for _ in range(_ROUNDS):
        await site.settle()
        if all(isinstance(one.verdict, Converged) for one in site.subjects):
            return
        if not (site.answer(approves=True) or await follow(site)):
            if (waits := waits + 1) > _WAITS:
                break
            await asyncio.sleep(300)
    held = min((one for _, one in _holds(site)), key=lambda one: one.reason is Hold.ROLLOUT)
    raise LawError("progress", f"[{held.reason.value}] {held.message} {held.remedy}")
