"""What a person does about a dead node. Each command comes from an output of qlop."""

import re
from collections.abc import Collection

from pvesim.backup import archives
from pvesim.core.state import Kind
from tests.laws.untidy.drawing import VICTIM
from tests.laws.untidy.site import BLOCK, UntidySite
from tests.laws.untidy.witness import name_of

RESTORE = f"qlop restore --node {VICTIM}"
FAILBACK = f"qlop failback {VICTIM}"
LOWER_RESERVE = "lower policy.storageReserve"
MOVE_STOPPED = "shut the guest down and migrate it in PVE"

_OWN_VMIDS = 400
"""The person adds this to the VMID of a guest for its restore."""
_PROGRAM = r"(?:qm|qmrestore|pct|pvesh|pvesm|pvesr|pveum|ha-manager|mv) (?!status)"
_ROOT_LINE = re.compile(rf"^ +({_PROGRAM}.*)$", re.MULTILINE)
_QUOTED = re.compile(rf"`((?:{_PROGRAM}|qlop backup )[^`]*)`")
_FLAG = re.compile(r"`(--(?:from-replica|from-backup|keep-disks) ([\w-]+)[^`]*)`")


def run(site: UntidySite, line: str) -> str:
    """Run a command of qlop, and then the commands that it leaves to the person."""
    shown = site.command(line)
    text = BLOCK.sub("", shown)
    for script in _ROOT_LINE.finditer(text):
        site.paste(script[1], " ".join(text[: script.start()].splitlines()[-2:]))
        site.wait(10)
    follow(site, BLOCK.split(shown)[-1])
    return shown


def fail_back(site: UntidySite) -> None:
    """Run the failback. Look at the console of each guest for which its plan asks that."""
    shown = " ".join(run(site, FAILBACK).split())
    flags = []
    for vmid in dict.fromkeys(re.findall(r"`--works (\d+)`", shown)):
        guest = site.world.guests[int(vmid)]
        if site.witness.working(name_of(guest)) or not guest.is_running:
            flags.append(f"--works {vmid}")
    if flags:
        run(site, f"{FAILBACK} {' '.join(flags)}")


def proposed_flags(shown: str, wanted: Collection[str]) -> str:
    """Return the first flag that the plan names for each wanted guest, by its name or VMID."""
    flags: dict[str, str] = {}
    for flag, name in _FLAG.findall(" ".join(shown.split())):
        if name in wanted:
            flags.setdefault(name, flag)
    return " ".join(flags.values())


def restore_in_pve(site: UntidySite, name: str) -> None:
    """Restore an unmanaged guest with a new VMID, if the block has moved it without its disks."""
    guests = [guest for guest in site.world.guests.values() if name_of(guest) == name]
    old = guests[0]
    backup = archives.newest(site.world, old.vmid)
    if len(guests) > 1 or old.node == VICTIM or old.is_running or backup is None:
        return
    if old.config.get("onboot") == "1":
        return
    vmid = old.vmid + _OWN_VMIDS
    script = f"qmrestore {backup.volid} {vmid}"
    if old.kind is Kind.LXC:
        storage = old.config["rootfs"].partition(":")[0]
        script = f"pct restore {vmid} {backup.volid} --storage {storage}"
    site.note(f"{old.node}# {script}")
    site.as_root(script, old.node, wait_s=30)
    if vmid not in site.world.guests:
        return
    if site.world.guests[vmid].config.get("ide2", "").startswith("local:iso/"):
        site.as_root(f"qm set {vmid} --ide2 none,media=cdrom", old.node, wait_s=1)
    site.as_root(f"{'pct' if old.kind is Kind.LXC else 'qm'} start {vmid}", old.node, wait_s=1)


def protect_own_restores(site: UntidySite) -> None:
    """Run the commands that the status has for the guests that the person has restored."""
    for vmid in [vmid for vmid in site.world.guests if _OWN_VMIDS < vmid < 2 * _OWN_VMIDS]:
        site.wait(70)  # Until its next cycles, the status lacks the last start or command.
        named = re.compile(rf"\b{vmid}\b")
        for problem in site.status()["problems"]:
            if any(map(named.search, _QUOTED.findall(problem["remedy"]))):
                follow(site, problem["remedy"])


def give_up_reserve(site: UntidySite) -> None:
    """Let a large disk use the space that qlop keeps free."""
    cluster = site.manifest("cluster")
    if "storageReserve" not in cluster.read_text():
        site.steps.append(LOWER_RESERVE)
        site.note(LOWER_RESERVE)
        before, _, after = cluster.read_text().partition("  policy:\n")
        cluster.write_text(f"{before}  policy:\n    storageReserve: 0%\n{after}")
        site.stop_daemon()  # Its watch of the files needs real time.
        site.start_daemon()
        site.wait(90)


def move_stopped(site: UntidySite, name: str) -> None:
    """Shut a guest down, migrate it home in PVE, and start it."""
    guest = site.witness.working(name)
    program = "pct" if guest.kind is Kind.LXC else "qm"
    for verb in ("shutdown {}", f"migrate {{}} {VICTIM}", "start {}"):
        site.paste(f"{program} {verb.format(guest.vmid)}", f"Run on {guest.node}")
    site.wait(60)


def follow(site: UntidySite, remedy: str) -> None:
    """Run each backup and each command for root in a text once."""
    text = " ".join(remedy.split())
    for script in dict.fromkeys(_QUOTED.findall(text)):
        introduction = text.partition(script)[0].rpartition(". ")[2]
        if "a minute later" in introduction:
            site.wait(60)
        if script.startswith("qlop "):
            site.command(script)
        else:
            site.paste(script, introduction)
            site.wait(10)
