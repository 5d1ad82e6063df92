"""The law of DONE: the simulated cluster shows the result of each deed when a status first has it."""

from collections import defaultdict
from collections.abc import Iterator
from datetime import datetime

from pvesim.core.engine import World
from pvesim.core.state import Guest
from qlop.cycle.controller.cycle import CycleResult
from qlop.model.archives.backup_job import job_with_id
from qlop.model.guest.owner_mark import parse_mark
from qlop.model.history.deed import Deed
from qlop.model.history.records import History
from qlop.model.subject import SubjectKind, parse_subject

_TASKS = {
    "started": ("start", "resume"),
    "shut down": ("shutdown", "stop"),
    "rebooted": ("reboot", "start"),
    "restarted": ("reboot", "start"),
    "reset": ("reset",),
}
"""The power may change again before the next status, so PVE's tasks are the proof."""
_NEW = {"created", "restored from a backup", "replaced by a new guest"}


class DoneLaw:
    """Checks the statuses of one story. The deeds in the first one are from before the story."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._told: set[tuple[datetime, str]] | None = None
        self._vmids: dict[str, set[int]] = defaultdict(set)
        self._first: dict[str, int] = {}

    def broken_by(self, result: CycleResult) -> Iterator[str]:
        """Yield a text for each new deed whose result the cluster does not show."""
        if result.inputs is None:
            return
        history, deeds = result.inputs.history, result.status.deeds or ()
        for known in history.last_known.values():
            if known.replica is not None:
                self._vmids[known.name].add(known.vmid)
                self._first.setdefault(known.name, known.vmid)
        told, self._told = self._told, {(one.at, one.what) for one in deeds}
        for deed in deeds if told is not None else ():
            if (deed.at, deed.what) not in (told or ()) and not self._is_shown(deed, history):
                yield f"DONE has '{deed.subject}: {deed.what}', but the cluster does not show that"
        self._told |= told or set()

    def _is_shown(self, deed: Deed, history: History) -> bool:
        if deed.subject not in self._vmids:
            return self._is_shown_of_object(deed)
        vmids, what = self._vmids[deed.subject], deed.what
        guests = [self._world.guests[vmid] for vmid in vmids & self._world.guests.keys()]
        used = _in_use(guests)
        if what in _NEW:
            return self._is_new(deed, used)
        if what in _TASKS:
            return self._has_task(vmids, _TASKS[what])
        match what.split():
            case ["deleted"]:
                return not any(guest.is_running for guest in guests) and len(guests) < len(vmids)
            case [_, "guest", vmid, "deleted"]:
                return self._has_task({int(vmid)}, ("destroy",))
            case ["returned", *_]:
                return any(map(_has_second_turn, used))
            case ["moved", "to", node]:
                return any(guest.node == node for guest in guests)
            case ["adopted" | "released"]:
                return bool(used) == (what == "adopted")
            case ["rolled", "back"]:
                trials = [one for one in history.trials.values() if one.vmid in vmids and one.bad]
                return not any(
                    guest.pending.keys() & trial.before.keys() or not guest.is_running
                    for guest in used
                    for trial in trials
                )
        return True

    def _is_new(self, deed: Deed, used: list[Guest]) -> bool:
        """Return whether users have the new guest, and not only a copy beside the old one."""
        if deed.what == "replaced by a new guest":
            used = [guest for guest in used if guest.vmid != self._first[deed.subject]]
        if deed.what == "restored from a backup":
            used = [guest for guest in used if self._has_task({guest.vmid}, ("restore",))]
        return any(
            deed.awaits_start or guest.is_running or self._has_task({guest.vmid}, ("start",))
            for guest in used
        )

    def _is_shown_of_object(self, deed: Deed) -> bool:
        subject, world = parse_subject(deed.subject), self._world
        lists = {
            SubjectKind.POOL: {*world.pools},
            SubjectKind.BACKUP_JOB: {job_with_id(one).name for one in world.jobs},
            SubjectKind.REPLICATION: {*world.replications},
        }
        if subject is None or subject.kind not in lists or deed.what not in {"added", "removed"}:
            return True
        return (subject.name in lists[subject.kind]) == (deed.what == "added")

    def _has_task(self, vmids: set[int], verbs: tuple[str, ...]) -> bool:
        """Return whether such a task exists and has not failed. A task of PVE HA is only a request."""
        types, ids = {kind + verb for kind in ("qm", "vz") for verb in verbs}, {*map(str, vmids)}
        return any(
            task.type in types
            and task.id in ids
            and (task.exit or "OK").startswith(("OK", "WARN"))
            for task in self._world.tasks.values()
        )


def _has_second_turn(guest: Guest) -> bool:
    mark = parse_mark(guest.config["description"])
    return mark is not None and [turn.vmid for turn in mark.line].count(guest.vmid) > 1


def _in_use(guests: list[Guest]) -> list[Guest]:
    """Return the marked guests that run, or that the newest lineage names."""
    marks = {
        one.vmid: mark for one in guests if (mark := parse_mark(one.config.get("description", "")))
    }
    turns = [
        (mark.line[-1].generation, mark.line[-1].vmid) for mark in marks.values() if mark.line
    ]
    last = max(turns)[1] if turns else None
    return [
        one
        for one in guests
        if one.vmid in marks and (one.is_running or last not in marks or one.vmid == last)
    ]
