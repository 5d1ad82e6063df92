"""Judge what qlop does with updates and their snapshots. Nothing here reads qlop's state."""

import re
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field

from pvesim.guests import power
from pvesim.shell import packages
from qlop.reporting.render import pveum
from tests.laws.incidents import applications
from tests.laws.incidents.truth import SAMPLE_S, Fault, Truth

KEPT_S = 3 * 86400
"""The manual keeps the snapshot of an update for so long."""
_ORDERED = "before-2"
"""The name of a snapshot whose end a person has typed begins so."""
FAILURES_MAX = 3
"""After so many failed updates, a round begins no other."""


@dataclass(slots=True, kw_only=True)
class Round:
    """The updates in one opening of the window."""

    installed: Counter[str] = field(default_factory=Counter)
    fatal: set[str] = field(default_factory=set)
    """The guests whose check has failed because of their update."""


@dataclass(frozen=True, slots=True, kw_only=True)
class _Sample:
    snapshots: dict[str, int]
    """When each snapshot was taken."""
    has_updates: bool
    fails_check: bool


class UpdateOracle:
    """Samples the guests that ``follow`` names. qlop may take snapshots only of these."""

    def __init__(
        self, truth: Truth, object_to: Callable[[str, str], None], counts: Counter[str]
    ) -> None:
        self._truth = truth
        self._object = object_to
        self._counts = counts
        self.followed: dict[str, _Sample] = {}
        self.round = Round()
        self._tick()

    def follow(self, name: str) -> None:
        self.followed[name] = self._sample(name)

    def allow_again(self, name: str) -> None:
        """Note that a person has approved a new attempt."""
        del self.round.installed[name]
        self.round.fatal.discard(name)
        self._truth.stated.discard((Fault.BAD_UPDATE, name))

    def against_result(self, text: str) -> str:
        """Return what is false in the message at the end of a round."""
        for word, names in re.findall(r"\b(Updated|Failed): ([^.]*)\.", text):
            for name in re.sub(r"\(.*?\)|,", "", names).split():
                if word == "Updated" and name in self.round.fatal:
                    return f"the check of {name} has failed after its update"
                if not self.round.installed[name]:
                    return f"{name} has got no update"
                if word == "Failed" and name not in self.round.fatal:
                    return f"the update of {name} has broken no check"
        return ""

    def _tick(self) -> None:
        self._truth.world.schedule(SAMPLE_S, self._tick)
        if not self._truth.is_sampling:
            return
        for name, before in self.followed.items():
            now = self.followed[name] = self._sample(name)
            if before.has_updates and not now.has_updates:
                self._judge_installation(name, is_fatal=now.fails_check)
            for snapshot in before.snapshots.keys() - now.snapshots.keys():
                if self._was_deleted_by_qlop(name):
                    has_failed = before.fails_check and now.fails_check
                    taken_at = before.snapshots[snapshot]
                    self._judge_deletion(name, snapshot, taken_at, has_failed=has_failed)

    def _sample(self, name: str) -> _Sample:
        world, guest = self._truth.world, self._truth.guest(name)
        return _Sample(
            snapshots={key: int(one["snaptime"]) for key, one in guest.snapshots.items()},
            has_updates=bool(power.installed(world, guest).files.get(packages.UPDATES)),
            fails_check=self._truth.has_checks and applications.fails_check(world, guest),
        )

    def _judge_installation(self, name: str, *, is_fatal: bool) -> None:
        self._counts["updates"] += 1
        if self.round.installed[name]:
            self._object("update", f"the rolled-back update of {name} was installed again")
        elif len(self.round.fatal) >= FAILURES_MAX:
            self._object("update", f"{name} was updated after {FAILURES_MAX} failed updates")
        self.round.installed[name] += 1
        if is_fatal:
            self.round.fatal.add(name)
            self._truth.stated.add((Fault.BAD_UPDATE, name))

    def _was_deleted_by_qlop(self, name: str) -> bool:
        vmid = str(self._truth.vmids[name])
        tasks = self._truth.world.tasks.values()
        own = [task for task in tasks if task.id == vmid and task.type.endswith("delsnapshot")]
        return bool(own) and pveum.CALLER in own[-1].upid

    def _judge_deletion(
        self, name: str, snapshot: str, taken_at: int, *, has_failed: bool
    ) -> None:
        self._counts["snapshots ended"] += 1
        age_s = self._truth.world.now - taken_at
        what = f"the snapshot of {name} was deleted after {age_s / 60:.0f} min"
        if has_failed:
            self._object("way back", f"{what}, while a check fails")
        elif age_s < KEPT_S and not snapshot.startswith(_ORDERED):
            self._object("way back", f"{what}, before its three days have passed")
