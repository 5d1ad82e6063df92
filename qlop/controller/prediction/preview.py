"""Make a plan for other manifests from the last observation of the daemon.

This uses the same checks, planner and audit as a cycle. It reads and changes nothing in the
cluster.
"""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from qlop.controller import features
from qlop.controller.cycle import CycleResult, CycleRunner
from qlop.controller.cycle_reads import wanted_reads
from qlop.controller.manifests.active import ManifestSource
from qlop.controller.order_watch import OrderWatch
from qlop.controller.prediction.lookahead import Lookahead, has_future, look_ahead
from qlop.model.active_orders import Orders
from qlop.model.finding import Severity
from qlop.model.history.downtime import usual_downtimes
from qlop.model.history.records import JournalRecord
from qlop.model.ids import VmId
from qlop.model.observed.state import Observed
from qlop.model.observed.vmid_uses import VmidUses
from qlop.model.plan.plan import PlanInput
from qlop.model.plan.preview import Preview
from qlop.model.plan.questions import NONE, Questions
from qlop.model.subject import SURVIVE_KINDS
from qlop.ports import ErrorKind, Ids, PortError
from qlop.pve.reads.limits import WantedReads


async def planned(
    manifests: ManifestSource,
    seen: CycleResult,
    records: Iterable[JournalRecord],
    ids: Ids,
    *,
    orders: Orders | None = None,
) -> Preview:
    """Return the plan for ``manifests`` with the observation of the cycle ``seen``.

    ``records`` is the journal. ``orders`` are the current orders, by default those of the cycle.
    This takes too long for the event loop of the daemon.

    Raises:
        PortError: ``NOT_FOUND`` if these manifests need data that the daemon has not read.
    """
    if seen.source is None:
        raise PortError(ErrorKind.NOT_FOUND, "the daemon has not read the cluster yet")
    source = _with_vmid_uses(seen.source)
    if not any(service.load_test for service in source.desired.services.values()):
        source = replace(source, runs_load_tests=False)  # So the plan of ``seen`` can stay valid.
    current = source.orders if orders is None else orders
    cycle_runner = CycleRunner(
        manifests=manifests,
        observer=_LastObservation(source),
        executor=None,
        history=lambda: source.history,
        clock=_StoppedClock(source.now),
        ids=ids,
        is_leading=lambda: True,
        on_event=lambda _: None,
        order_watch=OrderWatch(lambda: current),
        caller=source.caller,
        machine=source.machine,
        has_node_ssh=source.has_node_ssh,
        dumps=lambda: source.dumps,
        placements=source.placements,
        features=features.CycleFeatures.continued(source, seen.status),
        last=replace(seen, source=source),
    )
    result = await cycle_runner.cycle(read_manifests=True, act=False)
    if result.plan is not None and not problem_of(result):
        asked = seen.plan.questions if seen.plan is not None else result.plan.questions
        check_read(result.plan.questions, asked, source.observed)
    return with_future(result, records)


def with_future(result: CycleResult, records: Iterable[JournalRecord]) -> Preview:
    """Return the plan of a cycle with what follows it. An empty plan does not read ``records``."""
    plan, source = result.plan, result.source
    if plan is None or source is None or not has_future(plan):
        return preview_of(result, Lookahead(), ())
    journal = [*records]
    later = Lookahead() if problem_of(result) else look_ahead(source, plan, journal)
    return preview_of(result, later, journal)


def preview_of(result: CycleResult, later: Lookahead, records: Sequence[JournalRecord]) -> Preview:
    """Return the plan of a cycle that has changed nothing, with the actions after it."""
    observed = result.source.observed if result.source is not None else None
    failures = result.status.node_failures
    if result.source is not None and later.observed is not None:
        failures = features.predicted_failures(replace(result.source, observed=later.observed))
    return Preview(
        zone=result.status.zone,
        node_failures=failures,
        plan=result.plan,
        is_seen_whole=observed is not None and observed.complete,
        later=later.actions,
        later_is_whole=later.whole,
        findings=result.status.findings,
        problem=problem_of(result),
        gaps=observed.gaps if observed is not None else (),
        seen_at=observed.taken_at if observed is not None else None,
        commit=result.status.commit,
        usual_downtimes=usual_downtimes(records),
    )


def problem_of(result: CycleResult) -> str:
    """Return why there is no plan, or why it may be wrong. Empty if the plan is valid."""
    if result.plan is None or result.source is None:
        return result.status.stalled or "no plan could be made"
    if any(finding.severity is Severity.ERROR for finding in result.status.findings):
        return "the manifests have errors"
    if not result.source.observed.complete or not result.status.quorate:
        return result.status.stalled or "the cluster could not be read completely"
    return ""


def _with_vmid_uses(source: PlanInput) -> PlanInput:
    """Return the data of a cycle. If it has no list of used VMIDs, add an empty one.

    The daemon reads this list only before it creates a guest. Then it may choose another VMID
    than this plan.
    """
    uses = replace(source.observed.vmid_uses or VmidUses(), checked=None)
    return replace(source, observed=replace(source.observed, vmid_uses=uses))


@dataclass(frozen=True, slots=True)
class _LastObservation:
    """An observer that returns the last observation again."""

    source: PlanInput
    remark: str = ""

    async def observe(self, wanted: WantedReads) -> Observed:
        """Return the last observation, if it has all data that is needed."""
        known = wanted_reads(self.source.desired)
        leftovers = {service for service, _ in self.source.history.leftovers}
        is_known = wanted.snapshots_of <= known.snapshots_of | leftovers
        if wanted.cluster != known.cluster or not is_known:
            raise PortError(
                ErrorKind.NOT_FOUND, "the daemon has not read the data that these manifests need"
            )
        return self.source.observed

    def touch(self, vmid: VmId) -> None:
        """Do nothing."""

    def note_named(self, vmids: Collection[VmId]) -> None:
        """Do nothing."""


@dataclass(frozen=True, slots=True)
class _StoppedClock:
    """A clock that always shows the time of the last observation."""

    at: datetime

    def now(self) -> datetime:
        """Return this time."""
        return self.at

    async def sleep(self, span: timedelta) -> None:
        """Return at once."""
        del span


# Find the data that a plan for other manifests needs, and that the daemon has not read.


class UnreadError(PortError):
    """A plan would hold subjects only because nobody has asked ``questions`` yet."""

    def __init__(self, questions: Questions) -> None:
        super().__init__(
            ErrorKind.NOT_FOUND, "the daemon has not read the data that these manifests need"
        )
        self.questions = questions


def check_read(needed: Questions, asked: Questions, observed: Observed) -> None:
    """Check that an observation has the ``needed`` data. The daemon itself has ``asked``.

    Bridges, files and used VMIDs are left out: a plan without them assumes the best.

    Raises:
        UnreadError: the daemon has neither read some data nor tried to.
    """
    unread = Questions(
        objects=needed.objects - observed.objects.keys(),
        ha_services=needed.ha_services and observed.votes is None,
        replication=needed.objects >= SURVIVE_KINDS and observed.replication is None,
        archives=needed.archives and observed.archives is None,
        previews=needed.previews - observed.pruned.keys(),
        guest_files=needed.guest_files - observed.guest_files.keys(),
        firewalls=frozenset(
            one for one in needed.firewalls if one.service not in observed.firewalls
        ),
        guest_runs=frozenset(
            one for one in needed.guest_runs if one.vmid not in observed.guest_runs
        ),
        images=needed.images if observed.images is None else "",
        boots=frozenset(one for one in needed.boots if one.vmid not in observed.boots),
        load_balancers=frozenset(
            one for one in needed.load_balancers if one.vmid not in observed.load_balancers
        ),
    )
    if unread != NONE and not unread.is_answered_by(asked):
        raise UnreadError(unread)
