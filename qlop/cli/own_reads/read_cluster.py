"""Read the cluster in a command."""

import asyncio
from collections.abc import Awaitable, Callable, Collection
from dataclasses import replace
from datetime import timedelta
from functools import partial
from pathlib import Path

from qlop.adapters.pve.reads.failed_reads import watched
from qlop.adapters.pve.reads.limits import WantedReads
from qlop.adapters.settings.settings import Settings
from qlop.cli.client import daemon_cycle, earlier_manifests, usable_manifests
from qlop.cli.printing import status_line, terminal
from qlop.cli.printing.site_zone import SITE_ZONE
from qlop.cli.printing.terminal import CommandError
from qlop.cycle.command_rules.answers import is_answered
from qlop.cycle.controller.cycle import CycleResult, CycleRunner
from qlop.cycle.controller.manifests.cached import CachedManifests
from qlop.cycle.observer.observer import ObserverCache
from qlop.daemon.wiring import for_commands, manifest_sources
from qlop.daemon.wiring.components import Components
from qlop.model.action.action import ResumeGuest, ShutdownGuest, StartGuest
from qlop.model.desired.commit import Commit
from qlop.model.desired.manifest_files import SourceTree
from qlop.model.desired.state import BackupSource, Desired
from qlop.model.guest import node_device
from qlop.model.ids import ClusterName
from qlop.model.observed.state import Observed
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.plan.preview import Preview
from qlop.model.plan.questions import NONE, Questions
from qlop.model.reading import Absent, Known, Reading, Unknown
from qlop.model.verdict import Hold, held_in
from qlop.ports import PortError
from qlop.prediction import between_copies, missing_privileges
from qlop.prediction.comparison import compared
from qlop.prediction.preview import problem_of, with_future
from qlop.watch.oversight.run import snapshots

# Read the cluster and make a plan, without a daemon.

CHECKED_AGAIN_MAX = 50
"""Each guest costs a call or two. So many guests do not change their power in ten seconds."""

HEALTH_WAIT_MAX = timedelta(seconds=10)
"""How long to wait for the first results of health checks. Most take milliseconds."""
_NEED_HEALTH = frozenset(
    {Hold.HEALTH_UNKNOWN, Hold.DEPENDENCY, Hold.ROLLOUT, Hold.BUDGET, Hold.TURN}
)


def read(
    settings: Settings, more: Questions = NONE, *, names: Collection[str] = ()
) -> tuple[CycleResult, ObserverCache]:
    """Return the state of the cluster with a plan, and all data that was read.

    Nothing is changed. Another reader can start from the data instead of reading it again.
    """

    async def read_all() -> tuple[CycleResult, ObserverCache]:
        async with for_commands.read_only(
            settings, await usable_manifests.find(settings)
        ) as parts:
            parts.cycle_runner.reads.also_read = parts.cycle_runner.reads.also_read.joined(more)
            with status_line.showing(lambda: status_line.reading_text(parts.observer)):
                return await observe(parts, names), parts.observer.cache

    return asyncio.run(read_all())


def read_status(settings: Settings, *, with_snapshots: bool = False) -> CycleResult:
    """Return the state of the cluster, with the risks of all guests. It needs no manifests."""

    async def read_all() -> CycleResult:
        tree = await usable_manifests.find(settings)
        async with for_commands.read_only(settings, tree) as parts:
            return await status_of(parts, with_snapshots=with_snapshots)

    return asyncio.run(read_all())


async def status_of(parts: Components, *, with_snapshots: bool) -> CycleResult:
    """Make all reads of the status, and return it. ``qlop doctor`` makes them too."""
    features = parts.cycle_runner.features
    api = watched(parts.api)
    features.report_risks()
    with status_line.showing(lambda: status_line.reading_text(parts.observer)):
        result = await observe(parts)
        if features.risks and features.risks.awaits_backups:  # Wait once more.
            result = await parts.cycle_runner.cycle(read_manifests=False, act=False)
        status = await features.with_all_protections(result.status, api, parts.clock)
    # Each guest costs a call, so the status of a large cluster would take twice as long.
    if with_snapshots and len(status.guests) <= snapshots.QUICK_LISTS:
        status = await snapshots.read_into(api, status, status.guests)
    return replace(result, status=status)


def read_preview(
    own: Settings,
    directory: Path | None,
    tree: SourceTree | None,
    reviewed: Reading[Desired] | None = None,
) -> tuple[CycleResult, Preview]:
    """Return the state of the cluster with a plan, and the plan with what follows it.

    With ``tree`` or ``directory``, plan these manifests instead of those in the settings. Their
    health checks get no secrets, because their author chooses the addresses. With ``reviewed``, the
    base of a review, the plan says what is removed.
    """
    daemon = earlier_manifests.ask_daemon(own)

    async def read_all() -> tuple[CycleResult, Preview]:
        async with for_commands.read_only(own.with_directory(directory), tree) as parts:
            parts.secrets.is_locked = tree is not None or directory is not None
            with status_line.showing(lambda: status_line.reading_text(parts.observer)):
                result = await observe(parts)
                base = reviewed.value if isinstance(reviewed, Known) else None
                # The base of a review is the newest commit, which may not be in force yet.
                is_planned = base is not None and base.revision == result.status.revision
                if (base is None or is_planned) and not problem_of(result):
                    base = await earlier_manifests.find(own, directory, result, daemon) or base
                shown = between_copies.planned(result) if isinstance(reviewed, Known) else result
                found = with_future(shown, parts.past, base)
                if reviewed is not None:
                    found = compared(found, shown.inputs, reviewed, parts.past)
                return result, await missing_privileges.with_warnings(
                    found, parts.api, own.api.token_id, daemon.token_id
                )

    return asyncio.run(read_all())


async def read_base(settings: Settings, commit: Commit | None) -> Reading[Desired]:
    """Return the manifests in the settings. They are absent if they are those of ``commit``."""
    try:
        source = await manifest_sources.source_for_command(settings)
    except PortError as error:
        return Unknown(str(error))
    found = await CachedManifests(source).refresh()
    if found.desired is None and settings.git is not None:
        return Unknown(f"the manifests in branch {settings.git.branch} are missing or have errors")
    if found.desired is None:
        return Unknown(
            f"qlop has nothing to compare with, because {settings.desired_state} has no valid"
            " manifests. Set QLOP_GIT_URL to your repository, or ask the daemon with --url and"
            " --revision"
        )
    return Absent() if commit is not None and commit == found.commit else Known(found.desired)


def read_complete(
    settings: Settings, *, names: Collection[str] = ()
) -> tuple[PlanInput, ObserverCache]:
    """Return the state of the whole cluster, and all data that was read.

    Raises:
        CommandError: if the cluster could not be read completely, or the manifests have errors.
    """
    return complete(*read(settings, names=names))


def complete(result: CycleResult, cache: ObserverCache) -> tuple[PlanInput, ObserverCache]:
    """Return the state of the whole cluster in the result of ``read``.

    Raises:
        CommandError: if the cluster could not be read completely, or the manifests have errors.
    """
    if problem := problem_of(result):
        raise CommandError(problem)
    assert result.inputs is not None, "problem_of has checked that the cluster was read"
    return result.inputs, cache


def read_more(
    settings: Settings,
    check: Callable[[CycleResult], None],
    *more: Callable[[CycleResult], Questions],
    names: Collection[str] = (),
) -> CycleResult:
    """Return the state of the cluster with the answers to the questions of ``more``, in order.

    Each of them is asked until it has no new question. ``check`` raises an error if the command is not possible. Nothing is changed.
    """

    async def read_all() -> CycleResult:
        async with for_commands.read_only(
            settings, await usable_manifests.find(settings)
        ) as parts:
            seen = await observe(parts, names)
            check(seen)
            runner = parts.cycle_runner
            again = partial(runner.cycle, read_manifests=False, act=False)
            for ask in more:
                seen = await answered(seen, runner, again, check, ask)
            return seen

    return asyncio.run(read_all())


async def answered(
    seen: CycleResult,
    runner: CycleRunner,
    again: Callable[[], Awaitable[CycleResult]],
    check: Callable[[CycleResult], object],
    ask: Callable[[CycleResult], Questions],
) -> CycleResult:
    """Read the cluster ``again`` until ``ask`` has no new question."""
    while not is_answered(asked := ask(seen), runner.reads.also_read, seen.inputs):
        if seen.inputs is None or not seen.inputs.observed.storages:
            raise CommandError(problem_of(seen) or "PVE has listed no storage")
        runner.reads.also_read = runner.reads.also_read.joined(asked)
        seen = await again()
        check(seen)
    return seen


async def observe(parts: Components, names: Collection[str] = ()) -> CycleResult:
    """Return the state of the cluster with a plan. Read it up to three times.

    PVE's list of guests shows their power up to ten seconds late (``pvestatd``). One observation
    could plan to start a guest that was started a moment ago. And changes that need healthy
    guests can be planned only after the first health checks.

    A command about some guests or a node gives their ``names``. It takes the configurations from
    a new cycle of the daemon, and reads the rest itself.
    """
    if names and (seen := daemon_cycle.take(parts.settings, *names)):
        assert seen.inputs is not None, "the daemon has read the cluster"
        parts.observer.starts_from = seen.inputs.observed
    result = await parts.cycle_runner.cycle(read_manifests=True, act=False)
    if result.status.revision is not None:
        SITE_ZONE.use(result.status.zone)
        SITE_ZONE.of_nodes = result.status.zone_of_nodes
        terminal.show_typed_times()
    if result.plan is None:
        return result
    uncertain = [
        planned.action.vmid
        for planned in result.plan.actions
        if isinstance(planned.action, StartGuest | ResumeGuest | ShutdownGuest)
    ]
    if 0 < len(uncertain) <= CHECKED_AGAIN_MAX:
        for vmid in uncertain:
            parts.observer.touch(vmid)
        result = await parts.cycle_runner.cycle(read_manifests=False, act=False)
    if result.plan is not None and _needs_health(result.plan):
        await parts.health_monitor.wait_until_known(HEALTH_WAIT_MAX)
        result = await parts.cycle_runner.cycle(read_manifests=False, act=False)
    return result


def _needs_health(plan: Plan) -> bool:
    """Return whether any change is held that health checks may allow."""
    holds = [held_in(verdict.verdict) for verdict in plan.all_verdicts]
    return bool(plan.balance) or any(
        held is not None and held.reason in _NEED_HEALTH for held in holds
    )


# Read everything in the cluster that manifests name.


async def read_site(
    settings: Settings, desired: Desired | None, *, offers: bool = False
) -> Observed:
    """Return the cluster with its bridges and pools, and with the files that ``desired`` names.

    Raises:
        PortError: if the journal exists and can't be read.
    """
    guests = desired.guests.values() if desired is not None else ()
    sources = (guest.source for guest in guests if not isinstance(guest.source, BackupSource))
    files = {getattr(source, "volume", None) for source in sources}
    kinds = frozenset(one.kind for guest in guests for one in node_device.mappings(guest.options))
    wanted = WantedReads(
        cluster=desired.cluster.name if desired is not None else ClusterName(""),
        snapshots_of=frozenset(),
        node_zones=desired is None,
        questions=Questions(
            site=True, files=frozenset(filter(None, files)), mappings=kinds, node_limits=offers
        ),
    )
    # The manifests are known, so their git server is not needed.
    async with for_commands.read_only(settings.model_copy(update={"git": None})) as parts:
        return await parts.observer.observe(wanted)
