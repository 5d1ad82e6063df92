"""One service with backups, and all that people and accidents do to its guests.

The site keeps its own record of which guest is in use, and of what each backup is worth.
"""

import re
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cache
from typing import override

from qlop.cli.printing.terminal import CommandError
from qlop.cycle.command_rules import renaming
from qlop.manifest.load import load
from qlop.model.action.action_id import approval_key
from qlop.model.desired.state import Desired
from qlop.model.ids import GuestName, OrderId, ServiceName
from qlop.model.orders.orders import Approve, Restore, Revoke, UndoRestore, approval_id
from qlop.model.verdict import Held, Hold
from qlop.ports import Method, PveCall
from qlop.recovery import restore_orders
from qlop.rules.builder.plan_builder import PlanBuilder
from tests.laws.support.operated_site import COMMAND, FIRST, OperatedSite
from tests.manifest import trees
from tests.scenarios import orders
from tests.simulated.api import InProcessApi
from tests.virtual_time import VirtualClock

_LINE = re.compile(r" line=\S*?(\d+):(\d+)(?:@\w+)? ")


@dataclass(frozen=True, slots=True, kw_only=True)
class Manifest:
    """The parts of the manifest that differ between sites, or that people edit."""

    name: str = "web"
    is_vm: bool = True
    has_vmid: bool = False
    has_data_disk: bool = False
    is_new_source: bool = False
    keep: int = 3


@cache
def _desired(manifest: Manifest) -> Desired:
    template = "debian-13-cloud" if manifest.is_new_source else "debian-12-cloud"
    data = ", {slot: scsi1, storage: nas, size: 1GiB, persistent: true}" * manifest.has_data_disk
    vm = f"""
        type: vm
        source: {{clone: {{template: {template}, storage: nas}}}}
        disks: [{{slot: scsi0, size: 3GiB}}{data}]"""
    container = f"""
        type: container
        source: {{archive: "local:vztmpl/debian-12-standard_12.7-1_amd64.tar.zst"}}
        container: {{unprivileged: true, arch: {"i386" if manifest.is_new_source else "amd64"}}}
        rootfs: {{storage: local-lvm, size: 1GiB}}"""
    spec = f"""{vm if manifest.is_vm else container}
        memory: 1GiB
        onBoot: true
        networks: [{{bridge: vmbr0{"" if manifest.is_vm else ", address: 10.0.20.11/24"}}}]
        {f"vmid: {FIRST}" * manifest.has_vmid}
        backup: {{schedule: hourly, storage: nas, keep: {{last: {manifest.keep}}}}}
    """
    cluster = trees.cluster(f"vmidRange: {FIRST}-10999\n")
    found = load(trees.tree(cluster, trees.service(spec, manifest.name)))
    assert found.desired is not None, found.findings
    return found.desired


@dataclass(slots=True)
class _Backup:
    volume: str
    vmid: int
    ctime: int
    was_in_use: bool
    was_watched: bool
    """Whether qlop ran. Without it, a guest that it has just stopped is still in its job."""
    keep: int
    """So many newer backups have to exist before this one may go."""


class Site(OperatedSite):
    """A cluster with qlop. ``step`` does one thing, lets qlop work, and checks the laws."""

    def __init__(self, manifest: Manifest, *, has_jobs: bool) -> None:
        self.manifest = manifest
        super().__init__(_desired(manifest), has_jobs=has_jobs)
        self._in_use, self._generation = FIRST, 0
        self._decisions: set[str] = set()
        """What people have decided that may put another guest into use, once each."""
        self._keep = manifest.keep
        """The shortest retention that may be in force for new backups."""
        self._backups: dict[str, _Backup] = {}
        self._is_settled = False

    @property
    @override
    def name(self) -> str:
        return self.manifest.name

    async def step(self, event: str, kill_after: int | None = None) -> None:
        """Do ``event``. Then qlop works to the end, or until it has written so many records."""
        self.log.append(f"{event}, killed after {kill_after}" if kill_after else event)
        await EVENTS[event](self)
        self._note_backups()
        self._is_settled = kill_after is None
        if kill_after is None:
            await self._settle()
        else:
            await self._sim.run(kill_after=len(self._sim.records) + kill_after)
        self._check()

    async def end(self) -> None:
        """Check that the commands of the holds lead to a running guest."""
        if not self._is_settled:
            await self._settle()
        for _ in range(8):
            if not await self._follow():
                break
        held = self._hold(self._status())
        assert held is None or self._has_no_command(held), f"still held: {held}"
        await self._check_choice()
        self._check()

    async def _settle(self) -> None:
        await self._wait(11)  # PVE's list of guests is ten seconds late.
        for _ in range(5):
            assert await self._sim.run(), self._sim.problems()
            seen = self._status()
            assert seen.plan is not None
            assert seen.inputs is not None
            held = self._hold(seen)
            waits = held is not None and held.reason is Hold.BACKOFF
            if not (seen.plan.actions or seen.inputs.history.all_in_flight or waits):
                break
            await self._sim.run(min_s=60)
        self._note_backups()
        seen, guest = self._status(), self._world.guests.get(self._in_use)
        assert not [one for one in seen.status.findings if one.code.startswith("audit")]
        if seen.plan is not None and not seen.plan.awaiting_approval and self._hold(seen) is None:
            self._keep = self.manifest.keep
            for one in self._backups.values():
                one.keep = max(one.keep, self._keep) if one.vmid == self._in_use else one.keep
        if guest is not None and f" service={self.manifest.name} " in self._notes(guest):
            is_whole = " carries=" not in self._notes(guest) or "scsi1" in guest.config
            assert guest.is_running or not is_whole, f"{guest.vmid} is in use, but stays down"
            starts = guest.config.get("onboot") == "1" or " carries=" in self._notes(guest)
            assert starts, f"{guest.vmid} is in use, but does not start with its node"

    def _check(self) -> None:
        running = {guest.vmid for guest in self._guests() if guest.is_running and not guest.lock}
        assert running <= {self._in_use}, f"{running} run, {self._in_use} is in use"
        assert (self._sim.invariants.broken, self._sim.errors) == ([], [])
        self._note_backups()

    @override
    def _note_call(self, call: PveCall) -> None:
        self._note_backups()
        found = _LINE.search(str(call.params.get("description", "")))
        if found is not None and int(found[1]) > self._generation:
            assert self._decisions, f"{found[2]} comes into use, which nobody has decided"
            self._decisions.discard(min(self._decisions))
            self._generation, self._in_use = int(found[1]), int(found[2])
            self.reached["turn"] += 1
        elif found is None and not self._generation and call.route.endswith(("/lxc", "/clone")):
            self._in_use = int(call.params.get("newid") or call.params["vmid"])

    @override
    def _note_backups(self) -> None:
        """Add new backups, and check that the approved retention allows the loss of others."""
        volumes = {
            one.volid: one for one in self._world.volumes.values() if one.content == "backup"
        }
        for name, one in volumes.items():
            if name not in self._backups and one.vmid is not None:
                self._backups[name] = _Backup(
                    name,
                    one.vmid,
                    one.ctime,
                    one.vmid == self._in_use,
                    self._is_settled,
                    self._keep,
                )
        for lost in [one for one in self._backups.values() if one.volume not in volumes]:
            newer = [
                one
                for one in self._backups.values()
                if one.vmid == lost.vmid and one.ctime > lost.ctime
                if one.was_in_use or one.vmid == self._in_use or not one.was_watched
            ]
            is_due = len(newer) >= lost.keep or not lost.was_in_use
            assert is_due, f"{lost.volume} is gone, but {lost.keep} backups are to be kept"
            self.reached["pruned"] += 1
        self._backups = {name: one for name, one in self._backups.items() if name in volumes}

    async def _check_choice(self) -> str:
        """Check which backup `qlop restore` takes, and return it. Empty if it takes none."""
        seen = await self._look(with_backups=True)
        want = restore_orders.wanted_guest(seen, GuestName(self.manifest.name))
        good = [one for one in self._backups.values() if one.was_in_use]
        own = [one for one in good if one.vmid == self._in_use]
        try:
            chosen = restore_orders.choose(seen, want).backup.volume
        except CommandError:
            assert not own or self._hold(seen) is not None, "no backup is offered"
            return ""
        assert self._backups[chosen].was_in_use, f"{chosen} is of a guest that was not in use"
        assert not own or chosen == max(own, key=lambda one: one.ctime).volume
        self.reached["choice"] += 1
        return chosen

    def _has_no_command(self, held: Held) -> bool:
        """Return whether a hold asks for an edit of the manifest.

        A replacement needs another ``vmid``, and a claimed or restored guest is never replaced.
        """
        if held.reason is Hold.UNSUPPORTED_CHANGE:
            guest = self._world.guests[self._in_use]
            is_unknown = " line=" not in self._notes(guest) and guest.vmid in self._claimed
            return " build=" not in self._notes(guest) if "arch is" in held.message else is_unknown
        needs_vmid = {Hold.REPLACEMENT, Hold.NOT_OURS, Hold.NO_FREE_VMID, Hold.ADOPTION}
        return self.manifest.has_vmid and held.reason in needs_vmid

    async def _follow(self, choice: int = 0) -> bool:
        """Run a command that the hold recommends, and check that the hold ends."""
        held = self._hold(self._status())
        found = COMMAND.findall(held.remedy) if held is not None else []
        found = [one.split() for one in found if one != f"not-ours {self._in_use}"]
        found = [one for one in found if one[0] != "forget"]  # Here no deletion is on purpose.
        if held is not None and held.remedy.startswith("Undo the change in the manifest."):
            self._edit(is_new_source=not self.manifest.is_new_source)
            await self._settle()
            return True
        if held is None or not found:
            return False
        await self._wait(1)
        verb, *words = found[choice % len(found)]
        self.log.append(f"  qlop {verb} {' '.join(words)}")
        self.reached[verb] += 1
        await self._command(verb, words)
        await self._settle()
        assert self._hold(self._status()) != held, f"`qlop {verb}` does not end: {held}"
        return True

    async def _command(self, verb: str, words: list[str]) -> None:
        seen = await self._look(with_backups=verb == "restore")
        if verb == "approve":
            assert seen.plan is not None
            keys = [approval_key(one.action) for one in seen.plan.awaiting_approval]
            (key,) = {key for key in keys if approval_id(key) == words[0]}
            if "/replace/" in key:
                self._decisions.add("replace")
            else:
                for one in () if "/shutdown/" in key else self._backups.values():
                    one.keep = min(one.keep, self.manifest.keep)
            self._order(Approve(**self._head(), action=key))
            return
        if verb == "revoke":
            self._order(Revoke(**self._head(), order=OrderId(words[0])))
            return
        if verb in {"recreate", "claim", "confirm-missing"}:
            self._decisions.add(f"{verb} {len(self.log)}")
        if verb == "claim":
            words[1] = words[1].replace("VMID", str(self._in_use))
            self._claimed.add(int(words[1]))
            self._in_use = self._in_use if self._generation else int(words[1])
        if verb in {"rename", "adopt"}:
            self._claimed |= {guest.vmid for guest in self._guests()}
        if verb == "restore":
            await self._check_choice()
        for what in words if verb == "not-ours" else ["=".join(words) or "all"]:
            self._order(*orders.parse_orders(f"{verb} {what} 3h", seen, VirtualClock().now()))

    def _edit(self, **changes: object) -> None:
        self.manifest = replace(self.manifest, **changes)  # type: ignore[arg-type]
        self._sim.desired = _desired(self.manifest)

    async def nothing(self) -> None:
        await self._wait(1)

    async def backup(self) -> None:
        """A person backs up all guests, also those that are not in use."""
        api = InProcessApi(self._sim.cluster, VirtualClock())
        for guest in self._guests():
            params = {"vmid": str(guest.vmid), "storage": "nas", "remove": "0"}
            route = f"/nodes/{guest.node}/vzdump"
            await api.call(PveCall(method=Method.POST, route=route, params=params))
        await self._wait(300)

    async def night(self) -> None:
        """The next scheduled backup is due. Nights last an hour, which is quicker to simulate."""
        await self._wait(3600 + 60)  # In the first minute, each interruption waits for the job.

    async def swap(self) -> None:
        volume, seen = await self._check_choice(), await self._look()
        if volume and not restore_orders.is_missing(seen, GuestName(self.manifest.name)):
            want = restore_orders.wanted_guest(seen, GuestName(self.manifest.name))
            self._order(restore_orders.replace_by_backup(self._head(), seen, want, volume, ""))
            self._decisions.add("order")
            self.reached["swap"] += 1

    async def undo(self) -> None:
        seen = await self._look()
        with suppress(CommandError):
            want = restore_orders.wanted_guest(seen, GuestName(self.manifest.name))
            self._order(restore_orders.undo_restore(self._head(), seen, want))
            self._decisions.add("order")
            self.reached["undo"] += 1

    async def revoke(self) -> None:
        for order in (await self._look()).status.orders:
            if isinstance(order, Restore | UndoRestore):
                self._order(Revoke(**self._head(), order=order.id))
                self._decisions.discard("order")
                self.reached["revoke"] += 1

    async def replace_source(self) -> None:
        self._edit(is_new_source=not self.manifest.is_new_source)
        held = self._hold(await self._look())
        if held is not None and held.reason is Hold.APPROVAL and "replace" in held.message:
            await self._command("approve", COMMAND.findall(held.remedy)[0].split()[1:])

    async def rename_service(self) -> None:
        before = self.manifest.name
        after = f"{before}x"
        self._edit(name=after)
        seen = await self._look()
        assert seen.inputs is not None
        builder, old, new = PlanBuilder(seen.inputs), ServiceName(before), ServiceName(after)
        if renaming.why_not_renamed(builder, old, new, renaming.guests_of(builder, old)):
            self._edit(name=before)
        else:
            await self._command("rename", [before, after])
            self.reached["rename"] += 1

    async def change_keep(self) -> None:
        self._edit(keep={3: 1, 1: 2, 2: 3}[self.manifest.keep])
        self._keep = min(self._keep, self.manifest.keep)

    async def delete(self) -> None:
        await self._do(f"guest {self._in_use} delete by anna@pve")

    async def delete_other(self) -> None:
        await self._settle()
        for guest in [one for one in self._guests() if one.vmid != self._in_use][-1:]:
            await self._do(f"guest {guest.vmid} delete purge by anna@pve")

    async def wipe_notes(self) -> None:
        await self._do(f"guest {self._in_use} notes hello")

    async def crash(self) -> None:
        await self._do(f"guest {self._in_use} crash")

    async def lose_journal(self) -> None:
        self._sim.records.clear()
        self._sim.invariants.forget()
        lines = [found for one in self._guests() if (found := _LINE.search(self._notes(one)))]
        named = [int(found[2]) for found in lines]
        traces = {*named, *self._world.guests, *(one.vmid for one in self._backups.values())}
        if self._in_use not in traces:
            # Nothing is left of the guest in use. Marks and backups show an earlier end of the line.
            used = [one for one in self._backups.values() if one.was_in_use]
            last = [max(used, key=lambda one: one.ctime).vmid] if used else []
            self._in_use = max([FIRST, *named, *last])

    async def reboot(self) -> None:
        await self._wait(60)
        for node in {guest.node for guest in self._guests()}:
            await self._do(f"node {node} down")
            await self._do(f"node {node} up", 120)
        self._check()

    async def follow_first(self) -> None:
        await self._settle()
        await self._follow()

    async def follow_last(self) -> None:
        await self._settle()
        await self._follow(-1)


EVENTS: dict[str, Callable[[Site], Awaitable[None]]] = {
    "nothing": Site.nothing,
    "backup": Site.backup,
    "night": Site.night,
    "swap": Site.swap,
    "undo": Site.undo,
    "revoke": Site.revoke,
    "replace": Site.replace_source,
    "rename": Site.rename_service,
    "keep": Site.change_keep,
    "delete": Site.delete,
    "delete-other": Site.delete_other,
    "wipe-notes": Site.wipe_notes,
    "crash": Site.crash,
    "lose-journal": Site.lose_journal,
    "reboot": Site.reboot,
    "first-remedy": Site.follow_first,
    "last-remedy": Site.follow_last,
}
