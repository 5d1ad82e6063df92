"""Show the status: the four parts of the briefing, and on request the tables."""

from collections.abc import Callable
from datetime import datetime, timedelta

from qlop.features.backups.show.backups import backup_document, dependent_rows
from qlop.features.drain.show.drain import drain_lines, failure_lines
from qlop.features.dumps.show.dumps import summary_document, summary_rows
from qlop.features.gateways.show import gateways
from qlop.features.survive.show.outlook import outlook_document, outlook_lines
from qlop.model.guest.guest import GuestKind
from qlop.model.ids import NodeName, VmId
from qlop.model.messages.text import sentence
from qlop.model.observed.unmanaged import Unmanaged
from qlop.model.orders.orders import Accept
from qlop.model.plan.plan import Planned
from qlop.model.status.checked import boot_proof, checked_guests
from qlop.model.status.commit_outcomes import awaiting_boot
from qlop.model.status.down import outages
from qlop.model.status.guest_record import GuestRecord, GuestRecords
from qlop.model.status.guests_alone import each_alone
from qlop.model.status.needs import Need
from qlop.model.status.outage import Outage
from qlop.model.status.problem import Problem, Proof
from qlop.model.status.renamed_guests import labels_of
from qlop.model.status.status import ObjectStatus, Status, SubjectStatus
from qlop.model.text.duration import age_text
from qlop.model.text.json_value import Document, Plain, json_value
from qlop.model.text.labelled import labelled
from qlop.model.text.line import Line, Span, Tone, in_zone, line, plain
from qlop.model.text.wrap import narrow_table, wrapped
from qlop.model.times.local_time import local_text
from qlop.model.units import counted
from qlop.model.verdict import SubjectVerdict, is_old_name
from qlop.reporting.descriptions.commit import commit_text, short_revision
from qlop.reporting.descriptions.order import order_document, order_lines, order_text, with_end
from qlop.reporting.descriptions.request_commit import commits_behind
from qlop.reporting.problems.accepted import problem_document
from qlop.reporting.problems.find import of_guests_in_lost_networks
from qlop.reporting.render import status_tables as tables
from qlop.reporting.render.finding import finding_document, finding_lines, once_each
from qlop.reporting.render.guest_checks import shown_health
from qlop.reporting.render.guest_record import record_document
from qlop.reporting.render.plan import approval_document, matching_text, verdict_document
from qlop.reporting.render.shown_parts import ShownParts, not_checked_text
from qlop.reporting.render.status.briefing.briefing import Briefing, briefing_of
from qlop.reporting.render.status.briefing.lines import SHOW_ALL, briefing_lines
from qlop.reporting.render.status.guest_section import guests_lines
from qlop.reporting.render.status.situation import Situation, situation_of
from qlop.reporting.render.status_tables import unmanaged_lines as unmanaged_lines  # noqa: PLC0414 - for `--unmanaged`
from qlop.watch.protections.show import summary, updates
from qlop.watch.risks.show import report as risks
from qlop.watch.risks.show.labelled import labelled_report

SCREEN_LINES = 23
"""A terminal has 24 lines, and the prompt takes one."""


def status_lines(
    status: Status,
    *,
    now: datetime,
    stale_after: timedelta,
    is_whole: bool = False,
    since: datetime | None = None,
) -> list[Line]:
    """Return the status in 80 columns. Data older than ``stale_after`` is marked as old.

    With ``is_whole``, no list is shortened, and the tables follow. DONE begins at ``since``.
    """
    situation = situation_of(status, now=now, is_old=False)
    briefing = briefing_of(situation, since=since, stale_after=stale_after)
    return situation_lines(situation, briefing, is_whole=is_whole)


def situation_lines(situation: Situation, briefing: Briefing, *, is_whole: bool) -> list[Line]:
    """Return ``status_lines`` for a caller that also needs the briefing."""
    status, now = situation.status, situation.now
    if status.risks is not None and status.has_no_manifests:
        safe = situation.parts.lines(risks.TITLE, lambda: _safe_lines(status, is_whole=is_whole))
        return wrapped(_without_manifests(status, [*_not_checked_lines(situation), *safe]))
    parts = situation.parts
    footer = parts.lines("the footer", lambda: wrapped(_footer(situation, is_whole=is_whole)))
    height = None if is_whole else SCREEN_LINES - len(footer)
    lines = parts.lines(
        "the four parts",
        lambda: briefing_lines(
            briefing,
            now=now,
            zone=status.zone,
            height=height,
            labels=situation.labels,
            parts=parts,
        ),
    )
    if not is_whole:
        return [*lines, *footer]
    for title, work in _tables(situation).items():
        if section := parts.lines(title, work):
            shown = [line(), line(Span(title, Tone.STRONG)), *labelled(section, situation.labels)]
            lines += wrapped(in_zone(shown, status.zone, now))
    return [*lines, line(), *footer]


def _not_checked_lines(situation: Situation) -> list[Line]:
    if not situation.not_checked:
        return []
    return [line("  ", Span(not_checked_text(situation.not_checked), Tone.WARN))]


def _safe_lines(status: Status, *, is_whole: bool) -> list[Line]:
    if status.risks is None:
        return []
    lines = summary.lines(status.protections, is_whole=is_whole)
    if status.has_no_manifests:  # That status has no list of problems.
        lines += summary.fault_lines(status.protections)
    lines = in_zone(lines, status.zone, status.at)
    report = labelled_report(status.risks, labels_of(status))
    return [*risks.report_lines(report, is_whole=is_whole), *lines]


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


def _tables(situation: Situation) -> dict[str, Callable[[], list[Line]]]:
    """Return the sections that describe the cluster, by title."""
    status, now = situation.status, situation.now
    kept = [one for one in situation.problems if one.hold and one.need is Need.INFO]
    return {
        risks.TITLE: lambda: [*_not_checked_lines(situation), *_safe_lines(status, is_whole=True)],
        "Accepted risks (to end one: `qlop revoke ID`)": lambda: [
            line("  ", Span(one.id, Tone.DIM), f"  {order_text(one, situation.labels)}")
            for one in status.orders
            if isinstance(one, Accept)
        ],
        "Kept": lambda: [
            line(f"  {', '.join(problem.subjects)}: {problem.message} {problem.remedy}")
            for problem in kept
        ],
        "Maintenance": lambda: drain_lines(status.drains),
        "Orders (to end one: `qlop revoke ID`)": lambda: order_lines(
            with_end(status.listed_orders), now=now, labels=situation.labels
        ),
        "Guests": lambda: guests_lines(situation),
        "Nodes": lambda: tables.nodes_lines(status),
        "If a node fails": lambda: (
            outlook_lines(status.survive, now) + failure_lines(status.node_failures)
        ),
        "Rebalancing": lambda: [line("  ", status.balance)] if status.balance else [],
        "Other objects": lambda: tables.objects_lines(status),
        "Database dumps": lambda: narrow_table(summary_rows(status.dumps, now)),
        "VPN and WAF": lambda: narrow_table(gateways.summary_rows(status)),
        "Backups": lambda: [line(f"  {names}: {text}") for names, text in dependent_rows(status)],
        "Snapshots by people": lambda: tables.snapshots_lines(situation.records, now),
        "Notes": lambda: [
            line("  ", *shown)
            for finding in once_each(status.findings)
            for shown in finding_lines(finding)
        ],
    }


def _footer(situation: Situation, *, is_whole: bool) -> list[Line]:
    """Return how many guests match, the manifests in force, and the age of the data."""
    status, now = situation.status, situation.now
    guests = status.wanted - sum(is_old_name(guest.verdict) for guest in status.subjects)
    matching = f"{matching_text(status.ready, guests, len(situation.not_adopted()))}."
    more = "" if is_whole else f"Details: {SHOW_ALL}"
    read = f" · read {age_text(now - status.observed_at)} ago" if status.observed_at else ""
    if status.only_watches:
        watched = (
            counted(len(status.unmanaged), "guest") if situation.is_current else "the cluster"
        )
        return [
            line(Span(f"qlop watches {watched}, and changes nothing. {more}".strip(), Tone.DIM)),
            line(Span(f"watcher{read} · now {local_text(now, status.zone)}", Tone.DIM)),
        ]
    role = "active" if status.leading else "standby: another qlop is active"
    texts = (
        f"{matching if situation.is_current and not situation.not_checked else ''} {more}".strip(),
        commit_text(status.commit) if status.commit is not None else "",
        f"revision {short_revision(status)} · {role}{read} · now {local_text(now, status.zone)}",
    )
    return [line(Span(text, Tone.DIM)) for text in texts if text]


def briefing_document(situation: Situation, briefing: Briefing) -> Document:
    """Return ``status_document`` with the four parts, as ``qlop status --json`` prints it."""
    status = situation.status
    parts = situation.parts
    lists: dict[str, Callable[[], Plain]] = {
        "down": lambda: json_value(_down(situation)),
        "all_guests": lambda: [*map(record_document, _records_alone(situation))],
        "problems": lambda: [*map(problem_document, (*situation.problems, *_folded(situation)))],
    }
    document = status_document(status, parts)
    document["checked_guests"] = parts.make(
        "checked_guests", lambda: json_value(checked_guests(status, situation.records)), None
    )
    document |= {key: parts.make(key, work, []) for key, work in lists.items()}
    document["briefing"] = json_value(briefing)
    if situation.not_checked or parts.failed:
        document["lacks_plan"] = status.lacks_plan
        document["not_checked"] = [*situation.not_checked]
        document["not_shown"] = [*dict.fromkeys(parts.failed)]
    return document


def _records_alone(situation: Situation) -> GuestRecords:
    alone = each_alone(situation.status)
    return situation.records if alone is situation.status else GuestRecords(alone)


def _folded(situation: Situation) -> list[Problem]:
    return of_guests_in_lost_networks(situation.status, situation.now)


def _down(situation: Situation) -> list[Outage | None]:
    folded = [problem.outage for problem in _folded(situation) if problem.outage is not None]
    if situation.status.only_watches:
        return [*situation.outages.values(), *folded]
    broken = (problem for problem in situation.problems if problem.proof is Proof.PROTECTION)
    return [
        *outages(situation.status),
        *(problem.outage for problem in broken if problem.fails_probe),
        *folded,
    ]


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


def status_document(status: Status, parts: ShownParts | None = None) -> Document:
    """Return the status for JSON. A list is empty if ``parts`` has it as failed."""
    records = GuestRecords(status)
    make = (parts or ShownParts()).make

    def listed(key: str, work: Callable[[], Plain]) -> Document:
        return {key: make(key, work, [])}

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
        **listed("down", lambda: json_value(outages(status))),
        "zone": status.zone,
        "nodes": json_value(status.nodes),
        **listed(
            "guests",
            lambda: [
                _subject_document(status, guest, records.of(guest)) for guest in status.subjects
            ],
        ),
        **listed(
            "awaiting_boot",
            lambda: [*dict.fromkeys(outcome.guest for outcome in awaiting_boot(status))],
        ),
        **listed("objects", lambda: [_object_document(item) for item in status.objects]),
        **listed("dumps", lambda: [summary_document(dump) for dump in status.dumps]),
        "unmanaged": json_value(status.unmanaged),
        **listed(
            "gateways", lambda: [gateways.summary_document(gateway) for gateway in status.gateways]
        ),
        "unknown": json_value(status.unknown),
        **listed("findings", lambda: [finding_document(finding) for finding in status.findings]),
        "gaps": [*status.gaps],
        **listed("orders", lambda: [order_document(order) for order in status.orders]),
        **listed("planned_orders", lambda: [*map(order_document, status.planned_orders)]),
        **listed("asks", lambda: [_ask(planned, status) for planned in status.awaiting_approval]),
        **listed("offers", lambda: [approval_document(planned) for planned in status.offers]),
        "node_failures": json_value(status.node_failures),
        "risks": json_value(status.risks),
        **listed("protections", lambda: [*summary.documents(status.protections)]),
        **listed("updates", lambda: [*updates.documents(status.protections)]),
        **listed(
            "survive", lambda: [outlook_document(outlook, status.at) for outlook in status.survive]
        ),
        "balance": status.balance,
        "balance_hold": json_value(status.balance_hold),
        "drains": json_value(status.drains),
        "fuses": json_value(status.fuses),
        "schedule": json_value(status.nights.changes),
        "fuse_limit": status.fuse_limit,
        "windows": json_value(status.windows),
        **listed("backups", lambda: backup_document(status)),
    }


def _subject_document(status: Status, subject: SubjectStatus, record: GuestRecord) -> Document:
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
        "health": json_value(subject.health or shown_health(record)),
        "boot_proof": json_value(boot_proof(status, record)),
        "works": json_value(subject.works),
        "addresses": json_value(record.addresses),
        "inflight": _inflight_document(subject),
        **({"pending": [*subject.pending]} if subject.pending else {}),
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


def _ask(planned: Planned, status: Status) -> Document:
    """Return a request for an approval. Its text ends with the commits behind it."""
    document = approval_document(planned)
    for index, commit in enumerate(commits_behind(planned, status, status.desired)):
        assert isinstance(document["text"], list), "it is a list of lines"
        word = "or" if index else "from"
        document["text"] += plain([line(f"  {word} {commit_text(commit)}")]).splitlines()
    return document
