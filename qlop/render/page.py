"""Show the status as a web page: one HTML file without scripts or external content."""

from collections.abc import Iterable, Sequence
from datetime import datetime, timedelta
from html import escape as escape_html

from qlop.model.action.action_id import approval_key
from qlop.model.dump_status import DumpStatus
from qlop.model.event import Event
from qlop.model.finding import Finding
from qlop.model.observed.unmanaged import Unmanaged
from qlop.model.orders import approval_id
from qlop.model.status import NodeStatus, ObjectStatus, Status, SubjectStatus
from qlop.render.action import action_text
from qlop.render.commit import commit_text
from qlop.render.finding import SEVERITY_TONES
from qlop.render.formats.duration import age_text
from qlop.render.formats.line import Span, Tone, printable
from qlop.render.order import order_lines, with_end
from qlop.render.plan import IMPACT_TONES, IMPACT_WORDS, held_by
from qlop.render.recovery.backups import problem_rows
from qlop.render.recovery.dumps import summary_rows
from qlop.render.status import (
    NO_QUORUM,
    converged_text,
    deletion_rows,
    freshness,
    memory_text,
    node_span,
    power_text,
    remedy_rows,
    short_revision,
    unhealthy_rows,
    unhealthy_spans,
    verdict_spans,
)

REFRESH_S = 5
_STYLE = """
:root{color-scheme:light dark;--bg:#fff;--fg:#1b1f24;--dim:#66707a;--line:#d8dee4;
--good:#1a7f37;--warn:#9a6700;--bad:#cf222e;--change:#0969da}
@media(prefers-color-scheme:dark){:root{--bg:#0f1317;--fg:#e2e6ea;--dim:#8b949e;--line:#2b333b;
--good:#3fb950;--warn:#d29922;--bad:#ff6b61;--change:#58a6ff}}
body{font:15px/1.5 system-ui,sans-serif;background:var(--bg);color:var(--fg);max-width:72rem;
margin:2rem auto;padding:0 1rem}
h1{font-size:1.4rem;margin:0}h2{font-size:1rem;margin:2rem 0 .5rem}
table{border-collapse:collapse;width:100%}
th,td{text-align:left;padding:.3rem .8rem .3rem 0;border-bottom:1px solid var(--line);
vertical-align:top}
th{color:var(--dim);font-weight:500}
.good{color:var(--good)}.warn{color:var(--warn)}.bad,.remove{color:var(--bad);font-weight:600}
.change,.add{color:var(--change)}.dim{color:var(--dim)}.strong{font-weight:600}
.alarm{border:2px solid var(--bad);border-radius:.4rem;padding:.6rem .8rem;margin:1rem 0}
.num{font-variant-numeric:tabular-nums}meter{width:7rem}
footer{margin:2rem 0;color:var(--dim)}
"""


def status_page(
    status: Status | None,
    *,
    events: Sequence[Event],
    now: datetime,
    stale_after: timedelta,
    refused: str,
) -> str:
    """Return the page. ``refused`` says why the daemon is not ready, empty if it is.

    Data older than ``stale_after`` is marked as old, in red. So a daemon that hangs does not seem
    to work.
    """
    if status is None:
        alarm = _alarm("No data yet: no cycle has finished.", refused)
        return _frame("qlop: starting", ["<h1>qlop</h1>", alarm])
    title = "".join(span.text for span in unhealthy_spans(status)) + converged_text(status)
    is_good = status.ready == len(status.subjects) and not status.stalled and not refused
    age = _spans(freshness(status, now=now, stale_after=stale_after))
    revision = _number(short_revision(status))
    body = [
        f'<h1 class="{"good" if is_good else "warn"}">{escape(title)}</h1>',
        f"<p>{age} · revision {revision} · {'active' if status.leading else 'standby'}</p>",
        *([f"<p>{escape(commit_text(status.commit))}</p>"] if status.commit else []),
        *_alarms(status, refused),
        _named_list("Not healthy", unhealthy_rows(status.subjects, now)),
        _list(
            "Orders",
            [_spans(row).strip() for row in order_lines(with_end(status.orders), now=now)],
        ),
        _approvals(status),
        _nodes(status),
        _services(status.subjects),
        _subjects(status.subjects),
        _objects(status.objects),
        _dumps(status.dumps, now),
        _named_list("Backups", problem_rows(status)),
        _named_list("Waiting for deletion", deletion_rows(status.subjects, now)),
        _named_list("What you can do", remedy_rows(status.everything)),
        _unmanaged("Unknown whether managed", status.unknown),
        _unmanaged("Unmanaged", status.unmanaged),
        _findings(status.findings),
        _events(events, now),
    ]
    return _frame(f"qlop: {title}", body)


def _alarms(status: Status, refused: str) -> list[str]:
    found = []
    if status.stalled:
        found.append(_alarm("Stalled.", status.stalled))
    elif not status.quorate:
        found.append(_alarm(NO_QUORUM, ""))
    if refused and refused != status.stalled:
        found.append(_alarm("Not ready.", refused))
    for fuse in status.fuses:
        text = f"{fuse.message} Nothing is changed until: qlop acknowledge {fuse.fingerprint}"
        found.append(_alarm("Fuse.", f"{text}. {'; '.join(held_by(fuse))}"))
    return [*found, *(_alarm("Could not be read.", gap) for gap in status.gaps)]


def _alarm(title: str, text: str) -> str:
    return f'<div class="alarm"><span class="bad">{escape(title)}</span> {escape(text)}</div>'


def _approvals(status: Status) -> str:
    return _table(
        "Waiting for approval",
        ("qlop approve", "", "impact", "reason"),
        (
            (
                f'<span class="strong num">{escape(approval_id(approval_key(planned.action)))}</span>',
                escape(action_text(planned.action)),
                _span(Span(IMPACT_WORDS[planned.impact], IMPACT_TONES[planned.impact])),
                escape(planned.reason),
            )
            for planned in status.awaiting_approval
        ),
    )


def _nodes(status: Status) -> str:
    return _table(
        "Nodes",
        ("node", "", "guests", "memory"),
        (
            (
                escape(node.name),
                _span(node_span(status, node)),
                _number(node.guests),
                _memory(node),
            )
            for node in status.nodes
        ),
    )


def _memory(node: NodeStatus) -> str:
    if not node.memory_bytes:
        return '<span class="dim">not reported</span>'
    share = min(node.memory_promised_bytes / node.memory_bytes, 1)
    meter = f'<meter min="0" max="1" high="0.9" value="{share:.3f}"></meter>'
    return f"{meter} {_number(memory_text(node))}"


def _services(subjects: Sequence[SubjectStatus]) -> str:
    grouped: dict[str, list[bool]] = {}
    for subject in subjects:
        grouped.setdefault(subject.service, []).append(subject.is_ready)
    return _table(
        "Services",
        ("service", "guests that match"),
        (
            (
                escape(name),
                _span(Span(f"{sum(ready)}/{len(ready)}", Tone.GOOD if all(ready) else Tone.WARN)),
            )
            for name, ready in sorted(grouped.items())
        ),
    )


def _subjects(subjects: Sequence[SubjectStatus]) -> str:
    return _table(
        "Guests",
        ("guest", "VMID", "node", "power", "verdict", ""),
        (
            (
                escape(subject.name),
                _number(subject.vmid or "-"),
                escape(subject.node or "-"),
                escape(power_text(subject)),
                *map(_span, verdict_spans(subject)),
            )
            for subject in subjects
        ),
    )


def _objects(objects: Sequence[ObjectStatus]) -> str:
    return _table(
        "Cluster",
        ("object", "verdict", ""),
        ((escape(item.name), *map(_span, verdict_spans(item))) for item in objects),
    )


def _dumps(dumps: Sequence[DumpStatus], now: datetime) -> str:
    rows = (tuple(map(_span, row)) for row in summary_rows(dumps, now))
    return _table("Database dumps", ("dump", "last verified", ""), rows)


def _unmanaged(title: str, guests: Sequence[Unmanaged]) -> str:
    return _list(title, [escape(f"{guest}, on {guest.node}: {guest.why}") for guest in guests])


def _findings(findings: Sequence[Finding]) -> str:
    return _list(
        "Findings in the manifests",
        [
            f"{_span(Span(finding.severity.value, SEVERITY_TONES[finding.severity]))} "
            f"{escape(str(finding.origin or ''))} {escape(finding.text)} {escape(finding.hint)}"
            for finding in findings
        ],
    )


def _events(events: Sequence[Event], now: datetime) -> str:
    return _table(
        "Last events",
        ("ago", "subject", ""),
        (
            (
                f'<span class="num dim">{age_text(now - event.at)}</span>',
                escape(event.subject),
                escape(event.message),
            )
            for event in reversed(events)
        ),
    )


def _table(title: str, heads: tuple[str, ...], rows: Iterable[tuple[str, ...]]) -> str:
    """Return a table of HTML cells below its title, empty without rows."""
    body = "".join(f"<tr>{''.join(f'<td>{cell}</td>' for cell in row)}</tr>\n" for row in rows)
    if not body:
        return ""
    head = "".join(f"<th>{escape(name)}</th>" for name in heads)
    return f"<h2>{escape(title)}</h2>\n<table><tr>{head}</tr>\n{body}</table>"


def _list(title: str, items: Sequence[str]) -> str:
    """Return a list of HTML items below its title, empty without items."""
    if not items:
        return ""
    return f"<h2>{escape(title)}</h2><ul>{''.join(f'<li>{item}</li>' for item in items)}</ul>"


def _named_list(title: str, rows: Sequence[tuple[str, str]]) -> str:
    return _list(
        title,
        [f'<span class="strong">{escape(name)}</span>: {escape(text)}' for name, text in rows],
    )


def _number(value: object) -> str:
    return f'<span class="num">{escape(str(value))}</span>'


def _spans(spans: Iterable[Span]) -> str:
    return "".join(map(_span, spans))


def _span(span: Span) -> str:
    if span.tone is Tone.PLAIN:
        return escape(span.text)
    return f'<span class="{span.tone.value}">{escape(span.text)}</span>'


def _frame(title: str, body: Sequence[str]) -> str:
    return (
        '<!doctype html>\n<html lang="en"><head><meta charset="utf-8">'
        '<meta name="viewport" content="width=device-width, initial-scale=1">'
        f'<meta http-equiv="refresh" content="{REFRESH_S}">'
        f"<title>{escape(title)}</title><style>{_STYLE}</style></head><body>\n"
        + "\n".join(filter(None, body))
        + '\n<footer><a href="/status">status</a> · <a href="/plan">plan</a> · '
        '<a href="/metrics">metrics</a> · <a href="/healthz">healthz</a> · '
        '<a href="/readyz">readyz</a></footer></body></html>\n'
    )


def escape(text: str) -> str:
    """Return ``text`` for HTML, without markup and control characters."""
    return escape_html(printable(text))
