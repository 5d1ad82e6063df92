"""Make the input of a plan from an observation, and from what only qlop knows."""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from functools import partial

from qlop.cycle.controller.checks_file import ChecksFileWatch
from qlop.cycle.controller.features import site_without_manifests
from qlop.cycle.controller.kept_addresses import KeptAddresses
from qlop.cycle.controller.manifests.active import ActiveManifests
from qlop.cycle.controller.order_watch import OrderWatch, with_true_ends
from qlop.cycle.observer.health.monitor import HealthMonitor
from qlop.model.bugs import Hides, contained, judgement
from qlop.model.desired.state import Desired
from qlop.model.guest.checks_file import ChecksEntry
from qlop.model.history.observation_lag import as_of_observation
from qlop.model.history.records import History
from qlop.model.ids import GuestName, NodeName, VmId
from qlop.model.messages.finding import Finding
from qlop.model.observed.listed_checks import unchecked_databases
from qlop.model.observed.own_machine import OwnMachine
from qlop.model.observed.state import Observed, ObservedTask
from qlop.model.orders.active_orders import Orders
from qlop.model.orders.renames import Renamings
from qlop.model.plan.keeping import Writing
from qlop.model.plan.plan import LastAddresses, PastTwins, PlanInput, ReplicaStarts, VerifiedDumps
from qlop.model.secrets.secret import SecretRef
from qlop.model.status.ordered_guests import for_present_guests
from qlop.rules import approval_lapse, stranded_actions
from qlop.upkeep.cluster_clock import ClusterClock


def _no_unusable_secrets(_: Desired) -> Mapping[SecretRef, str]:
    return {}


def _no_tasks() -> tuple[ObservedTask, ...]:
    return ()


def _unknown_dumps() -> None:
    return None


def _no_verified_dumps() -> VerifiedDumps:
    return {}


def _no_addresses(_: Observed) -> LastAddresses:
    return {}


def _no_writing() -> Writing:
    return Writing()


@dataclass(slots=True, kw_only=True)
class BackgroundWork:
    """What the tasks that run beside the cycles tell the planner."""

    guest_tasks: Callable[[], tuple[ObservedTask, ...]] = _no_tasks
    """Returns qlop's own work in guests. The planner waits for it, like for tasks of PVE."""
    dumps: Callable[[], Mapping[tuple[str, str], tuple[datetime, ...]] | None] = _unknown_dumps
    """Returns when the stored dumps were taken."""
    verified_dumps: Callable[[], VerifiedDumps] = _no_verified_dumps
    writing: Callable[[], Writing] = _no_writing
    last_addresses: Callable[[Observed], LastAddresses] = _no_addresses
    past_twins: Callable[[], PastTwins] = dict
    replica_starts: Callable[[], ReplicaStarts] = dict
    silent_agents: Callable[[], Iterable[VmId]] = frozenset


@dataclass(slots=True, kw_only=True)
class InputBuilder:
    """What a plan needs besides the manifests, the cluster, the orders and the journal."""

    caller: str = ""
    """The id of the API token. Messages about missing privileges name it."""
    machine: OwnMachine = field(default_factory=OwnMachine)
    """The machine that qlop runs on."""
    has_node_ssh: bool = False
    health_monitor: HealthMonitor | None = None
    """Without it, the health of all guests is unknown."""
    checks_file: ChecksFileWatch = field(default_factory=ChecksFileWatch)
    cluster_clock: ClusterClock | None = None
    """Without it, the clocks count as equal, but only the running time confirms a freeze's end."""
    placements: Mapping[GuestName, NodeName] = field(default_factory=dict)
    """The nodes for new guests that a saved plan has chosen."""
    use_secrets: Callable[[Desired], Mapping[SecretRef, str]] = _no_unusable_secrets
    """Provides the secrets of these manifests, and returns those that can't be used."""
    background: BackgroundWork = field(default_factory=BackgroundWork)
    _kept_addresses: KeptAddresses = field(default_factory=KeptAddresses)

    def for_plan(
        self,
        active: ActiveManifests,
        desired: Desired,
        observed: Observed,
        now: datetime,
        *,
        orders: Orders,
        history: History,
        is_acting: bool,
        checks_journal: bool,
        runs_load_tests: bool,
    ) -> PlanInput:
        """Return an observation together with the orders, the history and the health of guests."""
        with contained(judgement("the addresses of guests", stops_plan=True)):
            # PVE does not show that a VM still runs with its old address.
            observed = self._kept_addresses.added_to(observed, desired, history)
        observed = self.with_health(observed, desired, orders.renames)
        ahead = timedelta()
        with contained(judgement("the ends of orders", stops_plan=True)):
            ahead = self.cluster_ahead()
            orders = approval_lapse.with_lapses(orders, history, now)
            # A wrong clock must not prolong an approval, or shorten a freeze.
            orders = with_true_ends(orders, history.runs, ahead if self.cluster_clock else None)
            orders = for_present_guests(orders, observed)
        with contained(judgement("the running actions", stops_plan=True)):
            if not is_acting:
                # No executor has recorded the end of actions on dead nodes. They would seem to run.
                history = stranded_actions.without_settled(history, observed)
            # The observation may lack the effect of an action that ended after it began.
            history = as_of_observation(history, observed.taken_at)
        inputs = partial(
            PlanInput,
            desired=desired,
            observed=observed,
            history=history,
            now=now,
            orders=orders,
            caller=self.caller,
            machine=self.machine,
            has_node_ssh=self.has_node_ssh,
            placements=self.placements,
            checks_journal=checks_journal and is_acting,
            runs_load_tests=runs_load_tests,
            reads=active.reads,
            cluster_ahead=ahead,
            last_addresses=self.background.last_addresses(observed),
            past_twins=self.background.past_twins(),
            replica_starts=self.background.replica_starts(),
            silent_agents=frozenset(self.background.silent_agents()),
        )
        with contained(judgement("the dumps and the secrets", stops_plan=True)):
            return inputs(
                dumps=self.background.dumps(),
                verified_dumps=self.background.verified_dumps(),
                writing=self.background.writing(),
                unusable_secrets=self.use_secrets(desired),
            )
        return inputs()

    def for_watcher(self, observed: Observed, now: datetime, order_watch: OrderWatch) -> PlanInput:
        """Return an observation with the orders and the health of guests, without manifests."""
        inputs = site_without_manifests(observed, now, self.cluster_ahead())
        observed = self.with_health(observed, inputs.desired)
        orders = order_watch.read()
        with contained(judgement("the ends of orders", stops_plan=True)):
            orders = for_present_guests(orders, observed)
        return replace(
            inputs,
            observed=observed,
            orders=orders,
            caller=self.caller,
            last_addresses=self.background.last_addresses(observed),
            past_twins=self.background.past_twins(),
            replica_starts=self.background.replica_starts(),
        )

    def cluster_ahead(self) -> timedelta:
        """Return how far the clock of the cluster is ahead of qlop's."""
        return self.cluster_clock.ahead if self.cluster_clock is not None else timedelta()

    def clock_findings(self) -> tuple[Finding, ...]:
        """Return a warning if the two clocks differ too much."""
        return self.cluster_clock.findings() if self.cluster_clock is not None else ()

    def with_health(
        self, observed: Observed, desired: Desired, renames: Renamings = ()
    ) -> Observed:
        """Return an observation with the present results of all health checks."""
        if self.health_monitor is None:
            return observed
        entries: tuple[ChecksEntry, ...] = ()
        with contained(judgement("the checks of unmanaged guests", Hides.OUTAGES)):
            entries = self.checks_file.entries()
            if databases := unchecked_databases(entries, observed.guests):
                observed = replace(observed, unchecked_databases=databases)
        with contained(judgement("the health of guests", Hides.OUTAGES, stops_plan=True)):
            return self.health_monitor.added_to(observed, desired, renames, entries)
        return observed
