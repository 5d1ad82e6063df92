"""A published laboratory with its database, in a daemon that has watched for four weeks."""

from dataclasses import replace
from datetime import timedelta

from qlop.cycle.controller.status import status
from qlop.cycle.controller.status.comparison import comparison
from qlop.cycle.planner import planner
from qlop.model.archives.retention import Retention
from qlop.model.evidence import Fact, Facts
from qlop.model.features.backups import BackupPolicy, BackupState, BackupStatus
from qlop.model.features.balancer import Balancer, Route
from qlop.model.features.firewall import Access, AccessMode, AccessStatus, Allowed
from qlop.model.features.survive import Survival, SurviveState, SurviveStatus
from qlop.model.history.commits import CommitActive
from qlop.model.history.folds.fold import fold
from qlop.model.messages.finding import Origin
from qlop.model.observed.usage import Load, Usage
from qlop.model.status.service_uptime import ServiceState, ServiceUptime
from qlop.model.status.status import ObjectStatus
from qlop.model.times.schedule import parse_schedule
from qlop.model.verdict import Converged
from tests import builders as b
from tests.daemon.web.views import VIEW
from tests.page.fixed_daemon import QUIET

GUESTS = {
    "lab-1": ("lab", 1, b.PVE1),
    "lab-2": ("lab", 2, b.PVE2),
    "lab-db": ("lab-db", 1, b.PVE2),
    "billing": ("billing", 1, b.PVE3),
    "gate": ("gate", 1, b.PVE3),
}
ROUTE = Route(
    service="lab", port=8080, check_port=8080, listen=443, host="lab.example.org", certificate="c"
)
ACCESS = Access(
    mode=AccessMode.ENFORCE,
    allowed=(
        Allowed(source="wards", addresses=("10.10.30.0/24",)),
        Allowed(source="office", protocol="tcp", ports=(22, 22), addresses=("10.10.40.0/24",)),
    ),
)
LOSS = timedelta(minutes=5)
LAB = {
    "depends_on": frozenset({"lab-db"}),
    "access": ACCESS,
    "backup": BackupPolicy(
        schedule=parse_schedule("02:30"), storage=b.NAS, keep=Retention(daily=7)
    ),
    "survive": Survival(data_loss_max=LOSS),
    "annotations": {"purpose": "Results of the laboratory", "owner": "Ani, extension 214"},
    "origin": Origin(file="services/lab.yaml"),
}


def plain_source():
    """Return the guests without features. More memory is pending in ``lab-1``."""
    wanted, found = [], []
    for vmid, (name, (service, index, node)) in enumerate(GUESTS.items(), start=10_000):
        options = {"memory": "6144", "ipconfig0": {"ip": f"10.10.20.{vmid % 100 + 11}/24"}}
        config = b.config(b.mark(service, index, vmid), options=options, nics=(b.nic(),))
        if name == "lab-1":
            old = {"memory": "4096"}
            config = replace(
                config,
                pending=frozenset(old),
                running_options=old,
                running=b.config(options=old),
            )
        wanted.append(b.desired_guest(service, index, name=name, options={"memory": "6144"}))
        found.append(b.guest(vmid, name=name, node=node, config=config))
    history = fold([CommitActive(at=b.NOW, commit=QUIET.commit, services=("lab",))])
    return b.plan_input(b.desired(*wanted), b.observed(*found), history)


def view():
    source = plain_source()
    plain, desired = view_of(source), source.desired
    features = {
        "lab": LAB,
        "billing": {"depends_on": frozenset({"lab"})},
        "gate": {"balancer": Balancer(routes=(ROUTE,))},
    }
    services = {
        name: replace(one, **features.get(name, {})) for name, one in desired.services.items()
    }
    desired = replace(desired, services=services, cluster=replace(desired.cluster, name="clinic"))
    load = Load(cpu=0.12, memory_used_bytes=5, memory_bytes=8)
    found = replace(
        plain.status,
        objects=(ObjectStatus(name="route/gate/lab", verdict=Converged()),),
        usage=Usage(guests=dict.fromkeys(source.observed.guests, load)),
        access=(_access(),),
        backups=tuple(
            BackupStatus(
                guest=name, state=BackupState.GOOD, newest_at=b.NOW - timedelta(hours=12.5)
            )
            for name in ("lab-1", "lab-2")
        ),
        survive=(_survive("lab-1", b.PVE1, b.PVE2), _survive("lab-2", b.PVE2, b.PVE3)),
    )
    return replace(
        plain,
        status=found,
        inputs=replace(source, desired=desired),
        uptime=_uptime(),
        pve_url="https://pve1.test:8006",
    )


def view_of(source):
    """Return a daemon that has just read this cluster, and planned for it."""
    plan, observed = planner.plan(source), source.observed
    read_at = dict.fromkeys(observed.guests, b.NOW)
    found = replace(
        QUIET,
        at=b.NOW,
        observed_at=b.NOW,
        reconciled_at=b.NOW,
        nodes=status.nodes(source.desired, observed),
        subjects=status.subjects(source.desired, observed, source.history, plan),
        unmanaged=plan.unmanaged,
        awaiting_approval=plan.awaiting_approval,
        open_commits=tuple(source.history.incomplete_commits.values()),
        facts=Facts(read_at={Fact.CLUSTER: b.NOW}, of_guests={Fact.CONFIGURATION: read_at}),
    )
    return replace(VIEW, now=b.NOW, status=found, inputs=source, plan=plan, compare=comparison)


def _access():
    return AccessStatus(
        service="lab",
        declared=ACCESS,
        is_enforced=True,
        switched_off=(),
        paths=(),
        gaps=(),
        setup="",
        proof=None,
        blocked_at=None,
        internet="",
        is_due=False,
    )


def _survive(guest, node, target):
    return SurviveStatus(
        guest=guest,
        service="lab",
        node=node,
        state=SurviveState.READY,
        targets=(target,),
        copied_at=b.NOW - timedelta(seconds=40),
        data_loss_max=LOSS,
    )


def _uptime():
    """Return 28 days with one outage, two reboots, and half a day without qlop."""
    uptime, first = ServiceUptime(), b.NOW.date() - timedelta(days=27)
    uptime.follow({service: ServiceState.UP for service, _, _ in GUESTS.values()}, first)
    for number in range(28):
        day, hours = first + timedelta(days=number), {9: 12, 27: 15}.get(number, 24)
        state = {5: ServiceState.PLANNED, 16: ServiceState.DOWN, 19: ServiceState.PLANNED}.get(
            number
        )
        seconds = {None: 0, ServiceState.PLANNED: 90, ServiceState.DOWN: 2400}[state]
        uptime.count(day, hours * 3600 - seconds, {})
        uptime.count(day, seconds, {state: ["lab", "lab-db"]} if state else {})
    return uptime
