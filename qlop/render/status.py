"""Show the status of the cluster, its nodes and its guests."""

from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import assert_never

from qlop.features.backups.show.backups import backup_document, dependent_rows, problem_rows
from qlop.features.drain.show.drain import drain_lines
from qlop.features.drain.show.node_failure import failure_lines
from qlop.features.dumps.show.dumps import summary_document, summary_rows
from qlop.features.gateways.show import gateways
from qlop.features.survive.show.outlook import outlook_document, outlook_lines
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.health import Condition
from qlop.model.ids import NodeName, VmId
from qlop.model.local_time import local_text, utc_text
from qlop.model.observed.unmanaged import Unmanaged
from qlop.model.outage import CLUSTER, Outage, outages, with_guests
from qlop.model.plan.verdict import Act, Converged, Held, Hold, SubjectVerdict, held_in
from qlop.model.status import NodeStatus, ObjectStatus, Status, SubjectStatus
from qlop.model.text import names_text
from qlop.model.units import counted
from qlop.render.commit import commit_text
from qlop.render.finding import finding_document, findings_lines
from qlop.render.order import order_document, order_lines, with_end
from qlop.render.plan import approval_document, approval_lines, fuse_lines, short, verdict_document
from qlop.text.duration import age_text
from qlop.text.folded_files import fold_files
from qlop.text.json_value import Document, Plain, json_value
from qlop.text.line import Line, Span, Tone, line, table
from qlop.text.time_zone import in_zone

GIB = 1024**3
CONDITION_WORDS = {
    Condition.HEALTHY: "healthy",
    Condition.UNHEALTHY: "unhealthy",
    Condition.UNKNOWN: "health unknown",
}
NO_QUORUM = "The cluster has no quorum: qlop only observes."
_MAY_EXIST = frozenset({Hold.OBSERVATION_INCOMPLETE, Hold.CONFIG_UNREAD, Hold.AMBIGUOUS})
"""With these holds a guest may exist although it was not seen."""
UNMANAGED_SHOWN = 10
"""The status lists so many unmanaged guests. ``--unmanaged`` lists all."""
MESSAGE_LENGTH_MAX = 100
"""Longer messages are shortened in tables. `qlop explain` shows them in full."""


def status_lines(status: Status, *, now: datetime, stale_after: timedelta) -> list[Line]:
    """Return the whole status. Data older than ``stale_after`` is marked as old."""
    clock = Span(f" · now {local_text(now, status.zone)}", Tone.DIM)
    lines = [headline(status), line(*freshness(status, now=now, stale_after=stale_after), clock)]
    if status.commit is not None:
        lines.append(line(commit_text(status.commit)))
    if status.stalled:
        lines.append(line(Span("Stalled: ", Tone.BAD), status.stalled))
    elif not status.quorate:
        lines.append(line(Span(NO_QUORUM, Tone.BAD)))
    down = [outage for outage in outages(status) if outage.subject != CLUSTER]
    listed = {outage.subject for outage in down}
    others = [subject for subject in status.subjects if subject.name not in listed]
    lines += _outage_lines(down, status.zone)
    lines += [line(Span("gap: ", Tone.WARN), gap) for gap in status.gaps]
    lines += fuse_lines(status.fuses)
    objects = [(Span(item.name), *verdict_spans(item)) for item in fold_files(status.objects)]
    sections = {
        "Not healthy": _named_lines(unhealthy_rows(others, now)),
        "Orders": order_lines(with_end(status.orders), now=now),
        "Waiting for approval": approval_lines(status.awaiting_approval),
        "Nodes": nodes_lines(status),
        "Maintenance": drain_lines(status.drains),
        "Guests": subjects_lines(status.subjects),
        "If a node fails": outlook_lines(status.survive, now)
        + failure_lines(status.node_failures),
        "Rebalancing": [line("  ", status.balance)] if status.balance else [],
        "Cluster": table(objects, indent="  "),
        "Database dumps": table(summary_rows(status.dumps, now), indent="  "),
        "VPN and WAF": table(gateways.summary_rows(status), indent="  "),
        "Backups": _named_lines([*problem_rows(status), *dependent_rows(status)]),
        "Waiting for deletion": _named_lines(deletion_rows(status.subjects, now)),
        "What you can do": _named_lines(remedy_rows(status.everything)),
        "Unknown whether managed": _first_lines(status.unknown, "qlop status --json"),
        "Unmanaged": _first_lines(status.unmanaged, "qlop status --unmanaged"),
    }
    for title, section in sections.items():
        if section:
            lines += [line(), line(Span(title, Tone.STRONG)), *section]
    if status.findings:
        lines += [line(), *findings_lines(status.findings)]
    return in_zone(lines, status.zone, now)


def _outage_lines(down: Sequence[Outage], zone: str) -> list[Line]:
    """Return a line for each node or guest that is down, with the reason."""
    lines = []
    for outage, guests in with_guests(down):
        detail = f"Its guests: {names_text(guests)}" if guests else outage.detail
        since = f" (since {local_text(outage.since, zone)})" if outage.since else ""
        lines.append(line(Span(f"Down: {outage.message}", Tone.BAD), f" {detail}{since}"))
    return lines


def _named_lines(rows: Sequence[tuple[str, str]]) -> list[Line]:
    return [line("  ", Span(names, Tone.STRONG), f": {text}") for names, text in rows]


def _first_lines(guests: Sequence[Unmanaged], command: str) -> list[Line]:
    """Return the first unmanaged guests, and the ``command`` that shows all."""
    lines = unmanaged_lines(guests[:UNMANAGED_SHOWN])
    more = len(guests) - UNMANAGED_SHOWN
    if more > 0:
        lines.append(line(Span(f"  and {more} more: {command}", Tone.DIM)))
    return lines


def unmanaged_lines(unmanaged: Sequence[Unmanaged]) -> list[Line]:
    """Return a row per unmanaged guest, with the reason."""
    rows = [
        (
            Span(str(guest.vmid)),
            Span(guest.name or "unnamed"),
            Span(guest.kind.noun),
            Span(guest.node),
            Span(guest.why, Tone.DIM),
        )
        for guest in unmanaged
    ]
    return table(rows, indent="  ")


def parse_unmanaged(document: Plain) -> tuple[Unmanaged, ...]:
    """Return the unmanaged guests in a ``status_document``."""
    rows = document if isinstance(document, list) else []
    return tuple(
        Unmanaged(
            vmid=VmId(vmid),
            name=str(row.get("name", "")),
            kind=GuestKind(row.get("kind")),
            node=NodeName(str(row.get("node", ""))),
            why=str(row.get("why", "")),
        )
        for row in rows
        if isinstance(row, dict) and isinstance(vmid := row.get("vmid"), int)
    )


def headline(status: Status) -> Line:
    """Return the number of converged guests, the revision, and whether this qlop is active."""
    is_good = status.ready == status.wanted and not status.stalled
    return line(
        *unhealthy_spans(status),
        Span(converged_text(status), Tone.GOOD if is_good else Tone.WARN),
        f" · revision {short_revision(status)}",
        " · active" if status.leading else " · standby: another qlop is active",
    )


def unhealthy_spans(status: Status) -> tuple[Span, ...]:
    """Return the number of running guests that do not work, empty if there is none."""
    count = sum(subject.is_unhealthy for subject in status.subjects)
    return (Span(f"unhealthy: {counted(count, 'guest')}", Tone.BAD), Span(" · ")) if count else ()


def converged_text(status: Status) -> str:
    """Return ``converged: N/N guests``."""
    return f"converged: {status.ready}/{status.wanted} guests"


def short_revision(status: Status) -> str:
    """Return the first digits of the active revision, or ``none``."""
    return status.revision[:12] if status.revision else "none"


def freshness(status: Status, *, now: datetime, stale_after: timedelta) -> list[Span]:
    """Return the age of the last observation and cycle, highlighted if too old."""
    if status.observed_at is None:
        return [Span("The cluster has not been read yet.", Tone.BAD)]
    parts = [_age_span("observed", now - status.observed_at, stale_after), Span(" · ")]
    if status.reconciled_at is None:
        return [*parts, Span("never reconciled", Tone.WARN)]
    return [*parts, _age_span("reconciled", now - status.reconciled_at, stale_after)]


def _age_span(word: str, age: timedelta, stale_after: timedelta) -> Span:
    if age > stale_after:
        return Span(f"{word} {age_text(age)} ago: the following data is OLD", Tone.BAD)
    return Span(f"{word} {age_text(age)} ago", Tone.DIM)


def nodes_lines(status: Status) -> list[Line]:
    """Return a row per node: its state, guests and assigned memory."""
    rows = [
        (
            Span(node.name),
            node_span(status, node),
            Span(counted(node.guests, "guest")),
            Span(memory_text(node)),
            Span(_load_text(status, node), Tone.DIM),
        )
        for node in status.nodes
    ]
    return table(rows, indent="  ")


def _load_text(status: Status, node: NodeStatus) -> str:
    load = status.usage.nodes.get(node.name)
    return f"CPU {load.cpu:.0%}, memory {load.memory_share:.0%}" if load and node.seen else ""


def node_span(status: Status, node: NodeStatus) -> Span:
    """Return whether a node is online, as far as that is known.

    After an incomplete observation a missing node is not reported as offline.
    """
    if node.seen and node.online:
        return Span("online", Tone.GOOD)
    if not node.seen or status.reconciled_at != status.at:
        return Span("not seen", Tone.WARN)
    return Span("OFFLINE", Tone.BAD)


def memory_text(node: NodeStatus) -> str:
    """Return how much of a node's memory is assigned to guests."""
    if not node.memory_bytes:
        return "memory not reported"
    return f"{node.memory_promised_bytes / GIB:.1f} of {node.memory_bytes / GIB:.1f} GiB assigned"


def subjects_lines(subjects: Sequence[SubjectStatus]) -> list[Line]:
    """Return a row per guest: its VMID, node, power and verdict."""
    rows = [
        (
            Span(subject.name),
            Span(str(subject.vmid or "-")),
            Span(subject.node or "-"),
            Span(power_text(subject)),
            *verdict_spans(subject),
        )
        for subject in subjects
    ]
    return table(rows, indent="  ")


def power_text(subject: SubjectStatus) -> str:
    """Return the power of a guest, and its health if it has checks: ``running, unhealthy``.

    ``absent`` means that the guest is known not to exist.
    """
    if subject.power is not None:
        health = subject.health
        condition = f", {CONDITION_WORDS[health.condition]}" if health is not None else ""
        return f"{subject.power.value}{condition}"
    held = held_in(subject.verdict)
    return "not seen" if held is not None and held.reason in _MAY_EXIST else "absent"


def unhealthy_rows(subjects: Sequence[SubjectStatus], now: datetime) -> list[tuple[str, str]]:
    """Return each guest that is not healthy, with the reason and since when.

    Guests that have failed come first, then those that are still starting.
    """
    return [
        (subject.name, f"{health.message}, for {age_text(now - health.since)}")
        for subject in sorted(subjects, key=lambda subject: not subject.is_unhealthy)
        if (health := subject.health) is not None and health.condition is not Condition.HEALTHY
    ]


def deletion_rows(subjects: Sequence[SubjectStatus], now: datetime) -> list[tuple[str, str]]:
    """Return each guest that will be destroyed, and when, the next one first."""
    kept = [
        (held.until, subject.name, subject.vmid)
        for subject in subjects
        if (held := held_in(subject.verdict)) is not None
        and held.reason is Hold.TOMBSTONED
        and held.until is not None
    ]
    return [
        (f"{name} ({vmid})", f"{age_text(until - now)} left, until {utc_text(until)}")
        for until, name, vmid in sorted(kept, key=lambda row: row[:2])
    ]


def remedy_rows(subjects: Sequence[SubjectStatus | ObjectStatus]) -> list[tuple[str, str]]:
    """Return each remedy, with the names of the subjects that it is for."""
    shared: dict[str, list[str]] = {}
    for subject in subjects:
        held = held_in(subject.verdict)
        if held is not None and held.remedy:
            shared.setdefault(held.remedy, []).append(subject.name)
    return [(names_text(names), remedy) for remedy, names in shared.items()]


def verdict_spans(subject: SubjectStatus | ObjectStatus) -> tuple[Span, Span]:
    """Return the verdict in one word, and its details."""
    running = subject.inflight.intended.summary if subject.inflight else ""
    match subject.verdict:
        case Converged(note=note):
            warnings = subject.warnings if isinstance(subject, SubjectStatus) else ()
            details = "; ".join(filter(None, (*warnings, note)))
            tone = Tone.WARN if warnings else Tone.DIM
            if isinstance(subject, SubjectStatus) and subject.is_unhealthy:
                return Span("unhealthy", Tone.BAD), Span(details, tone)
            return Span("converged", Tone.GOOD), Span(details, tone)
        case Act(actions=actions, held=held):
            reason = short(held.message, MESSAGE_LENGTH_MAX) if held else ""
            rest = f"; the remaining changes are held: {reason}" if held else ""
            planned = f"{counted(len(actions), 'action')} planned"
            return Span("acting", Tone.CHANGE), Span(f"{running or planned}{rest}")
        case Held(message=message, reason=hold):
            word = Span("in flight", Tone.CHANGE) if running else Span("held", Tone.WARN)
            details = f"{short(message, MESSAGE_LENGTH_MAX)} [{hold.value}]"
            return word, Span(running or details)
        case _ as never:
            assert_never(never)


def status_document(status: Status) -> Document:
    """Return the status for JSON."""
    return {
        "at": json_value(status.at),
        "cycle": status.cycle,
        "revision": status.revision,
        "commit": json_value(status.commit),
        "observed_at": json_value(status.observed_at),
        "reconciled_at": json_value(status.reconciled_at),
        "leading": status.leading,
        "acting": status.acting,
        "stalled": status.stalled,
        "quorate": status.quorate,
        "ready": status.ready,
        "wanted": status.wanted,
        "down": json_value(outages(status)),
        "zone": status.zone,
        "nodes": json_value(status.nodes),
        "guests": [_subject_document(subject) for subject in status.subjects],
        "objects": [_object_document(item) for item in status.objects],
        "dumps": [summary_document(dump) for dump in status.dumps],
        "unmanaged": json_value(status.unmanaged),
        "gateways": [gateways.summary_document(one) for one in status.gateways],
        "unknown": json_value(status.unknown),
        "findings": [finding_document(finding) for finding in status.findings],
        "gaps": [*status.gaps],
        "orders": [order_document(order) for order in status.orders],
        "asks": [approval_document(planned) for planned in status.awaiting_approval],
        "node_failures": json_value(status.node_failures),
        "survive": [outlook_document(one, status.at) for one in status.survive],
        "balance": status.balance,
        "drains": json_value(status.drains),
        "fuses": json_value(status.fuses),
        "windows": json_value(status.windows),
        "backups": backup_document(status),
    }


def _subject_document(subject: SubjectStatus) -> Document:
    verdict = SubjectVerdict(
        subject=subject.name,
        vmid=subject.vmid,
        verdict=subject.verdict,
        warnings=subject.warnings,
    )
    return {
        "name": subject.name,
        "service": subject.service,
        "index": subject.index,
        "orphan": subject.orphan,
        "node": subject.node,
        "power": json_value(subject.power),
        "health": json_value(subject.health),
        "inflight": _inflight_document(subject),
        **{key: value for key, value in verdict_document(verdict).items() if key != "subject"},
    }


def _object_document(item: ObjectStatus) -> Document:
    verdict = verdict_document(SubjectVerdict(subject=item.name, vmid=None, verdict=item.verdict))
    del verdict["subject"], verdict["vmid"]
    return {"name": item.name, "inflight": _inflight_document(item), **verdict}


def _inflight_document(subject: SubjectStatus | ObjectStatus) -> Document | None:
    if subject.inflight is None:
        return None
    intended = subject.inflight.intended
    return {
        "action": intended.action,
        "verb": intended.verb.value,
        "summary": intended.summary,
        "since": json_value(intended.at),
        "upid": subject.inflight.upid,
        "ambiguous": subject.inflight.ambiguous,
    }
