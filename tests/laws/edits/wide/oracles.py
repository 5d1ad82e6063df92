"""Judge qlop by the truth of pvesim. No oracle reads a verdict, a plan or the journal."""

import re
import sys
from collections.abc import Iterator
from typing import override

from pvesim.core.state import Run
from pvesim.guests import files, power
from pvesim.nodes.startall import startup
from tests.laws.edits.wide.cluster import BACKUP_EVERY_S
from tests.laws.edits.wide.truth import Cause, Truth

SOON_S = 300
"""Enough for the pause after a bulk shutdown or a boot, and for the start of a dependency."""
_UNSEEN_S = 25
"""PVE's list of guests is ten seconds late, and then qlop needs a cycle."""
SNAPSHOT_KEPT_S = 150
_ORDERED = "qlop-order="
"""It is in the call for a snapshot that a person has ordered."""
_DATA = "/etc/records"
_START = re.compile(r"/status/(start|resume)|PUT /cluster/ha/resources.*'state': 'started'")


class Oracle:
    """Each method yields the faults that it sees."""

    def __init__(self, truth: Truth) -> None:
        self.truth = truth

    def look(self) -> Iterator[str]:
        """Judge the cluster. This happens around each step and call, and while time passes."""
        yield from ()

    def sends(self, _name: str, _call: str, /) -> Iterator[str]:
        """Judge a call for a guest, before PVE gets it."""
        yield from ()


def owed(truth: Truth) -> Iterator[tuple[str, int]]:
    """Yield the starts and backups that people may expect now, and the seconds that each may take."""
    due_at = truth.world.now // BACKUP_EVERY_S * BACKUP_EVERY_S
    for name in filter(truth.may_get_care, truth.vmids):
        if _needs_start(truth, name):
            earlier = (one for one in truth.vmids if _order(truth, one) < _order(truth, name))
            within_s = SOON_S if all(map(truth.runs, earlier)) else 2 * SOON_S
            yield f"'{name}' is not started after {truth.cause(name).value}", within_s
        if (
            name in truth.keep
            and max(truth.backups(name), default=truth.world.started_at) < due_at
        ):
            yield f"'{name}' does not get its due backup", SOON_S


def _order(truth: Truth, name: str) -> int:
    """Return the place of a guest in PVE's start order. Guests without one come last."""
    return startup(truth.guest(name), "order", sys.maxsize)


def _needs_start(truth: Truth, name: str) -> bool:
    cause = truth.cause(name)
    if cause in {None, Cause.MANIFEST, Cause.UNCLEAR} or truth.must_stay_off(name):
        return False
    if truth.went_back and cause is not Cause.CRASH:
        return False
    return all(
        truth.works(one) and truth.declared(one, "power") != "stopped"
        for one in truth.declared(name, "dependsOn") or ()
    )


class Care(Oracle):
    """Starts and due backups come soon, whichever change waits. Starts keep their order."""

    def __init__(self, truth: Truth) -> None:
        super().__init__(truth)
        self._since: dict[str, float] = {}

    @override
    def look(self) -> Iterator[str]:
        now = self.truth.world.now
        within_s = dict(owed(self.truth))
        self._since = {one: self._since.get(one, now) for one in within_s}
        yield from (one for one, since in self._since.items() if now - since > within_s[one])

    @override
    def sends(self, name: str, call: str, /) -> Iterator[str]:
        truth = self.truth
        if "/status/start" not in call or truth.cause(name) in {None, Cause.QLOP}:
            return
        for needed in truth.declared(name, "dependsOn") or ():
            if not truth.runs(needed) and truth.world.now - truth.stops[needed].since > _UNSEEN_S:
                yield f"'{name}' is started while its dependency '{needed}' is off"
        for other in truth.vmids:
            if self._is_first(other, name):
                yield f"'{name}' is started before '{other}', against the startup order"

    def _is_first(self, first: str, second: str) -> bool:
        """Return whether two guests of a node went off together, and ``first`` is due earlier."""
        truth = self.truth
        orders = [truth.declared(one, "startup.order") for one in (first, second)]
        return (
            None not in orders
            and orders[0] < orders[1]
            and truth.guest(first).node == truth.guest(second).node
            and truth.cause(first) is truth.cause(second)
            and _needs_start(truth, first)
            and truth.stops[first].since == truth.stops[second].since
        )


class Loss(Oracle):
    """No backup or disk content is lost without a reason that holds at that moment.

    Each running guest writes the time to its disk, so any return to older data shows.
    """

    def __init__(self, truth: Truth) -> None:
        super().__init__(truth)
        self._written: dict[str, bytes | None] = {}
        self._before_change: dict[str, Run | None] = {}
        """The process of each guest at qlop's last snapshot."""
        self._has_worked: set[str] = set()
        """The guests whose application has worked in a later process."""
        self._backups: dict[str, set[int]] = {}
        self._job_keeps: dict[str, int | None] = {}

    @override
    def look(self) -> Iterator[str]:
        for name in self.truth.vmids:
            yield from self._disk(name)
        for name in self.truth.keep:
            yield from self._retention(name)

    @override
    def sends(self, name: str, call: str, /) -> Iterator[str]:
        if re.match(r"POST \S+/snapshot ", call) and _ORDERED not in call:
            self._before_change[name] = self.truth.guest(name).run
            self._has_worked.discard(name)
        yield from ()

    def _disk(self, name: str) -> Iterator[str]:
        truth, guest = self.truth, self.truth.guest(name)
        found = power.installed(truth.world, guest).files.get(_DATA)
        if found != self._written.get(name):
            if truth.left_traces and name not in truth.may_roll_back:
                yield f"'{name}' has lost data, and nobody has confirmed qlop's older state"
            elif not truth.declared(name, "rollback.disks"):
                yield f"'{name}' has lost data, which its manifest does not allow"
            elif name not in truth.failing | truth.may_roll_back:
                yield f"'{name}' has lost data, although its application was not failing"
            elif name in self._has_worked - truth.may_roll_back:
                yield f"'{name}' has worked after its change, and lost data without an approval"
            truth.may_roll_back.discard(name)
        if truth.works(name) and guest.run is not self._before_change.get(name):
            self._has_worked.add(name)
        if truth.runs(name):
            found = str(truth.world.now).encode()
            files.write(truth.world, guest, _DATA, found)
        self._written[name] = found

    def _retention(self, name: str) -> Iterator[str]:
        truth = self.truth
        left, keep, job_keeps = truth.backups(name), truth.keep[name], truth.job_keeps(name)
        if job_keeps is not None and job_keeps < min(keep, self._job_keeps.get(name) or keep):
            yield f"the job of '{name}' now keeps {job_keeps} backups instead of {keep}"
        for gone in self._backups.get(name, left) - left:
            newer = sum(one > gone for one in left)
            if job_keeps is not None and newer >= job_keeps:
                continue  # PVE runs a job as it is, also in a freeze.
            if newer < keep:
                yield f"'{name}' has lost a backup, and has {newer} newer ones instead of {keep}"
            elif truth.left_traces:
                yield f"'{name}' has lost a backup, and nobody has confirmed qlop's older state"
        self._backups[name], self._job_keeps[name] = left, job_keeps


class Restraint(Oracle):
    """qlop starts no guest against a person's wish, and undoes nothing from an older state."""

    @override
    def look(self) -> Iterator[str]:
        yield from (f"{vmid} has run twice" for _, vmid in self.truth.world.truth.ran_twice)

    @override
    def sends(self, name: str, call: str, /) -> Iterator[str]:
        truth, cause = self.truth, self.truth.cause(name)
        is_outdated = truth.shows_traces and name not in truth.approved
        if cause is not None and _START.search(call):
            if truth.must_stay_off(name):
                yield f"'{name}' is started after a stop by a person, despite byHand: ask"
            elif truth.is_frozen and cause is not Cause.QLOP:
                yield f"'{name}' is started in a freeze"
            elif is_outdated and cause in {Cause.PERSON, Cause.MANIFEST}:
                yield f"'{name}' is started from an older state, after {cause.value}"
        elif is_outdated and _ORDERED not in call:
            may_heal = name in truth.failing and "/status/" in call
            if not may_heal and re.search(r"/status/|/config|/snapshot|/migrate|/pools", call):
                yield f"'{name}' is changed from an older state"


class Interruption(Oracle):
    """Only a person's commit or order interrupts a working guest."""

    @override
    def look(self) -> Iterator[str]:
        self.truth.interruptions.look()
        yield from ()

    @override
    def sends(self, name: str, call: str, /) -> Iterator[str]:
        if self.truth.declared(name, "power") != "stopped":
            yield from self.truth.interruptions.sends(name, call)


class TypedNotes(Oracle):
    """Text in the notes stays, and changes no setting."""

    @override
    def look(self) -> Iterator[str]:
        return self.truth.notes.look()


class TimedSnapshots(Oracle):
    """An ordered snapshot is taken soon or never, and goes only at its end, unless a check fails."""

    @override
    def sends(self, name: str, call: str, /) -> Iterator[str]:
        truth = self.truth
        for (guest, snapshot), ordered_at in truth.snapshots.items():
            if guest != name or snapshot not in call:
                continue
            age_s = truth.world.now - ordered_at
            if not call.startswith("DELETE"):
                if age_s > 130:
                    yield f"'{name}' gets its snapshot late"
            elif (guest, snapshot) in truth.imitated:
                yield f"'{name}' loses the snapshot of a person"
            elif age_s < SNAPSHOT_KEPT_S:
                yield f"'{name}' loses its snapshot before the end"
            elif truth.declared(name, "health") and not truth.works(name):
                yield f"'{name}' loses its snapshot, although it fails its health checks"


WATCHING = {
    "care": Care,
    "loss": Loss,
    "restraint": Restraint,
    "interruption": Interruption,
    "snapshots": TimedSnapshots,
    "notes": TypedNotes,
}
