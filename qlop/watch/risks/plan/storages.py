"""Say what each storage is known to have of a guest, and what is unread."""

from collections.abc import Iterable
from datetime import datetime

from qlop.features.backups.plan import holdings
from qlop.model.archives.archives import OF_THE_SYSTEM, disabled_text, refused_in, unread_text
from qlop.model.evidence import Facts, Word, first_doubt
from qlop.model.features.backups import BackupState, BackupStatus, Holdings, missing_keys_text
from qlop.model.features.risks import HiddenBackups
from qlop.model.guest.guest import Power
from qlop.model.ids import GuestName, NodeName, StorageId
from qlop.model.observed.node import ObservedStorage
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import PlanInput
from qlop.model.reading import Known, Unknown
from qlop.rules.data.judged_backup import OTHER_MAC, by_hardware
from qlop.rules.data.storage_homes import homes_of, lost_with
from qlop.rules.ownership.catalogue import NOT_READ
from qlop.watch.risks.plan.memory import Memory

_DOUBTS = {NOT_READ: "has not been opened yet", OTHER_MAC: "has another MAC address"}


class Storages:
    """The storages for backups at one time."""

    def __init__(self, inputs: PlanInput, facts: Facts, memory: Memory) -> None:
        self._inputs, self._memory = holdings.for_status(inputs), memory
        self._observed = observed = inputs.observed
        self._hidden = observed.hidden_backups or HiddenBackups()
        stores = [one for one in observed.storages.values() if "backup" in one.content]
        self._on_node: dict[NodeName, list[ObservedStorage]] = {}
        for one in stores:
            if one.active and (observed.is_online(one.node) or len(observed.nodes) == 1):
                self._on_node.setdefault(one.node, []).append(one)
        self._active = {one.storage for own in self._on_node.values() for one in own}
        self.names = self._active | {one.storage for one in stores if one.shared}
        """The storages that should answer."""
        rights, reused = observed.own_rights, observed.reused_vmids
        self.are_visible = rights is not None and not rights.lacks("Datastore.Audit", "/storage")
        self.outdated = first_doubt(facts.evidence(Word.GOOD), inputs.now) or (
            reused.reason if isinstance(reused, Unknown) else ""
        )
        self.unopened: set[StorageId] = set()
        self.is_reading = observed.listed_backups is None or observed.storage_servers.is_reading
        self.homes = homes_of(inputs)
        made_from = (observed.guests, observed.listed_backups, observed.opened_backups, reused)
        hour = inputs.cluster_now.hour  # A date stops being in the future.
        if memory.holdings_from != (*made_from, hour):
            memory.holdings, memory.holdings_from = {}, (*made_from, hour)

    def of_unmanaged(self, guest: ObservedGuest) -> Holdings:
        """Return the backups of a guest that no manifest has."""
        if guest.vmid not in self._memory.holdings:
            possible = holdings.possible(self._observed, by_hardware(self._inputs, guest))
            self._memory.holdings[guest.vmid] = holdings.summed_up(self._observed, possible)
        return self._memory.holdings[guest.vmid]

    def newest(self, guest: ObservedGuest, kept: Holdings) -> dict[StorageId, datetime]:
        """Return the time of the newest backup on each storage that answers."""
        found = {one.storage: one.taken_at for one in kept.newest if one.storage in self._active}
        deleted_at = self._observed.deleted_at(guest.vmid)
        for name, times in self._hidden.newest.items():
            at = times.get(guest.vmid)
            if at is None or name not in self._active or not self.is_hidden(guest, name):
                continue
            if not self._inputs.is_future(at) and (deleted_at is None or at > deleted_at):
                found[name] = at
                self.unopened.add(name)
        return found

    def summary(
        self, guest: ObservedGuest, kept: Holdings, doubt: str, jobs: tuple[str, ...] | None
    ) -> BackupStatus:
        """Return the backups of an unmanaged guest, as those of a manifest without ``backup``."""
        times = {} if self.outdated else self.newest(guest, kept)
        storage = max(times, key=lambda name: times[name], default=None)
        sizes = {backup.storage: backup.size_bytes for backup in kept.newest}
        return BackupStatus(
            guest=GuestName(f"{guest.name or 'unnamed'} ({guest.vmid})"),
            state=BackupState.UNDECLARED,
            message="; ".join(filter(None, (doubt, missing_keys_text(kept.missing_keys)))),
            newest_at=times[storage] if storage else None,
            storage=storage,
            size_bytes=sizes.get(storage, 0) if storage else 0,
            left_out=tuple(holdings.left_out(guest, kept)),
            is_running=guest.power is Power.RUNNING,
            missing_keys=kept.missing_keys,
            jobs=jobs,
            holdings=kept,
        )

    def is_hidden(self, guest: ObservedGuest, storage: StorageId) -> bool:
        """Return whether PVE hides the backups of a guest from the token."""
        rights = self._observed.own_rights
        return rights is None or not rights.sees_backups(guest.vmid, storage)

    def has_only_logs(self, guest: ObservedGuest) -> bool:
        """Return whether backups of a guest are known only from the logs of tasks."""
        return any(self.is_hidden(guest, name) for name in self._hidden.from_task_logs)

    def has_dropped_log(self, guest: ObservedGuest, storage: StorageId, run: datetime) -> bool:
        """Return whether only a log could show the backup of a run, and PVE no longer has it."""
        is_logged = storage in self._hidden.from_task_logs and self.is_hidden(guest, storage)
        return is_logged and run < self._hidden.oldest_tasks.get(guest.node, run)

    def doubt(
        self, guest: ObservedGuest, kept: Holdings, names: set[StorageId | None], since: datetime
    ) -> str:
        """Return why these storages may have a backup after ``since`` that qlop does not know."""
        if self._observed.listed_backups is None:
            return "the storages have not answered yet"
        if self.outdated or not self.are_visible:
            return self.outdated or "the API token may not see all storages"
        if None in names:
            return "the job writes to a place that qlop can't list"
        if disabled := sorted(name for name in self._observed.disabled if name in names):
            return disabled_text(disabled[0])
        doubts = (self._doubt(guest, kept, name, since) for name in sorted(filter(None, names)))
        return next(filter(None, doubts), "")

    def _doubt(
        self, guest: ObservedGuest, kept: Holdings, name: StorageId, since: datetime
    ) -> str:
        lists, hidden = self._observed.listed_backups, self._hidden
        listed = lists.of(guest.vmid, guest.kind, name) if lists and name in self._active else None
        if not isinstance(listed, Known):
            return unread_text([name], refused_in(lists))
        for backup, why in kept.unproven:
            if backup.storage == name and backup.taken_at >= since:
                self.is_reading |= why == NOT_READ
                how = _DOUBTS.get(why, "can't be opened")
                return f"the newest one on {name} {how}"
        if not self.is_hidden(guest, name):
            return ""
        if name in hidden.doubts or name not in hidden.newest:
            return hidden.doubts.get(name, f"storage {name} has not been read yet")
        if name not in hidden.from_task_logs:
            return ""
        is_elsewhere = guest.node not in hidden.unread_nodes and self._has_stayed(guest, since)
        if hidden.unread_nodes and not is_elsewhere:
            return f"the backup tasks of {', '.join(hidden.unread_nodes)} could not be read"
        if hidden.logs_since and since < hidden.logs_since:
            return hidden.logs_gap or f"the API token may not list older backups on {name}"
        return ""

    def _has_stayed(self, guest: ObservedGuest, since: datetime) -> bool:
        """Return whether a guest has run on its node all the time. A move starts a new process."""
        load = self._observed.usage.guests.get(guest.vmid)
        span_s = (self._observed.taken_at - since).total_seconds()
        return load is not None and load.uptime_s > span_s

    def target(
        self,
        guest: ObservedGuest,
        of_jobs: Iterable[StorageId | None],
        *,
        is_elsewhere: bool = False,
    ) -> StorageId | None:
        """Return the best storage for backups of a guest: that of its job, else one elsewhere.

        Backups could fill the root file system of a node, so qlop does not suggest it.
        """
        disks = guest.config.value.attached.values() if isinstance(guest.config, Known) else ()
        used, own = {one.storage for one in disks if not one.is_cdrom}, {*of_jobs}
        lost = lost_with(self.homes, guest.node)
        ranked = []
        for store in self._on_node.get(guest.node, ()):
            name = store.storage
            outlives = store.shared and name not in lost
            if name in used or (is_elsewhere and not outlives):
                continue
            if name in own or name != OF_THE_SYSTEM:
                ranked.append(
                    (name in own, outlives, store.plugin == "pbs", store.free_bytes, name)
                )
        return max(ranked)[-1] if ranked else None
