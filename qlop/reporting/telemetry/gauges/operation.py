"""The gauges of qlop's own work: cycles, manifests and orders."""

from qlop.model.messages.finding import Severity
from qlop.model.orders.endless import written_end
from qlop.model.orders.orders import OrderKind, kind_of
from qlop.model.status.fleet_report import COMMIT_WAITING, REPORTS_FAILED
from qlop.model.status.guest_record import GuestRecords
from qlop.model.status.outage import Cause
from qlop.model.status.silences import Silences
from qlop.model.status.status import NOTIFICATION_FAILED, STANDBY_NOT_READY, Status
from qlop.model.subject import SubjectKind
from qlop.model.text.gauge import Series, StatusGauge, counting, single, timestamp
from qlop.model.verdict import Held
from qlop.reporting.problems.find import of_guests_in_lost_networks, problems_of


def _seconds_left(status: Status) -> Series:
    for kind in OrderKind:
        ends = [written_end(order.until) for order in status.orders if kind_of(order) is kind]
        yield (kind.value,), (max(ends, default=status.at) - status.at).total_seconds()


def _problems(status: Status) -> Series:
    found = [*problems_of(status), *of_guests_in_lost_networks(status)]
    alarms = (problem for problem in found if problem.is_alarm)
    return {(alarm.code, alarm.subject, alarm.topic.value): 1 for alarm in alarms}.items()


def _silenced(status: Status) -> Series:
    if all(silence.has_ended(status.at) for silence in status.silences):
        return ()
    silences = Silences(status)
    found = [*problems_of(status), *of_guests_in_lost_networks(status)]
    alarms = [problem for problem in found if problem.is_alarm]
    labels = {(alarm.code, alarm.subject) for alarm in alarms if alarm.silenced}
    sent = {subject for alarm in alarms if not alarm.silenced for subject in alarm.subjects}
    for route in _held_routes(status) - sent:
        if silences.covering(Cause.ROUTE_DOWN.value, (route,), status.at):
            labels.add(("route", route))
    for guest in GuestRecords(status):
        is_missing = guest.outage is not None and guest.outage.cause is Cause.MISSING
        if not is_missing and silences.of_guest(guest, status.at):
            labels.add(("guest", guest.name))
    for service in {guest.service for guest in status.subjects}:
        if silences.of_service(service, status.at):
            labels.add(("service", service))
    for node in status.nodes:
        if silences.of_node(node.name, status.at):
            labels.add(("node", node.name))
    return dict.fromkeys(sorted(labels), 1).items()


def _held_routes(status: Status) -> set[str]:
    """Return the routes that ``qlop_objects`` counts as held. A dead guest holds its route too."""
    return {
        found.name
        for found in status.objects
        if found.name.startswith(f"{SubjectKind.ROUTE.value}/")
        and isinstance(found.verdict, Held)
        and not found.verdict.is_intended
    }


GAUGES = (
    StatusGauge(
        "silenced",
        "1 for each series of `qlop_problem` that a silence covers. With the `code` `guest`,"
        " `service` or `node`, 1 for each of these whose outages are silenced. With `route`,"
        " 1 for each held route that is silenced.",
        ("code", "subject"),
        _silenced,
    ),
    StatusGauge(
        "problem",
        "1 for each problem that needs a person, also for an outage. Notifications tell of the"
        " same problems, but only once of a silent network and its guests. An accepted risk has no series.",
        ("code", "subject", "topic"),
        _problems,
    ),
    single(
        "last_observation_timestamp_seconds",
        "When qlop last read the whole cluster; 0 if it never did.",
        lambda status: timestamp(status.observed_at),
    ),
    single(
        "last_reconcile_timestamp_seconds",
        "Time of the last successful cycle; 0 if none.",
        lambda status: timestamp(status.reconciled_at),
    ),
    single(
        "stalled",
        "1 while qlop can't change anything; `qlop status` says why. Refused manifests"
        " stall nothing while the last valid ones stay in force.",
        lambda status: status.stops_orders,
    ),
    single(
        "leading",
        "1 while this daemon holds the lease, which allows it to make changes. A watcher needs none, and has 1.",
        lambda status: status.leading,
    ),
    single(
        "standby_not_ready",
        "1 while the hot standby of this qlop could not take over.",
        lambda status: any(finding.code == STANDBY_NOT_READY for finding in status.findings),
    ),
    StatusGauge(
        "desired_revision_info",
        "Always 1; the label is the active revision of the manifests.",
        ("revision",),
        lambda status: [((status.revision,), 1)] if status.revision is not None else [],
    ),
    StatusGauge(
        "desired_commit_info",
        "Always 1; the labels have the commit with the active manifests, and its author.",
        ("commit", "author"),
        lambda status: [((status.commit.id, status.commit.author), 1)] if status.commit else [],
    ),
    single(
        "manifests_refused",
        "1 while the newest manifests, or their commit, are refused.",
        lambda status: status.refused is not None,
    ),
    single(
        "commit_waiting",
        "1 while the newest commit has not passed in the previous ring.",
        lambda status: any(finding.code == COMMIT_WAITING for finding in status.findings),
    ),
    single(
        "fleet_reports_failing",
        "1 while reports can't be exchanged with the other clusters.",
        lambda status: any(finding.code == REPORTS_FAILED for finding in status.findings),
    ),
    counting(
        "findings",
        "Number of errors, warnings and notes about the newest manifests and plan, by severity.",
        lambda status: (finding.severity for finding in status.findings),
        severity=Severity,
    ),
    single(
        "notifications_failing",
        "Destinations whose last notification has failed, plus 1 if notifications can't be saved.",
        lambda status: sum(finding.code == NOTIFICATION_FAILED for finding in status.findings),
    ),
    single(
        "actions_inflight",
        "Running actions, and actions with unknown result.",
        lambda status: sum(bool(one.inflight or one.waits_for_node) for one in status.subjects),
    ),
    counting(
        "orders",
        "Active orders of people, by kind.",
        lambda status: map(kind_of, status.orders),
        kind=OrderKind,
    ),
    StatusGauge(
        "orders_seconds_left",
        "Seconds until the last order of this kind ends; 0 if there is none.",
        ("kind",),
        _seconds_left,
    ),
    single(
        "approvals_wanted",
        "Actions waiting for an approval.",
        lambda status: len(status.awaiting_approval),
    ),
    StatusGauge(
        "approval_waiting",
        "1 for each guest or object with an action that waits for an approval.",
        ("subject",),
        lambda status: {(one.action.subject,): 1 for one in status.awaiting_approval}.items(),
    ),
    single(
        "fuses_blown",
        "Number of fuses that hold the plan, because it would interrupt or remove"
        " too many guests.",
        lambda status: sum(fuse.opening is None for fuse in status.fuses),
    ),
)
