"""Make a plan for other manifests from the last observation of the daemon.

This uses the same checks, planner and audit as a cycle. It changes nothing in the cluster.
"""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from qlop.adapters.pve.reads.limits import WantedReads
from qlop.cycle.controller import features
from qlop.cycle.controller.cycle import CycleResult, CycleRunner
from qlop.cycle.controller.cycle_reads import CycleReads, wanted_reads, with_own_snapshots
from qlop.cycle.controller.input_builder import BackgroundWork, InputBuilder
from qlop.cycle.controller.manifests.active import ManifestSource
from qlop.cycle.controller.order_watch import OrderWatch
from qlop.cycle.planner import edit_privileges
from qlop.model import bugs
from qlop.model.desired.state import Desired
from qlop.model.history.downtime import usual_downtimes
from qlop.model.history.past import Past
from qlop.model.history.records import JournalRecord
from qlop.model.history.selection import WITHOUT_BACKUPS
from qlop.model.ids import NodeName, VmId
from qlop.model.observed.state import Observed
from qlop.model.observed.vmid_uses import VmidUses
from qlop.model.orders.active_orders import Orders
from qlop.model.outcomes.key_outcome import KeyOutcome
from qlop.model.plan.plan import PlanInput, TrippedFuse
from qlop.model.plan.preview import Preview, Review
from qlop.model.plan.questions import NONE, Questions
from qlop.model.reading import Absent, Known
from qlop.model.status.cycle_result import problem_of as problem_of  # noqa: PLC0414
from qlop.model.status.renamed_guests import labels_of
from qlop.ports import ErrorKind, Ids, PortError
from qlop.prediction import (
    between_copies,
    changed_keys,
    clone_wait,
    foresight,
    key_effects,
    manifest_warnings,
    standing_warnings,
)
from qlop.prediction.comparison import compared
from qlop.prediction.lookahead import Lookahead, has_future, look_ahead
from qlop.rules.outcomes import all_guests

READ_ROUNDS = 4
"""How many cycles may read for one review. An answer can lead to the next question."""
READ_WAIT_S = 20.0
"""How long a review waits for one of these cycles."""


async def beside_cycles(
    runner: CycleRunner,
    manifests: ManifestSource,
    past: Past,
    ids: Ids,
    *,
    review: Review,
    request_cycle: Callable[[], None],
    base: Desired | None = None,
) -> Preview:
    """Return the plan for ``manifests``. For a review, the cycles of ``runner`` read what it needs.

    Only one call may run at a time. ``base`` replaces the manifests in force in the comparison.

    Raises:
        PortError: ``NOT_FOUND`` if these manifests need data that the daemon has not read.
    """

    async def plan(also_read: Questions) -> Preview:
        if runner.last is None:
            raise PortError(ErrorKind.NOT_FOUND, "the daemon has not read the cluster yet")
        orders = runner.order_watch.read()
        planning = planned(
            manifests,
            runner.last,
            past,
            ids,
            orders=orders,
            review=review,
            read=also_read,
            base=base,
        )
        # An error fails the preview, so that no pipeline passes. It is no bug of a real guest.
        with bugs.handled_by(None):
            return await asyncio.to_thread(asyncio.run, planning)  # Cycles and requests continue.

    rounds = 0 if review is Review.NONE else READ_ROUNDS
    return await with_reads(runner, plan, request_cycle, rounds)


async def with_reads[Result](
    runner: CycleRunner,
    plan: Callable[[Questions], Awaitable[Result]],
    request_cycle: Callable[[], None],
    rounds: int,
) -> Result:
    """Call ``plan`` until it raises no ``UnreadError``. Up to ``rounds`` cycles read what it lacks."""
    before = runner.reads.for_previews
    asked = NONE
    try:
        for _ in range(rounds):
            try:
                return await plan(asked)
            except UnreadError as error:
                asked = asked.joined(before).joined(error.questions)
                runner.reads.for_previews = _without_silent_guests(asked, runner.last)
                if not await _next_cycle(runner, request_cycle):
                    raise
        return await plan(asked)
    finally:
        runner.reads.for_previews = before
        if asked != NONE:
            request_cycle()  # It forgets the answers, so the next review gets new ones.


def _without_silent_guests(asked: Questions, last: CycleResult | None) -> Questions:
    """Leave out the questions for silent agents. The cycle would wait seconds for each of them."""
    details = last.status.usage.details if last is not None else {}
    silent = {vmid for vmid, known in details.items() if known.silent_since is not None}
    return replace(
        asked,
        guest_files=frozenset(file for file in asked.guest_files if file.vmid not in silent),
        guest_runs=frozenset(place for place in asked.guest_runs if place.vmid not in silent),
        boots=frozenset(place for place in asked.boots if place.vmid not in silent),
    )


async def _next_cycle(runner: CycleRunner, request_cycle: Callable[[], None]) -> bool:
    """Wait for the result of a cycle that begins after now. Return whether it came in time."""
    last, now, pause_s = runner.last, runner.clock.now(), 0.02
    request_cycle()
    for _ in range(round(READ_WAIT_S / pause_s)):
        await asyncio.sleep(pause_s)
        found = runner.last
        if found is not last and found and found.inputs and found.inputs.now >= now:
            return True
    return False


async def planned(
    manifests: ManifestSource,
    seen: CycleResult,
    past: Past,
    ids: Ids,
    *,
    orders: Orders | None = None,
    review: Review = Review.NONE,
    read: Questions = NONE,
    base: Desired | None = None,
) -> Preview:
    """Return the plan for ``manifests`` with the observation of the cycle ``seen``.

    ``orders`` are the current orders, by default those of the cycle.
    ``read`` is what the cycle has read beyond the questions of its plan.
    This takes too long for the event loop of the daemon.

    Raises:
        PortError: ``NOT_FOUND`` if these manifests need data that the daemon has not read.
    """
    if seen.inputs is None:
        raise PortError(ErrorKind.NOT_FOUND, "the daemon has not read the cluster yet")
    inputs = _with_vmid_uses(seen.inputs)
    if not any(service.load_test for service in inputs.desired.services.values()):
        inputs = replace(inputs, runs_load_tests=False)  # So the plan of ``seen`` can stay valid.
    current = inputs.orders if orders is None else orders
    cycle_runner = CycleRunner(
        manifests=manifests,
        observer=_LastObservation(inputs, read),
        reads=CycleReads(question_rounds=0),  # The same observation would give the same plan.
        executor=None,
        history=lambda: inputs.history,
        clock=_StoppedClock(inputs.now),
        ids=ids,
        is_leading=lambda: True,
        on_event=lambda _: None,
        order_watch=OrderWatch(lambda: current),
        input_builder=InputBuilder(
            caller=inputs.caller,
            machine=inputs.machine,
            has_node_ssh=inputs.has_node_ssh,
            background=BackgroundWork(
                dumps=lambda: inputs.dumps,
                verified_dumps=lambda: inputs.verified_dumps,
                writing=lambda: inputs.writing,
                last_addresses=lambda _: inputs.last_addresses,
                past_twins=lambda: inputs.past_twins,
                replica_starts=lambda: inputs.replica_starts,
            ),
            placements=inputs.placements,
        ),
        features=features.CycleFeatures.continued(inputs, seen.status),
        last=_reusable(seen, inputs),
    )
    result = await cycle_runner.cycle(read_manifests=True, act=False)
    commit = result.status.commit
    is_other = review is Review.COMPARE and (commit is None or commit != seen.status.commit)
    if is_other:
        result = between_copies.planned(result)
    if result.plan is not None and not problem_of(result):
        asked = seen.plan.questions if seen.plan is not None else result.plan.questions
        if review is not Review.NONE:
            _check_assumed(result.plan.questions, asked.joined(read))
        check_read(result.plan.questions, asked.joined(read), inputs.observed)
    # The status of a reused plan has no guests.
    future = with_future(result, past, base or inputs.desired, None if base else seen)
    preview = replace(future, labels=labels_of(seen.status))
    if review is Review.NONE:
        return preview
    earlier = Known(base or inputs.desired) if is_other else Absent()
    return compared(preview, result.inputs, earlier, past)


def _reusable(seen: CycleResult, inputs: PlanInput) -> CycleResult:
    """Return the cycle ``seen`` as the one before a preview, which may then keep its plan.

    The free room is the same in the same observation. But only the daemon waits before a removal,
    and a preview has other ``vmid_uses``.
    """
    plan = seen.plan
    if plan is None or plan.awaits_manifests:
        return replace(seen, inputs=None)
    if plan.needs_room and not (plan.questions.vmid_uses or plan.questions.vmids):
        plan = replace(plan, needs_room=False)
    return replace(seen, inputs=inputs, plan=plan)


def with_future(
    result: CycleResult, past: Past, base: Desired | None = None, seen: CycleResult | None = None
) -> Preview:
    """Return the plan of a cycle with what follows it, and with the outcomes of its changes.

    ``base`` are the manifests in force, if they are known. An empty plan does not read ``past``.
    ``seen`` is the last cycle of the daemon, which has planned them already.
    """
    preview, inputs = _with_later(result, past), result.inputs
    if preview.plan is None or inputs is None or preview.problem:
        return preview
    plan = preview.plan
    later = preview.later
    # If the manifests in force are planned, only their open changes have outcomes.
    earlier = base if base is not None and all_guests.differ(base, inputs.desired) else None
    changes = all_guests.changed_keys(inputs, plan, earlier, later, with_lacking=base is None)
    if earlier is not None:
        preview = replace(
            preview,
            standing=standing_warnings.find(preview, inputs, earlier, seen),
            changed_keys=changed_keys.find(earlier, key_effects.in_effect(inputs, changes), plan),
        )
    return replace(
        preview,
        outcomes=all_guests.predicted(changes, plan),
        needed_privileges=edit_privileges.needed(inputs, plan, later, changes, base),
    )


def outcomes_in(result: CycleResult) -> tuple[KeyOutcome, ...]:
    """Return the outcomes of the changes that a cycle has planned."""
    if result.plan is None or result.inputs is None:
        return ()
    return all_guests.outcomes(result.inputs, result.plan, None)


def _with_later(result: CycleResult, past: Past) -> Preview:
    plan, inputs = result.plan, result.inputs
    if plan is None or inputs is None or not has_future(plan):
        return preview_of(result, Lookahead(), ())
    later = Lookahead() if problem_of(result) else look_ahead(inputs, plan, past.copy_of_fold())
    return preview_of(result, later, past.records(WITHOUT_BACKUPS))


def preview_of(result: CycleResult, later: Lookahead, records: Sequence[JournalRecord]) -> Preview:
    """Return the plan of a cycle that has changed nothing, with the actions after it."""
    observed = result.inputs.observed if result.inputs is not None else None
    failures = result.status.node_failures
    if result.inputs is not None and later.observed is not None:
        failures = features.predicted_failures(replace(result.inputs, observed=later.observed))
    findings = result.status.findings
    expected_fuses: tuple[TrippedFuse, ...] = ()
    if result.inputs is not None and result.plan is not None:
        expected_fuses = foresight.expected_fuses(result.inputs, result.plan)
        limits = result.inputs.desired.cluster.policy.limits
        findings += (
            *clone_wait.findings((*result.plan.actions, *later.actions), limits, records),
            *features.paused_by_backups(result.inputs, result.plan),
            *manifest_warnings.findings(result.inputs, result.plan, later.actions),
        )
    return Preview(
        zone=result.status.zone,
        labels=labels_of(result.status),
        node_failures=failures,
        plan=result.plan and result.status.nights.shown_in(result.plan),
        schedule=result.status.nights.changes,
        is_seen_whole=observed is not None and observed.complete,
        later=later.actions,
        later_is_whole=later.whole,
        expected_fuses=expected_fuses,
        findings=findings,
        problem=problem_of(result),
        gaps=observed.gaps if observed is not None else (),
        seen_at=observed.taken_at if observed is not None else None,
        commit=result.status.commit,
        usual_downtimes=usual_downtimes(records),
    )


def _with_vmid_uses(inputs: PlanInput) -> PlanInput:
    """Return the data of a cycle. If it has no list of used VMIDs, add an empty one.

    The daemon reads this list only before it creates a guest. Then it may choose another VMID
    than this plan.
    """
    uses = replace(inputs.observed.vmid_uses or VmidUses(), checked=None)
    return replace(inputs, observed=replace(inputs.observed, vmid_uses=uses))


@dataclass(frozen=True, slots=True)
class _LastObservation:
    """An observer that returns the last observation again."""

    inputs: PlanInput
    read: Questions
    remark: str = ""

    async def observe(self, wanted: WantedReads) -> Observed:
        """Return the last observation, if it has all data that is needed."""
        known = wanted_reads(self.inputs.desired)
        leftovers = with_own_snapshots(self.inputs.history, self.inputs.orders)
        if wanted.cluster != known.cluster:
            why = f"the daemon manages the Cluster {known.cluster}, and not {wanted.cluster}"
            raise PortError(ErrorKind.NOT_FOUND, why)
        if unread := wanted.snapshots_of - known.snapshots_of - leftovers - self.read.snapshots_of:
            raise UnreadError(Questions(snapshots_of=unread))
        return self.inputs.observed

    async def online_nodes(self) -> Mapping[NodeName, bool]:
        """Return which nodes were online."""
        return {name: node.online for name, node in self.inputs.observed.nodes.items()}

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


def _check_assumed(needed: Questions, asked: Questions) -> None:
    """Raise ``UnreadError`` if a plan assumes the best of something that nobody has read."""
    assumed = Questions(
        site=needed.site,
        files=needed.files,
        cpus=needed.cpus,
        mappings=needed.mappings,
        token_rights=needed.token_rights,
        migrations=needed.migrations,
        addresses=needed.addresses,
        backup_contents=needed.backup_contents,
    )
    if not assumed.is_answered_by(asked):
        raise UnreadError(assumed)


def check_read(needed: Questions, asked: Questions, observed: Observed) -> None:
    """Check that an observation has the ``needed`` data. The daemon itself has ``asked``.

    Bridges, files and used VMIDs are left out: a plan without them assumes the best.

    Raises:
        UnreadError: the daemon has neither read some data nor tried to.
    """
    unread = Questions(
        objects=needed.objects - observed.objects.keys(),
        ha_services=needed.ha_services and observed.ha_services is None,
        replication=needed.replication and observed.replication is None,
        permissions=needed.permissions and observed.permissions is None,
        archives=needed.archives and observed.archives is None,
        previews=needed.previews - observed.pruned.keys(),
        guest_files=needed.guest_files - observed.guest_files.keys(),
        firewalls=frozenset(
            one for one in needed.firewalls if one.service not in observed.firewalls
        ),
        guest_runs=frozenset(
            one for one in needed.guest_runs if one.vmid not in observed.guest_runs
        ),
        guest_systems=frozenset(
            place for place in needed.guest_systems if place.vmid not in observed.guest_systems
        ),
        backup_contents=needed.backup_contents - observed.backup_contents.keys(),
        addresses=needed.addresses & observed.usage.unasked,
        images=needed.images if observed.images is None else "",
        boots=frozenset(one for one in needed.boots if one.vmid not in observed.boots),
        disk_moves=frozenset(vm for vm in needed.disk_moves if vm.vmid not in observed.move_facts),
        load_balancers=frozenset(
            one for one in needed.load_balancers if one.vmid not in observed.load_balancers
        ),
    )
    if unread != NONE and not unread.is_answered_by(asked):
        raise UnreadError(unread)
