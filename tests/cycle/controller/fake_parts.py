"""A cycle runner with simple fake parts."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from typing import cast, override

from qlop.adapters.pve.reads.limits import WantedReads
from qlop.cycle.controller.cycle import CycleRunner
from qlop.cycle.controller.manifests.active import ActiveManifests
from qlop.cycle.executor.executor import Executor
from qlop.model.desired.manifest_files import SourceTree
from qlop.model.desired.site_policy import Limits
from qlop.model.desired.state import Desired
from qlop.model.evidence import Fact
from qlop.model.history.folds.fold import fold
from qlop.model.history.records import JournalRecord, Outcome
from qlop.model.history.uptime import Heartbeat
from qlop.model.ids import ActionId, CycleId, Upid, VmId
from qlop.model.messages.finding import Finding
from qlop.model.observed.state import Observed
from qlop.model.plan.plan import Plan
from qlop.model.status.event import Event
from tests import builders as b
from tests.local_manifests import Manifests


class FixedManifests(Manifests):
    """Manifests that never change."""

    def __init__(self, desired: Desired | None, findings: tuple[Finding, ...] = ()) -> None:
        super().__init__(lambda: SourceTree(root="", files=()))
        self.read = 0
        self.active = ActiveManifests(
            desired=desired, findings=findings, is_current=desired is not None and not findings
        )

    @override
    def load(self) -> ActiveManifests:
        self.read += 1
        return self.active

    @override
    def in_force(self) -> ActiveManifests:
        return self.active


@dataclass(slots=True)
class FakeObserver:
    """Returns the given observations in turn, and the last one again and again."""

    observations: list[Observed]
    interests: list[WantedReads] = field(default_factory=list)
    touched: list[VmId] = field(default_factory=list)
    remark: str = ""

    async def observe(self, wanted: WantedReads) -> Observed:
        self.interests.append(wanted)
        found = self.observations.pop(0) if len(self.observations) > 1 else self.observations[0]
        return replace(
            found,
            read_at=dict.fromkeys(Fact, found.taken_at),
            configs_at=dict.fromkeys(found.guests, found.taken_at),
        )

    def touch(self, vmid: VmId) -> None:
        self.touched.append(vmid)

    def note_named(self, vmids):
        self.touched += vmids


@dataclass(slots=True)
class FakeExecutor:
    """Starts the first action of each plan, and remembers all calls."""

    finished_count: int = 0
    marks_written: int = 0
    edits_written: int = 0
    journal_error: str = ""
    progress: dict[str, str] = field(default_factory=dict)
    started: list[ActionId] = field(default_factory=list)
    noted: list[object] = field(default_factory=list)
    heartbeats: list[object] = field(default_factory=list)
    """Records of how long qlop has run. None of them reaches the journal."""
    settled: list[tuple[ActionId, Outcome, Upid | None]] = field(default_factory=list)

    def start(
        self, plan: Plan, *, cycle: CycleId, seen: int, limits: Limits, waiting=()
    ) -> tuple[ActionId, ...]:
        assert (cycle, seen, limits) == ("cycle", self.finished_count, Limits())
        assert not waiting
        if not plan.actions:
            return ()
        self.started.append(plan.actions[0].id)
        return (plan.actions[0].id,)

    def end_unwanted_downloads(self, desired: Desired) -> None:
        """It has none."""

    def note(self, notices: Iterable[object]) -> None:
        for one in notices:
            (self.heartbeats if isinstance(one, Heartbeat) else self.noted).append(one)

    def settle(
        self,
        action: ActionId,
        attempt: int,
        outcome: Outcome,
        message: str,
        *,
        upid: Upid | None = None,
    ) -> bool:
        assert (attempt, bool(message)) == (1, upid is None)
        self.settled.append((action, outcome, upid))
        return True


@dataclass(slots=True)
class Clock:
    """A clock that changes only when a test changes it."""

    instant: datetime = b.NOW

    def now(self) -> datetime:
        return self.instant

    async def sleep(self, span: timedelta) -> None:
        self.instant += span


class Ids:
    """Ids and jitter that are always the same."""

    def cycle_id(self) -> str:
        return "cycle"

    def jitter(self) -> float:
        return 0.5


@dataclass(slots=True)
class Setup:
    """A cycle runner and its parts."""

    desired: Desired | None
    observations: Sequence[Observed]
    records: list[JournalRecord] = field(default_factory=list)
    findings: tuple[Finding, ...] = ()
    leading: bool = True
    acting: bool = True
    clock: Clock = field(default_factory=Clock)
    executor: FakeExecutor = field(default_factory=FakeExecutor)
    events: list[Event] = field(default_factory=list)
    observer: FakeObserver = field(init=False)
    manifests: FixedManifests = field(init=False)
    cycle_runner: CycleRunner = field(init=False)

    def __post_init__(self) -> None:
        self.observer = FakeObserver(list(self.observations))
        self.manifests = FixedManifests(self.desired, self.findings)
        history = replace(fold(self.records), is_gap_confirmed=True)
        self.cycle_runner = CycleRunner(
            manifests=self.manifests,
            observer=self.observer,
            executor=cast("Executor", self.executor) if self.acting else None,
            history=lambda: history,
            clock=self.clock,
            ids=Ids(),
            is_leading=lambda: self.leading,
            on_event=self.events.append,
        )
