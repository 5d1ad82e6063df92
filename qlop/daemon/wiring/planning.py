"""Create the components that plan, around those that read.

Commands that change nothing import nothing more.
"""

from collections.abc import Callable
from functools import partial

from qlop.adapters.journal.ledger import Ledger
from qlop.adapters.pve.http.client import ProxmoxerApi
from qlop.adapters.secrets.store import SecretStore
from qlop.adapters.settings.settings import Settings
from qlop.adapters.state.store import StateStore
from qlop.cycle.controller.checks_file import ChecksFileWatch
from qlop.cycle.controller.cycle import CycleRunner
from qlop.cycle.controller.cycle_reads import CycleReads
from qlop.cycle.controller.cycle_statuses import CycleStatuses
from qlop.cycle.controller.features import CycleFeatures
from qlop.cycle.controller.input_builder import BackgroundWork, InputBuilder
from qlop.cycle.controller.loop import Triggers
from qlop.cycle.controller.manifests.active import ManifestSource
from qlop.cycle.observer.health.confined import network_prober
from qlop.cycle.observer.health.monitor import HealthMonitor
from qlop.daemon.wiring.components import Components
from qlop.daemon.wiring.reading import Readers
from qlop.features.backups.run.past_damage import PastDamage
from qlop.features.drain.run.maintenance_file import MaintenanceFile
from qlop.features.survive.run.failover_watch import FailoverWatch
from qlop.model.bugs import Hides
from qlop.model.plan.questions import Questions
from qlop.model.status.event import Event
from qlop.recovery.site_restore.rehearsal import rehearse
from qlop.reporting.telemetry.clock import SystemClock, SystemIds
from qlop.reporting.telemetry.machine import own_machine
from qlop.upkeep.background import Task, Tasks
from qlop.upkeep.cluster_clock import ClusterClock
from qlop.watch.oversight.run import memory


def assemble(
    settings: Settings,
    api: ProxmoxerApi,
    ledger: Ledger,
    on_event: Callable[[Event], None],
    *,
    manifests: ManifestSource,
    clock: SystemClock,
    state: StateStore | None = None,
) -> Components:
    """Return components that read and plan. Without ``state``, they only read the state files."""
    state = state or StateStore(settings.journal.parent)
    ids, triggers, cluster_clock = SystemIds(), Triggers(), ClusterClock(clock)
    api.on_date = cluster_clock.note
    readers = Readers(settings, api, ledger, clock, triggers.request_cycle)
    observer = readers.observer
    prober = network_prober(settings)
    api.on_simulator = prober.note_simulator
    secrets = SecretStore(settings.secrets)
    health_monitor = HealthMonitor(
        api,
        prober,
        clock,
        on_change=partial(triggers.request_cycle, "health changed"),
        find_cause=observer.files_have_changed,
        read_again=observer.read_config,
        secrets=secrets,
        history=ledger.history,
        cluster_ahead=lambda: cluster_clock.ahead,
    )
    seen = memory.load(memory.memory_file(state))
    cycle_runner = CycleRunner(
        manifests=manifests,
        observer=observer,
        executor=None,
        history=ledger.history,
        clock=clock,
        ids=ids,
        is_leading=lambda: True,
        on_event=on_event,
        order_watch=readers.order_watch,
        features=CycleFeatures(
            rehearse=rehearse,
            maintenance=MaintenanceFile(settings.maintenance_file),
            failovers=FailoverWatch(state),
            damage=PastDamage(state),
        ),
        reads=CycleReads(also_read=Questions(node_limits=True)),
        input_builder=InputBuilder(
            caller=settings.api.token_id,
            has_node_ssh=settings.node_ssh is not None,
            machine=own_machine(settings.own_guest),
            health_monitor=health_monitor,
            checks_file=ChecksFileWatch(settings.checks_file),
            cluster_clock=cluster_clock,
            use_secrets=secrets.use,
            background=BackgroundWork(
                last_addresses=seen.last_addresses, past_twins=seen.past_twins
            ),
        ),
        statuses=CycleStatuses(interval=settings.interval),
    )
    on_orders = partial(triggers.request_cycle, "orders changed")
    orders = partial(cycle_runner.order_watch.watch, on_orders, clock)
    tasks = [
        Task("the configurations of guests", observer.refresh_forever),
        Task("the file systems and addresses of guests", observer.usage.run),
        Task("the health of guests", health_monitor.run, hides=Hides.OUTAGES),
        Task("new orders", orders, hides=Hides.NOTHING),
        Task("the agents of booting VMs", readers.agents.run, hides=Hides.NOTHING),
    ]
    return Components(
        cycle_runner=cycle_runner,
        observer=observer,
        agents=readers.agents,
        triggers=triggers,
        clock=clock,
        ids=ids,
        settings=settings,
        api=api,
        copy_of_fold=ledger.copy_of_fold,
        records=readers.records,
        shell=readers.shell,
        prober=prober,
        health_monitor=health_monitor,
        book=readers.book,
        state=state,
        secrets=secrets,
        tasks=Tasks(tasks),
    )
