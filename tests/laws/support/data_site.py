"""One service with data, and all that people and accidents do to its disks and backups.

People agree only to what qlop has told them: a disk may come back empty if the text of a command
or hold has named it.
"""

import re
import shlex
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import replace
from typing import override

from pvesim.backup import archives
from pvesim.cluster import Cluster
from pvesim.core.state import Guest, Saved, Volume
from pvesim.storage import volumes
from qlop.cycle.controller.cycle import CycleResult
from qlop.model.action.action_id import approval_key
from qlop.model.history.folds.fold import fold
from qlop.model.messages.command_error import CommandError
from qlop.model.orders.orders import Approve, Recreate, Revoke, approval_id
from qlop.model.plan.site_restore import Way
from qlop.model.times.local_time import parse_typed
from qlop.model.verdict import Held, Hold, held_in
from qlop.ports import PveCall
from qlop.recovery import restore_orders
from qlop.recovery.site_restore import refusals, site_orders
from qlop.recovery.site_restore.site_plan import SitePlan, Wishes
from tests.adapters.journal.memory_order_book import MemoryOrderBook
from tests.laws.support.data_manifest import WEB, Manifest, desired_of
from tests.laws.support.data_record import FOREIGN, DataRecord, name_in, volume_of, with_name
from tests.laws.support.operated_site import COMMAND, OperatedSite
from tests.scenarios import orders
from tests.virtual_time import VirtualClock


class DataSite(OperatedSite):
    """A cluster with qlop. ``step`` does one thing, lets qlop work, and checks the laws."""

    def __init__(self, manifest: Manifest, *, has_jobs: bool) -> None:
        super().__init__(desired_of(manifest), has_jobs=has_jobs, is_quick=True)
        self.manifest, self._has_jobs = manifest, has_jobs
        self.data = DataRecord(manifest.slots, self.reached)
        self._user: Guest | None = None
        """The guest with which users worked last. It may be deleted."""
        self._in_job: Guest | None = None
        self._turn = 0
        self._is_settled = False
        self._may_leave_backups = False

    @property
    @override
    def name(self) -> str:
        return WEB

    async def step(self, event: str, kill_after: int | None = None) -> None:
        """Do ``event``. Then qlop works to the end, or until it has written so many records."""
        self.log.append(f"{event}, killed after {kill_after}" if kill_after else event)
        await EVENTS[event](self)
        self._is_settled = False
        if kill_after is None:
            await self._settle()
        else:
            await self._sim.run(kill_after=len(self._sim.records) + kill_after)
            self._check()

    async def end(self) -> None:
        """Check that the printed remedies lead to a running guest with all its disks."""
        await self._settle()
        for _ in range(8):
            if not await self._follow():
                break
        held, guest = self._hold(self._status()), self.guest()
        if guest is None or not guest.is_running or self.manifest.slots[0] not in guest.config:
            assert held is not None, "the service is down, and nothing is held"
            assert self._needs_more(held), f"no remedy helps: {held}"
        else:
            await self.step("night")

    def guest(self) -> Guest | None:
        """Return the guest with which users worked last, if it still exists."""
        found = self._world.guests.get(self._user.vmid) if self._user is not None else None
        return found if found is self._user else None

    def _needs_more(self, held: Held) -> bool:
        """Return whether a hold rightly asks for more than a command of qlop."""
        if held.reason is Hold.BACKOFF:  # Only a damaged backup fails, and no other one is left.
            own = [one for one in self.data.backups.values() if one.turn == self._turn]
            return "restore the guest failed" in held.message and all(
                one.volume.damaged for one in own
            )
        needs_vmid = {Hold.REPLACEMENT, Hold.NOT_OURS, Hold.NO_FREE_VMID, Hold.ADOPTION}
        return self.manifest.has_vmid and held.reason in needs_vmid

    def _own(self) -> list[Guest]:
        """Return the guests of the service, without templates and their tests."""
        guests = self._guests()
        return [
            one for one in guests if WEB in (one.config.get("name"), one.config.get("hostname"))
        ]

    def _is_managed(self) -> bool:
        guest = self.guest()
        return guest is not None and " service=web " in self._notes(guest)

    async def _settle(self) -> None:
        if self._is_settled:
            return
        await self._wait(11)  # PVE's list of guests is ten seconds late.
        for _ in range(5):
            assert await self._sim.run(until=self._is_stuck), self._sim.problems()
            seen = self._status()
            assert seen.plan is not None
            assert seen.inputs is not None
            if not (seen.plan.actions or seen.inputs.history.all_in_flight or self._builds(seen)):
                break
            await self._sim.run(min_s=60, until=self._is_stuck)
        self._check()
        self._is_settled = True
        refused = [one.message for one in seen.status.findings if one.code.startswith("audit")]
        assert not refused, refused
        guest = self.guest()
        if self._has_jobs and guest is not None and guest.is_running and self._is_managed():
            assert self._is_in_job(guest), f"{guest.vmid} is not backed up"
            self._in_job = guest

    def _builds(self, seen: CycleResult) -> bool:
        holds = (self._hold(seen), *(held_in(one.verdict) for one in seen.status.objects))
        return any(held and held.reason in {Hold.DEPENDENCY, Hold.BACKOFF} for held in holds)

    def _is_stuck(self, seen: CycleResult) -> bool:
        """Return whether a law is broken, or qlop only repeats a restore that can't succeed."""
        if self._sim.errors:
            return True
        held = self._hold(seen)
        damaged = any(one.volume.damaged for one in self.data.backups.values())
        is_idle = seen.plan is not None and not seen.plan.actions
        return damaged and is_idle and held is not None and held.reason is Hold.BACKOFF

    def _is_in_job(self, guest: Guest) -> bool:
        return any(
            job.get("enabled") != "0" and str(guest.vmid) in job.get("vmid", "").split(",")
            for job in self._world.jobs.values()
        )

    def _check(self) -> None:
        assert not (wrong := [*self._sim.invariants.broken, *self._sim.errors]), wrong
        self._work()

    def _work(self) -> None:
        self._note_backups()
        running = [one for one in self._own() if one.is_running and not one.lock]
        assert len(running) <= 1, f"{[one.vmid for one in running]} run"
        for guest in running:
            self._turn += guest is not self._user
            self._user = guest
            self.data.work(self._world, guest)

    @override
    def _note_call(self, call: PveCall) -> None:
        self._work()
        guest = next(
            (one for one in self._own() if str(one.vmid) == str(call.at.get("vmid"))), None
        )
        if guest is None:
            return
        slot = self.manifest.slots[0]
        if call.route.endswith("/status/start"):
            self.data.check_start(self._world, guest)
            assert slot in guest.config, f"{guest.vmid} starts without {slot}"
        elif "backup=0" in str(call.params.get(slot)) and guest is self._user:
            is_saved = slot in archives.contents(self._world, guest)
            assert self._may_leave_backups or not is_saved, f"{slot} leaves the backups unasked"
        elif call.route.endswith("/config") and " line=" in str(call.params.get("description")):
            self._turn += f" vmid={guest.vmid} " in self._notes(guest) and not guest.is_running

    def _all_backups(self) -> dict[str, Volume]:
        return {one.volid: one for one in self._world.volumes.values() if one.content == "backup"}

    @override
    def _note_backups(self) -> None:
        present, guest = self._all_backups(), self.guest()
        for name, one in present.items():
            names = {name_in(disk.software) for disk in one.saved.values()}
            if name not in self.data.backups and FOREIGN not in names:
                is_known = guest is not None and guest.vmid == one.vmid and guest.is_running
                is_known &= self._is_managed() and "yields" not in one.config
                self.data.add(one, self._turn if is_known else None)
        is_watched = self._is_settled and (self._is_managed() or self.guest() is None)
        self.data.check_deleted(present, is_watched=is_watched or not self._has_jobs)

    def _check_choice(self, chosen: str) -> None:
        """Check that no better backup exists. ``chosen`` is empty if qlop has found none."""
        assert not chosen or chosen in self.data.backups, f"{chosen} is of somebody else"
        since = self.data.backups[chosen].volume.ctime if chosen else 0
        better = [
            name
            for name, one in self.data.backups.items()
            if one.turn == self._turn and one.volume.ctime > since and not one.volume.damaged
        ]
        assert not better, f"{chosen or 'nothing'} is offered instead of {better}"
        self.reached["choice"] += 1

    def _accept(self, text: str, pattern: str) -> None:
        """Note the disks that the sentences of ``text`` with this pattern name."""
        self.log.append(f"    {text}")
        for sentence in re.split(r"[.;] ", text):
            if re.search(pattern, sentence):
                self.data.accepted |= {slot for slot in self.manifest.slots if slot in sentence}

    async def _follow(self, choice: int = 0) -> bool:
        """Do one of the things that the hold recommends."""
        held = self._hold(self._status())
        if held is None:
            return False
        self.log.append(f"  {held.message} {held.remedy}")
        lie = {"not-ours", str(self._user.vmid) if self.guest() and self._user else ""}
        found = [one for one in map(shlex.split, COMMAND.findall(held.remedy)) if lie - {*one}]
        found = [one for one in found if one[0] != "forget"]  # Here no deletion is on purpose.
        if remains := re.search(r"(?:qm|pct) destroy (\d+) --purge", held.remedy):
            await self._do(f"guest {remains[1]} delete purge by anna@pve")
            # Otherwise qlop tries again, and the rest of the hold is outdated.
            found = found[:1] if "The restore has failed" in held.remedy else []
        if held.remedy.startswith("Undo the change in the manifest."):
            self._edit(is_new_source=not self.manifest.is_new_source)
        elif left := re.search(
            r"this replacement, destroy it in PVE.*not-ours (\d+)", held.remedy
        ):
            assert self._world.guests[int(left[1])] is not self._user, "it is the guest in use"
            await self._do(f"guest {left[1]} delete by anna@pve")
        elif empty := re.search(r"add an empty (\w+) to guest (\d+)", held.remedy):
            await self._add_empty_disk(empty[1], int(empty[2]))
        elif found:
            await self._wait(1)
            verb, *words = found[choice % len(found)]
            self.log.append(f"  qlop {verb} {' '.join(words)}")
            self.reached[verb] += 1
            await self._command(verb, words, held)
        elif not remains:
            return False
        self._is_settled = False
        await self._settle()
        return True

    async def _add_empty_disk(self, slot: str, vmid: int) -> None:
        left = (one for one in self._world.volumes.values() if one.vmid == vmid)
        disks = {name_in(one.software) for one in left if one.content != "backup"}
        assert self.data.in_use[slot] not in disks, f"qlop has lost track of {slot}"
        self.data.accepted.add(slot)
        disk = "local-lvm:1,mp=/srv,backup=1" if slot == "mp0" else "nas:1"
        await self._sim.edit_by_hand(vmid, **{slot: disk})

    async def _command(self, verb: str, words: list[str], held: Held) -> None:
        if verb == "restore":
            promise = re.search(r"To get (\w+) back", held.remedy)
            await self._restore(words, promise[1] if promise else "")
            return
        seen = await self._look()
        assert seen.plan is not None
        if verb == "approve":
            keys = [approval_key(one.action) for one in seen.plan.awaiting_approval]
            (key,) = {key for key in keys if approval_id(key) == words[0]}
            self._accept(held.message, "comes back empty|does not get the present data|had data")
            self._may_leave_backups |= "new backups will not have" in held.message
            self._order(Approve(**self._head(), action=key))
            return
        if verb == "revoke":
            self._order(Revoke(**self._head(), order=words[0]))
            return
        if verb == "claim":
            words[1] = str(self._own()[-1].vmid) if words[1] == "VMID" else words[1]
            self._claimed.add(int(words[1]))
        if verb == "adopt":
            self._claimed |= {guest.vmid for guest in self._own()}
        if verb == "confirm-missing":
            self._forget_what_left_no_trace()
        for what in words if verb == "not-ours" else ["=".join(words) or "all"]:
            given = orders.parse_orders(f"{verb} {what} 3h", seen, VirtualClock().now())
            self._order(*given)
            if isinstance(given[0], Recreate):
                self._accept_recreation(given[0], held)

    def _accept_recreation(self, order: Recreate, held: Held) -> None:
        """An empty guest has no data at all. An earlier guest has what is not named."""
        is_empty = "To build an empty guest" in held.remedy
        assert order.empty is not None
        assert not is_empty or self.manifest.slots[0] in order.empty
        self.data.accepted |= set(self.manifest.slots if is_empty else order.empty)

    def _forget_what_left_no_trace(self) -> None:
        """Without journal, guest and backup, a person can only confirm that the guest is new."""
        has_mark = any(" service=web " in self._notes(one) for one in self._own())
        if not has_mark and all(one.turn is None for one in self.data.backups.values()):
            self.data.accepted |= set(self.manifest.slots)

    async def _restore(self, words: list[str], promised: str = "") -> None:
        """Run ``qlop restore web`` with these options. It should bring back the disk ``promised``."""
        at = parse_typed(words[words.index("--at") + 1], lambda: None) if "--at" in words else None
        seen = await self._read(lambda seen: restore_orders.backup_question(seen, WEB, at))
        want = restore_orders.wanted_guest(seen, WEB)
        if "--undo" in words:
            self._order(restore_orders.undo_restore(self._head(), seen, want))
            return
        is_missing = restore_orders.is_missing(seen, WEB)
        assert is_missing != ("--swap" in words), "the command refuses"
        try:
            chosen = restore_orders.choose(seen, want, at)
        except CommandError as error:
            if "no owner mark" not in str(error) or "`--ignore-unreadable`" not in error.remedy:
                raise
            chosen = restore_orders.choose(seen, want, at, ignores=restore_orders.Ignored.ALL)
        volume = chosen.backup.volume
        if at is None:
            self._check_choice(volume)
        assert promised in {"", *self.data.backups[volume].data}, f"{volume} lacks {promised}"
        self._accept(" ".join(chosen.warnings), "not in this backup")
        give = restore_orders.restore_missing if is_missing else restore_orders.replace_by_backup
        order = give(self._head(), seen, want, volume, "")
        if not is_missing:
            order, _ = restore_orders.with_disk_choice(
                seen, want, order, moves=False, empties=True
            )
        self._order(order)

    def _edit(self, **changes: object) -> None:
        self.manifest = replace(self.manifest, **changes)  # type: ignore[arg-type]
        self._sim.desired = desired_of(self.manifest)

    async def _on_guest(self, command: str) -> None:
        if (guest := self.guest()) is not None:
            await self._do(f"guest {guest.vmid} {command}")

    async def nothing(self) -> None:
        await self._wait(1)

    async def night(self) -> None:
        """The next scheduled backup is due. Nights last an hour, which is quicker to simulate."""
        guest, was_settled = self.guest(), self._is_settled
        await self._wait(3600 + 60)  # In the first minute, each interruption waits for the job.
        if guest is not None and guest.is_running and was_settled and not self._is_managed():
            self.reached["doubt"] += 1
            is_dropped = self._in_job is guest and not self._is_in_job(guest)
            assert not is_dropped, f"{guest.vmid} is in doubt, and no longer backed up"

    async def swap(self) -> None:
        with suppress(CommandError):
            if self._is_managed():
                await self._restore([WEB, "--swap"])
                self.reached["swap"] += 1

    async def undo(self) -> None:
        with suppress(CommandError):
            await self._restore([WEB, "--undo"])
            self.reached["undo"] += 1

    async def replace_source(self) -> None:
        self._edit(is_new_source=not self.manifest.is_new_source)
        held = self._hold(await self._look())
        if held is not None and held.reason is Hold.APPROVAL and "replace" in held.message:
            await self._command("approve", COMMAND.findall(held.remedy)[0].split()[1:], held)

    async def toggle_backup(self) -> None:
        self._edit(is_saved=not self.manifest.is_saved)
        self._may_leave_backups = False

    async def leave_out_by_hand(self) -> None:
        """Somebody takes the disk out of the backups, and the manifest then says the same."""
        guest, slot = self.guest(), self.manifest.slots[0]
        if guest is not None and slot in guest.config and not guest.lock:
            value = re.sub(",backup=.", "", guest.config[slot])
            await self._on_guest(f"set {slot}={value},backup=0")
            self._edit(is_saved=False)

    async def remove_disk(self) -> None:
        guest, slot = self.guest(), self.manifest.slots[0]
        if guest and not guest.lock and (volume := volume_of(self._world, guest, slot)):
            await self._on_guest(f"unset {slot}")
            volumes.drop(self._world, volume)

    async def damage(self) -> None:
        for one in sorted(self.data.backups.values(), key=lambda one: one.volume.ctime)[-1:]:
            one.volume.damaged = True

    async def delete(self) -> None:
        await self._on_guest("delete by anna@pve")

    async def delete_other(self) -> None:
        await self._settle()
        for guest in [one for one in self._own() if one is not self._user][-1:]:
            await self._do(f"guest {guest.vmid} delete purge by anna@pve")

    async def reuse(self) -> None:
        """Somebody deletes the guest, and gives its VMID to another one."""
        if (guest := self.guest()) is not None:
            await self._on_guest("reuse shop by anna@pve")
            if self.guest() is None:
                self._foreign_backup(guest, "", "")

    async def second_cluster(self) -> None:
        """Another cluster backs up a service with the same name and VMID to the same storage."""
        if (guest := self.guest()) is not None:
            notes = re.sub(r"cluster=\S+", "cluster=other", self._notes(guest))
            self._foreign_backup(guest, notes, "web [qlop/v1 other]")
            await self._wait(5)

    def _foreign_backup(self, like: Guest, description: str, notes: str) -> None:
        config = {
            key: re.sub(r"(hwaddr|uuid)=\w\w", r"\1=aa", value)
            for key, value in like.config.items()
        } | {"description": description}
        other, nas = replace(like, config=config), self._world.storages["nas"]
        made = archives.write(self._world, other, nas, VirtualClock().now(), notes=notes)
        disk = next(iter(made.saved.values()), Saved(used_bytes=1))
        foreign = replace(disk, software=with_name(disk.software, FOREIGN))
        made.saved = dict.fromkeys(self.manifest.slots, foreign)

    async def wipe_notes(self) -> None:
        await self._settle()
        await self._on_guest("notes hello")

    async def crash(self) -> None:
        await self._on_guest("crash")

    async def lose_journal(self) -> None:
        self._sim.records.clear()
        self._sim.invariants.forget()
        for one in self.data.backups.values():
            one.may_go |= not self._is_settled
        guest, slot = self.guest(), self.manifest.slots[0]
        saved = {one.data.get(slot) for one in self.data.backups.values()}
        if guest and slot not in guest.config and self.data.in_use.get(slot) not in saved:
            self.data.accepted.add(slot)  # Only the journal knew of this data.

    async def lose_site(self) -> None:
        """Only the backups are left. A person runs ``qlop restore --all`` on a new cluster."""
        await self.lose_journal()
        await self._wait(60)
        saved, now = self._all_backups().values(), VirtualClock().now().timestamp()
        self._sim.cluster, self._sim.book = (
            Cluster(self._sim.spec, seed=2, now=now),
            MemoryOrderBook(),
        )
        self._watch()
        for one in saved:
            volumes.add(self._world, one)
        await self.restore_site()

    async def restore_site(self) -> None:
        """Run ``qlop restore --all``, and again with the options that its plan recommends."""
        wishes = Wishes()
        for _ in range(2):
            seen = await self._read(
                lambda seen, wishes=wishes: SitePlan(seen.inputs, seen.plan, wishes).questions
            )
            plan = SitePlan(seen.inputs, seen.plan, wishes)
            try:
                refusals.check(plan)
            except CommandError:
                return
            (row,) = plan.guests
            self.log.append(f"  {row.way.value} {row.backup} {row.note}")
            if row.way in {Way.RESTORE, Way.LOST} and not wishes.empty:
                self._check_choice(row.backup)
            if "`--empty web`" not in row.note:
                break
            wishes = Wishes(empty=frozenset({WEB}))
        self._accept(row.note, "not in the backup")
        self.data.accepted |= set(self.manifest.slots if wishes.empty else ())
        if row.way is Way.EMPTY and not wishes.empty:
            self._forget_what_left_no_trace()
        self.reached[f"site {row.way.value}"] += 1
        await self._sim.run(until=lambda _: site_orders.is_recorded(plan, fold(self._sim.records)))
        self._order(*site_orders.orders(plan, self._head, fold(self._sim.records)))

    async def follow_first(self) -> None:
        await self._settle()
        await self._follow()

    async def follow_last(self) -> None:
        await self._settle()
        await self._follow(-1)


EVENTS: dict[str, Callable[[DataSite], Awaitable[None]]] = {
    "nothing": DataSite.nothing,
    "night": DataSite.night,
    "swap": DataSite.swap,
    "undo": DataSite.undo,
    "replace": DataSite.replace_source,
    "toggle-backup": DataSite.toggle_backup,
    "leave-out": DataSite.leave_out_by_hand,
    "remove-disk": DataSite.remove_disk,
    "damage": DataSite.damage,
    "delete": DataSite.delete,
    "delete-other": DataSite.delete_other,
    "reuse": DataSite.reuse,
    "second-cluster": DataSite.second_cluster,
    "wipe-notes": DataSite.wipe_notes,
    "crash": DataSite.crash,
    "lose-journal": DataSite.lose_journal,
    "lose-site": DataSite.lose_site,
    "restore-all": DataSite.restore_site,
    "first-remedy": DataSite.follow_first,
    "last-remedy": DataSite.follow_last,
}
