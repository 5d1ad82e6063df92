"""The oracle *keep*: after any edits in PVE, `qlop keep NAME` gives an empty plan, and no guest is changed.

A sequence is a start, commits, and edits in PVE: ``vm; set cpu.cores 2; edit cores=4; detach scsi1``.
People make each edit in all replicas. Three more words may follow the name of the start. With ``down``
qlop is stopped during the edits, with ``undone`` it undoes them, and with ``flow`` the file has braces.
"""

import argparse
import asyncio
import re
import shlex
import sys
from collections import Counter
from collections.abc import Iterator
from contextlib import suppress
from random import Random
from urllib.parse import quote

import structlog
import yaml

from pvesim.accidents import colleague
from pvesim.accidents.colleague import Step
from pvesim.core.state import Guest, Kind
from pvesim.messages import ApiError
from qlop.model.desired.patch import Patch, Wishes
from qlop.model.verdict import Converged
from qlop.write_back.keep.live_guest import live_guest
from qlop.write_back.keep.patch import patch_for
from tests.laws.edits import cluster, drawing, facts, manifests, steps
from tests.laws.edits.oracles import LawError
from tests.laws.edits.site import STARTS, Site, first_manifest
from tests.laws.edits.table import ENTRIES, ROWS, VM, Row
from tests.laws.support import closed_loop
from tests.manifest import trees
from tests.virtual_time import VirtualClock

_COMMENT = "# Budi:\tleave this alone\n"
_ROUNDS = 3
"""A reboot may need a second approval, and the record in the notes follows it."""
_NOT_IN_MANIFESTS = (
    "cipassword",
    "env.",
    "args",
    "entrypoint",
    "lxc",
    "unprivileged",
    "arch",
    "efidisk",
    "tpmstate",
)
"""Secrets, and what PVE's interface can't change."""
_NEEDED = ("scsi0", "net0")
"""The system disk, and the NIC that identifies a container."""
DEVICES = {
    VM: (
        "scsi2=nas:5",
        "virtio1=local-lvm:4,backup=0,iothread=1",
        f"scsi3={cluster.SPARE_DISK}",
        "scsi7=/dev/disk/by-id/c",
        f"sata1={cluster.ISOS[1]},media=cdrom",
        "net3=e1000,bridge=vmbr2,tag=7",
        "net5=virtio,bridge=vmbr0,firewall=1",
        "usb3=host=spice",
        "hostpci2=mapping=pci3",
        "virtiofs2=dir3,cache=never",
        "efidisk0=nas:1,efitype=4m",
        "tpmstate0=nas:1,version=v2.0",
    ),
    "container": (
        "mp3=nas:5,mp=/srv/new,backup=1",
        "mp7=/mnt/host,mp=/srv/host",
        "net3=name=lan,bridge=vmbr2,tag=7,ip=dhcp",
        "net5=name=eth5,bridge=vmbr0",
        "dev3=/dev/ttyS1,gid=20",
    ),
}


def call(site: Site, guest: Guest, method: str, route: str, **params: str) -> None:
    kind = "qemu" if guest.kind is Kind.QEMU else "lxc"
    path = route if route.startswith("/") else f"/nodes/{guest.node}/{kind}/{guest.vmid}/{route}"
    with site.person(), suppress(ApiError):
        colleague.act(
            site.cluster, colleague.ROOT, [Step(method=method, path=path, params=params)]
        )


def _set(site: Site, guest: Guest, option: str, text: str) -> None:
    tool = "qm" if guest.kind is Kind.QEMU else "pct"
    words = f"--{option} {shlex.quote(text)}" if text else f"--delete {option}"
    steps.in_pve(site, f"root {cluster.NODE} {tool} set {guest.vmid} {words}")


def _with_property(option: str, text: str, name: str, value: str) -> str:
    first = facts._FIRST_PROPERTY.get(facts.general(option))  # noqa: SLF001
    parts = [one if "=" in one else f"{first}={one}" for one in text.split(",") if one]
    if option.startswith("net") and "name=" not in text:  # The text begins with MODEL=MAC.
        model, _, mac = parts[0].partition("=")
        parts[:1] = [f"model={model}", f"macaddr={mac}"]
        name = name.replace("mac", "macaddr")
    elif name == "mac":
        name = "hwaddr"
    kept = [one for one in parts if not one.startswith(f"{name}=")]
    joined = ",".join([*kept, *([f"{name}={value}"] if value else [])])
    return joined.replace("file=", "volume=") if option.startswith(("mp", "rootfs")) else joined


def _move(site: Site, guest: Guest, slot: str, storage: str, *, delete: str) -> None:
    route, key = ("move_disk", "disk") if guest.kind is Kind.QEMU else ("move_volume", "volume")
    call(site, guest, "POST", route, storage=storage, delete=delete, **{key: slot})


def _edit(site: Site, guest: Guest, fact: str, value: str) -> None:
    """Give a fact of ``table`` a value in PVE, or remove it. PVE may refuse that."""
    option, _, name = fact.partition(".")
    text = guest.pending.get(option, guest.config.get(option, ""))
    if fact == "power":
        call(site, guest, "POST", "status/shutdown" if value == "stopped" else "status/start")
    elif fact == "pool":
        pool = value or site.scene.world.access.vm_pool.get(guest.vmid, "")
        more = {"allow-move": "1"} if value else {"delete": "1"}
        call(site, guest, "PUT", "/pools", poolid=pool, vms=str(guest.vmid), **more)
    elif fact == "description":
        own = re.findall(r"(?m)^(?:<!-- qlop-|qlop/v1 ).*", text)
        _set(site, guest, option, "\n\n".join([value.replace("\\n", "\n"), *own]).strip())
    elif fact == "tags":
        own = ["qlop"] if "qlop" in text else []
        _set(site, guest, option, ";".join(filter(None, [*own, value])))
    elif name == "size":
        call(site, guest, "PUT", "resize", disk=option, size=value)
    elif name == "storage":
        _move(site, guest, option, value, delete="1")
    elif name and (text or not re.match(r"(net|scsi|ide|mp|hostpci|usb|virtiofs|dev)\d", option)):
        _set(site, guest, option, _with_property(option, text, name, value))
    elif not name:
        separator = {"hotplug": ",", "nameserver": " ", "searchdomain": " "}.get(option, ";")
        value = value.replace(";", separator)
        _set(site, guest, option, quote(value, safe="") if option == "sshkeys" else value)


def guests_of(site: Site) -> list[Guest]:
    return [site.scene.world.guests[one.vmid] for one in site.subjects]


async def in_pve(site: Site, step: str) -> None:
    verb, _, argument = step.partition(" ")
    site.log.append(step)
    for index, guest in enumerate(guests_of(site), start=1):
        if verb == "reboot":
            await _reboot(site, guest)
        elif verb == "move":  # The dialog keeps the source by default.
            _move(site, guest, *argument.split(), delete="0")
        elif verb == "append":
            _set(site, guest, "description", f"{guest.config['description'].rstrip()}\n{argument}")
        elif verb == "detach":
            _set(site, guest, argument, "")
        else:
            fact, _, value = argument.partition("=")
            _edit(site, guest, fact, value.replace("{index}", str(index)))
    await asyncio.sleep(11)  # PVE's list of guests is ten seconds late.
    site.cluster.advance(VirtualClock().now().timestamp())


async def _reboot(site: Site, guest: Guest) -> None:
    if guest.is_running:
        for route in ("status/stop", "status/start"):
            call(site, guest, "POST", route)
            await asyncio.sleep(2)
            site.cluster.advance(VirtualClock().now().timestamp())


def run_import(site: Site, words: list[str], replica: int = 0) -> Patch:
    """Let qlop edit a file with the manifest, and commit the result."""
    body = yaml.safe_dump(site.spec, sort_keys=False, default_flow_style="flow" in words)
    tree = trees.tree(manifests.CLUSTER, web=trees.service(_COMMENT + body) + _COMMENT)
    last = site.daemon.last
    live = live_guest(last.inputs, last.plan, site.subjects[replica].name)
    require(live is not None, "qlop does not manage the guest any more")
    patch = patch_for(
        tree, live, Wishes(undone="undone" in words, notes="description" in site.spec)
    )
    site.log += [patch.diff, patch.summary, patch.problem, *patch.notes]
    if patch.diff:
        require(patch.content.decode().count(_COMMENT) == 2, "a comment is lost")
        spec = yaml.safe_load(patch.content)["spec"]
        require(site.set_commits(*site.commits, spec), "the manifest is invalid")
    return patch


def require(condition: object, message: str) -> None:
    if not condition:
        raise LawError("keep", message)


def state(site: Site) -> dict[int, facts.Facts]:
    guests = facts.guests(site.scene.world)
    return {vmid: one.later | {"power": "on" * bool(one.process)} for vmid, one in guests.items()}


def awaits_start(site: Site) -> bool:
    """Return whether a guest has pending values, or has booted with another address."""
    for guest in guests_of(site):
        if guest.pending or guest.deletes:
            return True
        booted = guest.run.booted_with if guest.run else guest.config
        addresses = [key for key in {*booted, *guest.config} if key.startswith("ipconfig")]
        if any(booted.get(key) != guest.config.get(key) for key in addresses):
            return True
    return False


def off_at_boot(edited: dict[int, facts.Facts], patch: Patch) -> dict[int, facts.Facts]:
    """Return the guests as they must be after an import. A kept shutdown ends the start at boot."""
    if "power: stopped" not in patch.summary or "onBoot: true" in patch.summary:
        return edited
    return {
        vmid: {fact: value for fact, value in one.items() if fact != "onboot"}
        for vmid, one in edited.items()
    }


def require_same(before: dict[int, facts.Facts], site: Site, when: str) -> None:
    for vmid, now in state(site).items():
        changed = facts.differing(before.get(vmid, {}), now)
        require(not changed, f"{', '.join(changed)} changed {when}")


async def approve_all(site: Site) -> None:
    for _ in range(_ROUNDS):
        if site.answer(approves=True):
            await site.settle()


def is_calm(site: Site) -> bool:
    return all(isinstance(one.verdict, Converged) for one in site.subjects)


async def commit_first(site: Site, words: list[str], taken: list[str]) -> None:
    await site.begin()
    await steps.take(site, f"set changes.byHand {'undo' if 'undone' in words else 'ask'}")
    for step in (one for one in taken if one.split()[0] in manifests.EDITS):
        await steps.take(site, step)
        await approve_all(site)
        if not is_calm(site):  # Only root sets some options.
            await steps.take(site, "remedy")
            await approve_all(site)


async def _story(site: Site, words: list[str], taken: list[str]) -> str:
    await commit_first(site, words, taken)
    if not is_calm(site) or any(one.pending or one.deletes for one in guests_of(site)):
        return "a commit is held"
    if {"undone", "down"} & {*words}:
        await site.daemon.stop()
    for step in (one for one in taken if one.split()[0] not in manifests.EDITS):
        await in_pve(site, step)
    edited, first = state(site), len(site.log)
    await site.settle()
    if "undone" in words:
        await approve_all(site)
        if state(site).keys() != edited.keys():
            return "replaced before the import"
    else:
        require_same(edited, site, "before the import")
    patch = run_import(site, words)
    if patch.problem:
        require(patch.lines, "a refusal has no lines to write")
        require(re.search(REFUSALS, patch.problem), patch.problem)
        return "refused"
    require(patch.is_complete, " ".join(patch.notes))
    edited = off_at_boot(edited, patch)
    for replica in range(1, len(site.subjects)):  # Each one has addresses of its own.
        run_import(site, words, replica)
    await site.settle()
    if "undone" in words:
        await approve_all(site)
        _require_wanted(edited, site)
        return "brought back" if patch.diff else "nothing to write"
    require_same(edited, site, "after the import")
    calls = [one for one in site.log[first:] if re.match(r"    (POST|DELETE) ", one)]
    require(all(one.split()[1].endswith("/config") for one in calls), f"qlop has sent {calls}")
    if awaits_start(site) and not is_calm(site):
        await in_pve(site, "reboot")  # Only a start applies what people have left pending.
        edited = state(site)
        await site.settle()
        require_same(edited, site, "after a reboot")
    require(is_calm(site), f"the plan is not empty: {[one.verdict for one in site.subjects]}")
    _require_wanted(edited, site)
    require(not run_import(site, words).diff, "a second import writes again")
    return "kept" if patch.diff else "nothing to write"


def _require_wanted(edited: dict[int, facts.Facts], site: Site) -> None:
    """Compare the manifest with what people have made, by the table and not by qlop's code."""
    for index, status in enumerate(site.subjects, start=1):
        for fact, text in manifests.wanted(site.spec, index).items():
            is_list = ";" in text and fact.endswith((".mac", ".ip", ".ip6"))
            value = text.split(";")[index - 1] if is_list else text
            have = edited[status.vmid].get(fact, "")
            is_met = fact == "power" or manifests.is_met(fact, value, have)
            require(is_met, f"the manifest has {fact}={value}, and people have made {have!r}")


REFUSALS = "would be invalid|have one manifest"
"""PVE accepts some values that manifests refuse, and replicas may end with different values."""


def play(sequence: str) -> tuple[str, Site]:
    """Return how a sequence has ended.

    Raises:
        LawError: with the log, if the oracle disagrees.
    """
    start, *taken = (one.strip() for one in sequence.split("; "))
    site, ends = Site(start, ()), []

    async def story() -> None:
        try:
            ends.append(await _story(site, start.split(), taken))
        finally:
            await site.daemon.stop()

    try:
        closed_loop.run(story())
    except LawError as error:
        error.add_note("\n".join([*site.log, f'python -m {__spec__.name} --replay "{sequence}"']))
        raise
    return ends[0], site


def _edits_of(random: Random, row: Row, spec: manifests.Spec) -> Iterator[str]:
    """Yield an edit of a row in PVE, mostly after a commit that names its key."""
    one, other = (random.choice([*manifests.choices(row)]) for _ in range(2))
    position, key = random.randrange(3), row.key.partition(".*.")[0]
    commit = drawing.setting(spec, row, one, position)
    if random.random() < 0.8 and manifests.loaded(manifests.edited(spec, commit)).desired:
        spec = manifests.edited(spec, commit)
        yield commit
    slots = [*manifests.slots(spec, key)] if ".*." in row.key else []
    slot = slots[position % len(slots)] if slots else "0"
    number = re.sub(r"\D", "", slot)
    value = manifests.stored(row, manifests.parsed(other.replace("#", number)))
    fact = row.fact.replace("drive#", slot).replace("#", number)
    if (fact, spec["type"]) == ("net0.mac", "container"):
        return  # This MAC is the identity of a container, so it would need `qlop claim`.
    fact, value = ("serial1", "socket") if fact == "serial" else (fact, value)
    yield f"edit {fact}={'' if random.random() < 0.3 else value}"


def sequence(random: Random) -> str:
    """Return a start, commits, and a few edits in PVE."""
    start = random.choice(STARTS) + "".join(
        f" {word}" * (random.random() < share)
        for word, share in (
            ("slots", 0.3),
            ("keep", 0.3),
            ("flow", 0.3),
            ("down", 0.3),
            ("undone", 0.15),
        )
    )
    spec, parts = first_manifest(start), [start]
    rows = [
        one
        for one in ROWS[spec["type"]]
        if one.fact and not one.fact.startswith(_NOT_IN_MANIFESTS)
    ]
    slots = [slot for key in ENTRIES for slot in manifests.slots(spec, key) if slot not in _NEEDED]
    for _ in range(random.randint(1, 5)):
        chance = 0 if "undone" in start else random.random()
        if chance < 0.6:
            parts += _edits_of(random, random.choice(rows), spec)
        elif chance < 0.75:
            parts.append(f"edit {random.choice(DEVICES[spec['type']])}")
        elif chance < 0.87:
            parts.append(f"detach {random.choice(slots)}")
        else:
            parts.append(random.choice(_EVERYDAY))
    return "; ".join(parts)


_EVERYDAY = (
    "reboot",
    "reboot",
    "edit memory=8192",
    "edit power=stopped",
    "edit tags=red;yes",
    "edit description=Call Budi: 0812 # night\\n\\n  - 'quoted'\\nno",
    "edit scsi1.size=9G",
    "edit mp1.size=9G",
    "edit scsi1.storage=local-lvm",
)


def main() -> bool:
    parser = argparse.ArgumentParser(prog=f"python -m {__spec__.name}", description=__doc__)
    parser.add_argument("--sequences", type=int, default=500)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--replay", metavar="SEQUENCE", help="show the calls and the patch of one")
    given, ends = parser.parse_args(), Counter[str]()
    drawn = (sequence(Random(f"{given.seed}/{number}")) for number in range(given.sequences))
    for one in [given.replay] if given.replay else drawn:
        try:
            with structlog.testing.capture_logs():
                end, site = play(one)
            report = [*site.log] if given.replay else []
        except LawError as error:
            end = "FAILED"
            report = [*error.__notes__, f"{error}"] if given.replay else [f'{error}\n  "{one}"']
        ends[end] += 1
        sys.stdout.writelines(f"{line}\n" for line in report)
    sys.stdout.write(f"{dict(ends)}\n")
    return not ends["FAILED"]


if __name__ == "__main__":
    sys.exit(not main())
