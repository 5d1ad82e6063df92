"""Choose the copy from which a guest starts: the newest complete and sound one, or ask."""

from collections.abc import Sequence
from dataclasses import replace

from qlop.model.guest.means import Means
from qlop.model.ids import NodeName
from qlop.model.observed.replication import LAG_MIN
from qlop.model.plan.site_restore import DataCopy, Way
from qlop.model.value_class import value_class
from qlop.model.verdict import Held, Hold
from qlop.recovery.site_restore.site_plan import Wishes
from qlop.recovery.site_restore.stranded import Stranded


@value_class
class Choice:
    """The chosen copy, None if no copy is sound. With a ``question``, it is only proposed."""

    copy: DataCopy | None
    question: Held | None = None
    kept: tuple[str, ...] = ()
    """The disks on shared storage that a restored guest takes over."""
    is_explicit: bool = False
    """A person has made the choice."""


class Copies:
    """All copies of one guest, and the options that choose among them."""

    def __init__(
        self,
        stranded: Stranded,
        replicas: Sequence[DataCopy],
        backup: DataCopy | None,
        surviving: DataCopy | None,
    ) -> None:
        self._stranded, self._surviving = stranded, surviving
        self._keepable = surviving.slots if surviving and not surviving.fault else ()
        self._completing: tuple[str, ...] = ()
        """The surviving disks that the backup lacks. Together, they are a complete copy."""
        if backup is not None:
            self._completing = tuple(slot for slot in backup.lacks if slot in self._keepable)
            lacks = tuple(slot for slot in backup.lacks if slot not in self._keepable)
            backup = replace(backup, lacks=lacks)
        self._backup = backup
        startable = sorted(filter(None, (*replicas, backup)), key=_rank)
        self._sound = [copy for copy in startable if not copy.fault]
        self.all = tuple(filter(None, (*startable, surviving)))

    def choice(self, wishes: Wishes) -> Choice:
        """Return what a person has chosen, now or in an earlier run. Otherwise propose a copy."""
        name, earlier = self._stranded.name, self._stranded.earlier
        if name in wishes.from_replica:
            return self._replica_on(wishes.from_replica[name])
        if name in wishes.keep_disks:
            return self._with_kept_disks()
        if name in wishes.from_backup:
            return Choice(copy=self._backup, kept=self._completing, is_explicit=True)
        if earlier is not None and earlier.means in {Means.REPLICA, Means.BACKUP}:
            repeated = Choice(copy=self._backup, kept=earlier.kept or (), is_explicit=True)
            if earlier.means is Means.REPLICA:
                repeated = self._replica_on(earlier.target)
            # The move may have shown a disk that nobody has agreed to lose.
            if repeated.copy is not None and set(repeated.copy.lacks) <= set(earlier.unsaved):
                return repeated
        return self._proposal()

    def _replica_on(self, node: NodeName | None) -> Choice:
        replicas = [copy for copy in self._sound if copy.way is Way.REPLICA]
        named = [copy for copy in replicas if node in {None, copy.place}]
        if len(named) == 1:
            return Choice(copy=named[0], is_explicit=True)
        why = "It has several replicas."
        if not named:
            why = f"It has no usable replica on {node or 'any node'}."
        return Choice(copy=None, question=self._question(why), is_explicit=True)

    def _with_kept_disks(self) -> Choice:
        if self._keepable:
            return Choice(copy=self._backup, kept=self._keepable, is_explicit=True)
        why = "It has no disk on shared storage that qlop can keep."
        return Choice(copy=None, question=self._question(why), is_explicit=True)

    def _proposal(self) -> Choice:
        if not self._sound:
            return Choice(copy=None)
        best = self._sound[0]
        why = self._doubt(best)
        return Choice(
            copy=best,
            question=self._question(why) if why else None,
            kept=self._completing if best.way is Way.RESTORE else (),
        )

    def _doubt(self, best: DataCopy) -> str:
        """Return why only a person can choose, empty if the best copy loses the least for certain."""
        if undated := [copy.place for copy in self._sound if copy.taken_at is None]:
            vmid = self._stranded.guest.vmid
            snapshots = f"zfs list -t snapshot -o name,creation | grep __replicate_{vmid}-"
            return (
                f"qlop does not know the time of its replica on {' and '.join(undated)}. To see it,"
                f" run there: `{snapshots}`."
            )
        if best.lacks:
            return f"Its {_title(best)} lacks {', '.join(best.lacks)}."
        for copy in self._sound:
            if _time(copy) > _time(best):
                return f"Its {_title(copy)} is NEWER, but lacks {', '.join(copy.lacks)}."
        if best.way is Way.RESTORE and (newer := self._newer_than_backup()):
            return f"Its {', '.join(newer)} on shared storage is NEWER than its backup."
        return ""

    def _newer_than_backup(self) -> list[str]:
        slots = self._surviving.slots if self._surviving is not None else ()
        return [slot for slot in slots if slot not in self._completing]

    def _question(self, why: str) -> Held:
        return Held(reason=Hold.DATA_LOSS, message=why, remedy=self.options())

    def options(self, without: Sequence[DataCopy] = ()) -> str:
        """Return a sentence for each way to start the guest. The proposed one is the first."""
        name, sentences = self._stranded.name, []
        for copy in self._sound:
            if copy in without:
                continue
            loss = f" without the data of {', '.join(copy.lacks)}" if copy.lacks else ""
            if copy.way is Way.REPLICA:
                flag = f"--from-replica {name}@{copy.place}"
                sentences.append(f"To start its {_title(copy)}{loss}, add `{flag}`.")
                continue
            if self._keepable and self._newer_than_backup():
                sentences.append(
                    f"To restore its backup{loss}, but keep {', '.join(self._keepable)}, add"
                    f" `--keep-disks {name}`."
                )
            sentences.append(f"To restore its backup{loss}, add `--from-backup {name}`.")
        return " ".join(sentences)

    def as_good_as(self, choice: Choice) -> list[DataCopy]:
        """Return the chosen replica, and those that may stand in for it if its node has no room."""
        assert choice.copy is not None, "a replica was chosen"
        if choice.is_explicit:
            return [choice.copy]
        oldest = _time(choice.copy) - LAG_MIN.total_seconds()
        complete = [copy for copy in self._sound if copy.way is Way.REPLICA and not copy.lacks]
        return [copy for copy in complete if _time(copy) >= oldest]


def _rank(copy: DataCopy) -> tuple[bool, int, float]:
    """Return the sort key: sound copies first, then complete ones, then the newest."""
    return bool(copy.fault), len(copy.lacks), -_time(copy)


def _time(copy: DataCopy) -> float:
    """Return the time in seconds. A replica is usually newer than a backup, so one without is first."""
    return copy.taken_at.timestamp() if copy.taken_at is not None else float("inf")


def _title(copy: DataCopy) -> str:
    return f"replica on {copy.place}" if copy.way is Way.REPLICA else "backup"
