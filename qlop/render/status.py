"""Show the status: whether all is well, what needs a person, and then nodes and guests."""

import sys
from collections import Counter
from datetime import datetime, timedelta

from qlop.features.backups.show.backups import backup_document, dependent_rows
from qlop.features.drain.show.drain import drain_lines, failure_lines
from qlop.features.dumps.show.dumps import summary_document, summary_rows
from qlop.features.gateways.show import gateways
from qlop.features.risks.show import report as risks
from qlop.features.survive.show.outlook import outlook_document, outlook_lines
from qlop.model.features.drain import DrainState
from qlop.model.finding import Severity
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.health import Condition
from qlop.model.ids import NodeName, VmId
from qlop.model.local_time import local_text
from qlop.model.observed.unmanaged import Unmanaged
from qlop.model.outage import CLUSTER, Cause, outages
from qlop.model.status import ObjectStatus, Status, SubjectStatus
from qlop.model.text import sentence
from qlop.model.units import counted
from qlop.model.verdict import SubjectVerdict
from qlop.render import by_hand
from qlop.render import status_problems as problems
from qlop.render import status_tables as tables
from qlop.render.commit import commit_text, short_revision
from qlop.render.finding import finding_document, finding_lines
from qlop.render.order import order_document, order_lines, with_end
from qlop.render.page.situation import Situation, situation_of
from qlop.render.plan import approval_document, matching_text, verdict_document
from qlop.render.status_tables import unmanaged_lines as unmanaged_lines  # noqa: PLC0414 - for `--unmanaged`
from qlop.text.duration import age_text
from qlop.text.json_value import Document, Plain, json_value
from qlop.text.line import Line, Span, Tone, in_zone, line
from qlop.text.wrap import narrow_table, wrapped

ROWS_SHOWN = 5
"""Longer lists end with a count, so that the first lines stay on the screen."""
GUESTS_SHOWN = 20


def status_lines(
    status: Status, *, now: datetime, stale_after: timedelta, is_whole: bool = False
) -> list[Line]:
    """Return the status in 80 columns. Data older than ``stale_after`` is marked as old.

    With ``is_whole``, no list is shortened.
    """
    safe = risks.report_lines(status.risks, is_whole=is_whole) if status.risks else []
    if safe and status.has_no_manifests:
        return wrapped(_without_manifests(status, safe))
    situation = situation_of(status, now=now, is_old=False)
    limit = sys.maxsize if is_whole else ROWS_SHOWN
    needed, waiting = problems.problems(situation)
    sick = problems.with_health(situation, Condition.UNHEALTHY)
    unknown = problems.with_health(situation, Condition.UNKNOWN)
    findings = sorted(status.findings, key=lambda one: one.severity is not Severity.ERROR)
    urgent = [one for one in findings if one.severity is not Severity.INFO]
    blocked = [one for one in status.drains if one.state is DrainState.BLOCKED]
    count = len(needed) + len(urgent) + len(blocked)
    count += sum(one.is_unhealthy for one in status.subjects)
    orders = with_end(status.orders)
    sections = {
        "Down": problems.item_lines(problems.outage_items(situation), limit, Tone.BAD),
        "Problems": [
            *problems.item_lines(needed, limit),
            *(line("  ", *shown) for one in urgent[:limit] for shown in finding_lines(one)),
            *tables.more_lines(len(urgent) - limit),
        ],
        "Not healthy": problems.item_lines(sick, limit),
        "Health unknown": problems.item_lines(unknown, limit),
        "Waiting for approval": problems.request_lines(status.awaiting_approval, limit),
        "Changed in PVE": by_hand.status_lines(status, now)[:limit],
        "Maintenance": drain_lines(status.drains),
        "Waiting": problems.item_lines(waiting, limit),
        "Waiting for deletion": problems.item_lines(
            problems.deletions(status.subjects, now), limit
        ),
        "Orders (to end one: `qlop revoke ID`)": order_lines(orders[: 2 * limit], now=now)
        + tables.more_lines(len(orders) - 2 * limit),
        risks.TITLE: safe,
        **_inventory(situation, limit, is_whole=is_whole),
        "Notes": [shown for one in findings if one not in urgent for shown in finding_lines(one)],
    }
    lines = _headlines(situation, count, stale_after)
    for title, section in sections.items():
        if section:
            lines += [line(), line(Span(title, Tone.STRONG)), *section]
    return wrapped(in_zone([*lines, line(), *_footer(status, now)], status.zone, now))


def _without_manifests(status: Status, safe: list[Line]) -> list[Line]:
    """Return the risks, and then why qlop manages no guest."""
    return [
        line(Span(risks.TITLE, Tone.STRONG)),
        *safe,
        line(),
        line(Span("qlop manages no guest", Tone.STRONG)),
        *(
            line("  ", sentence(f"{text[0].upper()}{text[1:]}"))
            for one in status.findings
            for text in filter(None, (one.message, one.hint))
        ),
    ]


def _inventory(situation: Situation, limit: int, *, is_whole: bool) -> dict[str, list[Line]]:
    """Return the sections that describe the cluster, by title."""
    status, now = situation.status, situation.now
    dumps = summary_rows(status.dumps, now)
    if situation.is_current:  # The others are among the problems.
        dumps = [row for row in dumps if all(cell.tone is not Tone.BAD for cell in row)]
    return {
        "Guests": tables.guests_lines(situation, max(limit, GUESTS_SHOWN)),
        "Nodes": tables.nodes_lines(status),
        "If a node fails": outlook_lines(status.survive, now) + failure_lines(status.node_failures)
        if is_whole
        else [],
        "Rebalancing": [line("  ", status.balance)] if status.balance else [],
        "Other objects": tables.objects_lines(status.objects, limit, is_whole=is_whole),
        "Database dumps": narrow_table(dumps),
        "VPN and WAF": narrow_table(gateways.summary_rows(status)),
        "Backups": [line(f"  {names}: {text}") for names, text in dependent_rows(status)],
        "Unknown whether managed": tables.unmanaged_lines(status.unknown[:limit])
        + tables.more_lines(len(status.unknown) - limit),
        "Unmanaged": tables.unmanaged_lines(status.unmanaged[:limit])
        + tables.more_lines(len(status.unmanaged) - limit),
    }


def _headlines(situation: Situation, count: int, stale_after: timedelta) -> list[Line]:
    """Return why the status can't be trusted. Else say whether all is well."""
    status, cluster = situation.status, situation.outages.get(CLUSTER)
    lines = []
    if status.observed_at is None:
        lines.append(line(Span("The cluster has not been read yet.", Tone.BAD)))
    elif (age := situation.now - status.observed_at) > stale_after:
        text = f"The following data is OLD: the cluster was read {age_text(age)} ago."
        lines.append(line(Span(text, Tone.BAD)))
    if cluster is not None:
        lines.append(line(Span(cluster.message, Tone.BAD)))
        lines += [line("  ", text) for text in (cluster.detail, cluster.remedy) if text]
    elif situation.outages or not (lines or status.stalled):
        lines.append(_summary(situation, count))
    if status.stalled and situation.is_current:
        lines.append(line(Span("Stalled: ", Tone.BAD), status.stalled))
    return lines


def _summary(situation: Situation, count: int) -> Line:
    """Return in one line whether all is well. ``count`` is the number of problems."""
    status = situation.status
    matching = f"{matching_text(status.ready, status.wanted, len(situation.not_adopted()))}."
    if situation.outages:
        nouns = {Cause.NODE_OFFLINE: "node", Cause.ROUTE_DOWN: "route"}
        down = Counter(nouns.get(one.cause, "guest") for one in situation.outages.values())
        parts = ", ".join(counted(number, noun) for noun, number in down.items())
        return line(Span(f"DOWN: {parts}. ", Tone.BAD), matching)
    needed = {"problem": count, "approval": len(status.awaiting_approval)}
    if parts := ", ".join(counted(number, noun) for noun, number in needed.items() if number):
        return line(Span(f"Needs attention: {parts}. ", Tone.WARN), matching)
    unsure = (Condition.UNKNOWN, Condition.UNHEALTHY)  # An unhealthy one is being changed.
    if unknown := sum(len(problems.with_health(situation, one)) for one in unsure):
        return line(Span(f"Health unknown: {counted(unknown, 'guest')}. ", Tone.WARN), matching)
    kept = {one.name for one in status.subjects if one.is_kept}
    if status.drains or not all(one.is_ready or one.name in kept for one in status.everything):
        return line(Span("Changes are under way or waiting. ", Tone.CHANGE), matching)
    if objection := risks.objection(status.risks):
        return line(Span(f"{objection} ", Tone.WARN), matching)
    return line(Span("All is well. ", Tone.GOOD), matching)


def _footer(status: Status, now: datetime) -> list[Line]:
    """Return the age of the data, and the manifests in force."""
    read = f"read {age_text(now - status.observed_at)} ago · " if status.observed_at else ""
    role = "active" if status.leading else "standby: another qlop is active"
    texts = [
        *([commit_text(status.commit)] if status.commit is not None else []),
        f"revision {short_revision(status)} · {role}",
        f"{read}now {local_text(now, status.zone)}",
    ]
    return [line(Span(text, Tone.DIM)) for text in texts]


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
        "risks": json_value(status.risks),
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
    action = subject.inflight or subject.waits_for_node
    if action is None:
        return None
    intended = action.intended
    return {
        "action": intended.action,
        "verb": intended.verb.value,
        "summary": intended.summary,
        "since": json_value(intended.at),
        "upid": action.upid,
        "ambiguous": action.ambiguous,
    }
