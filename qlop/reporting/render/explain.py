"""Write an explanation: the manifest, the present state, and the changes that follow."""

from collections.abc import Iterable, Mapping
from datetime import datetime, timedelta
from typing import assert_never

from qlop.features.backups.show.backups import backup_row
from qlop.features.survive.show.outlook import outlook_document, outlook_lines
from qlop.model.desired.commit import Refused
from qlop.model.evidence import Evidence
from qlop.model.messages.labels import NO_LABELS, Labels
from qlop.model.messages.text import after_colon
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.orders.silence import command_to_end
from qlop.model.plan import change_text
from qlop.model.reading import Absent, Known, Unknown
from qlop.model.status.guest_record import GuestRecord
from qlop.model.status.needs import need_of
from qlop.model.subject import (
    SubjectKind,
    parse_subject,
)
from qlop.model.text.duration import age_text
from qlop.model.text.json_value import Document, json_value
from qlop.model.text.labelled import labelled
from qlop.model.text.line import Line, Span, Tone, line, table
from qlop.model.units import format_size, format_span
from qlop.model.verdict import Act, Converged, Held
from qlop.reporting.descriptions.action import action_text
from qlop.reporting.problems.silenced import silence_text
from qlop.reporting.render import guest_addresses, guest_checks, guest_record
from qlop.reporting.render.explain_manifest import manifest_fields
from qlop.reporting.render.explanation import ENTRIES_SHOWN, Explanation, without_private_values
from qlop.reporting.render.finding import finding_lines, once_each
from qlop.reporting.render.history import entry_lines, history_document
from qlop.reporting.render.outcomes import outcome_lines
from qlop.reporting.render.plan import NEED_WORDS, action_lines, verdict_document

ERRORS_SHOWN = 3


def explanation_lines(
    found: Explanation, *, now: datetime, labels: Labels = NO_LABELS
) -> list[Line]:
    """Return an explanation as text."""
    warnings = found.verdict.warnings if found.verdict is not None else ()
    changes = [
        shown
        for planned in found.actions
        for shown in action_lines(planned, "    ", indent="      ")
    ]
    history = [
        line("    ", *shown)
        for entry in found.entries[-ENTRIES_SHOWN:]
        for shown in entry_lines(entry, now=now, labels=labels)
    ]
    record = found.record
    sections = [
        [
            *_silence_lines(found),
            *(guest_record.outage_lines(record) if record else ()),
            *_caution_lines(found),
            *_broken_lines(found),
            *_verdict_lines(found, now=now),
            *(line("  ", *shown) for shown in outcome_lines(found.awaiting_boot)),
            *(line(Span("  Warning: ", Tone.WARN), warning) for warning in warnings),
        ],
        _refused_lines(found.refused),
        outlook_lines(found.survive, now),
        _section("What will change", labelled(changes, labels)),
        _section("Patching", [line("    ", found.patching)] if found.patching else []),
        _manifest_lines(found),
        _observed_lines(found),
        _section("Addresses", guest_addresses.address_lines(record, now) if record else []),
        _section("Health", _health_lines(found, now)),
        *(_record_sections(record, now) if record else ()),
        _section(
            "When qlop last read the facts behind this status", evidence_lines(found.evidence, now)
        ),
        _section("History", history),
    ]
    sections[0] = labelled(sections[0], labels)
    lines = labelled([_title(found)], labels)
    if found.name in labels.guests:
        lines.append(line(Span(f"  Its name in the manifests is {found.name}.", Tone.DIM)))
    for section in sections:
        if section:
            lines += [*section, line()]
    return lines[:-1]


def _silence_lines(found: Explanation) -> list[Line]:
    """Return the silence. It comes before the remedy, because somebody may be working on the guest."""
    if found.silence is None:
        return []
    ending = f" To end the silence: `{command_to_end([found.silence.id]).text}`."
    return [line(Span(f"  {silence_text(found.silence)}", Tone.WARN), ending)]


def _caution_lines(found: Explanation) -> list[Line]:
    is_down = found.record is not None and found.record.outage is not None
    title = Span("  Possible cause: " if is_down else "  Recent change: ", Tone.WARN)
    lines = []
    for caution in found.cautions:
        lines.append(line(title, caution.reason))
        lines.append(line(Span("  Remedy: ", Tone.STRONG), caution.remedy))
    return lines


def _broken_lines(found: Explanation) -> list[Line]:
    lines = []
    for problem in found.broken:
        if problem.outage is not None:
            lines.append(line(Span("  Down: ", Tone.BAD), f"{problem.title} {problem.message}"))
        else:
            lines.append(line(Span("  Needs you: ", Tone.WARN), problem.message))
        lines.append(line(Span("  Remedy: ", Tone.STRONG), problem.remedy))
    return lines


def _refused_lines(refused: Refused | None) -> list[Line]:
    """Return the warning that the verdict is about older manifests, with the first errors."""
    if refused is None:
        return []
    what = "The newest manifests are"
    if (commit := refused.commit) is not None:
        what = f"Commit {commit.short_id} ({commit.subject}) is"
    text = f"{what} refused, so qlop still uses the manifests that it had before."
    first = once_each(refused.errors)[:ERRORS_SHOWN]
    errors = (shown for error in first for shown in finding_lines(error))
    return [
        line(Span("  Warning: ", Tone.WARN), text),
        *(line("    ", *shown) for shown in errors),
    ]


def _title(found: Explanation) -> Line:
    if found.have is not None:
        where = f" ({found.have.vmid} on {found.have.node}, {found.have.power.value})"
    else:
        where = " (does not exist)" if found.want is not None else ""
    return line(Span(found.name, Tone.STRONG), where)


def _verdict_lines(found: Explanation, *, now: datetime) -> list[Line]:
    if found.verdict is None:
        lines = [line("  Unmanaged: qlop never changes this guest.")]
        if found.have is not None and not found.have.template:
            lines += [line(f"  To write its manifest: `qlop import --vmid {found.have.vmid}`.")]
        return lines
    what = found.name if parse_subject(found.name) else "The guest"
    match found.verdict.verdict:
        case Converged(note=note):
            rest = f" ({note})" if note else ""
            where = " in PVE" if found.awaiting_boot else ""
            text = f"  {what} matches its manifest{where}{rest}."
            return [line(Span(text, Tone.GOOD))]
        case Act(held=held):
            text = f"  qlop is changing {after_colon(what)} to match its manifest."
            return [
                line(Span(text, Tone.CHANGE)),
                *(_held_lines(found, held, now) if held else []),
            ]
        case Held() as held:
            return _held_lines(found, held, now)
        case _ as never:
            assert_never(never)


def _held_lines(found: Explanation, held: Held, now: datetime) -> list[Line]:
    reason = Span(f" [{held.reason.value}]", Tone.DIM)
    word, tone = NEED_WORDS[need_of(held, is_late=found.is_late)]
    lines = [line(Span(f"  {word.capitalize()}: ", tone), held.message, reason)]
    if held.until is not None:
        lines.append(line(f"  Ends in {age_text(held.until - now)}."))
    if held.remedy:
        lines.append(line(Span("  Remedy: ", Tone.STRONG), held.remedy))
    return lines


def _manifest_lines(found: Explanation) -> list[Line]:
    want, service = found.want, found.service
    if found.declared is not None:
        declared = {"origin": str(found.declared.origin), **found.declared.options}
        return _field_section("In the manifests", declared)
    if want is None and (subject := parse_subject(found.name)) is not None:
        is_file = subject.kind is SubjectKind.IMAGE
        return [] if is_file else [line("  It is not in the manifests.")]
    if want is None:
        return [line("  The guest is not in the manifests.")]
    inherited = {}
    if service is not None:
        for path, source in sorted(service.inherited.items()):
            inherited[path] = f"from {source}" if " " in source else f"from profile {source}"
    return [
        *_field_section("In the manifests", manifest_fields(want, service)),
        *_field_section("Inherited", inherited),
    ]


def _observed_lines(found: Explanation) -> list[Line]:
    have = found.have
    if have is None:
        return []
    return _field_section(
        "In the cluster",
        {
            "memory": format_size(have.memory_bytes) if have.memory_bytes else "",
            "built from": found.built_from,
            "lock": guest_record.lock_text(found.record) if found.record else have.lock,
            "HA": have.ha_state,
            "pool": have.pool or "",
            "tags": have.tags,
            **_config_fields(have),
        },
    )


def _record_sections(guest: GuestRecord, now: datetime) -> list[list[Line]]:
    backups = [line("    unknown: the storages were not read")] if guest.in_pve else []
    if guest.backup is not None:
        backups = table([backup_row(guest.backup, now)[1:]], indent="    ")
    return [
        _section("Backups", backups),
        _section("Snapshots", guest_record.snapshot_lines(guest)),
        _section("Disk space", guest_record.space_lines(guest)),
    ]


def _health_lines(found: Explanation, now: datetime) -> list[Line]:
    guest = found.record
    if guest is None:
        return guest_checks.health_lines(found.health, [], now)
    lines = guest_checks.health_lines(found.health, guest_checks.without_result(guest), now)
    if found.discover:
        what = "No check shows whether an application works." if lines else "No health checks."
        lines.append(line(f"    {what} To find some: `{found.discover}`."))
    return lines


def _config_fields(have: ObservedGuest) -> Mapping[str, str]:
    match have.config:
        case Known(value=config):
            return _identity_fields(config)
        case Unknown(reason=reason):
            return {"config": f"not read: {reason}"}
        case Absent():
            return {"config": "does not exist"}
        case _ as never:
            assert_never(never)


def _identity_fields(config: GuestConfig) -> Mapping[str, str]:
    mark = config.mark
    owner, agrees = "no owner mark in its notes", False
    if mark is not None:
        owner = f"cluster {mark.cluster}, service {mark.service}, guest {mark.index}, {mark.vmid}"
        agrees = mark.hardware_id == config.hardware_id
    comparison = "same as in the mark" if agrees else "not the same as in the mark"
    return {
        "owner mark": owner,
        "hardware id": f"{config.hardware_id} ({comparison})" if mark else config.hardware_id,
        "needs a reboot": ", ".join(sorted(config.pending)),
    }


def _section(title: str, lines: list[Line]) -> list[Line]:
    """Return ``lines`` below a title, or nothing."""
    return [line("  ", Span(title, Tone.STRONG)), *lines] if lines else []


def _field_section(title: str, fields: Mapping[str, str]) -> list[Line]:
    """Return a section with a row for each field that is not empty."""
    rows = [(Span(name), Span(value)) for name, value in fields.items() if value]
    return _section(title, table(rows, indent="    "))


def explanation_document(found: Explanation) -> Document:
    """Return an explanation for JSON."""
    found = without_private_values(found)
    return {
        "name": found.name,
        "verdict": verdict_document(found.verdict) if found.verdict else None,
        "wanted": json_value(found.want),
        "inherited": json_value(found.service.inherited if found.service else {}),
        "seen": json_value(found.have),
        "health": json_value(found.health),
        "survive": next(
            (outlook_document(one, at) for one in found.survive if (at := found.judged_at)), None
        ),
        "backup": json_value(found.record.backup if found.record else None),
        "record": guest_record.record_document(found.record) if found.record else None,
        "facts": [*map(evidence_document, found.evidence)],
        "actions": [
            {
                "id": planned.id,
                "summary": action_text(planned.action),
                "reason": planned.reason,
                "impact": json_value(planned.impact),
                "changes": json_value(change_text.shown(planned.changes)),
            }
            for planned in found.actions
        ],
        "history": [*history_document(found.entries)],
    }


# Show the facts that green words need, with their ages.


def evidence_lines(facts: Iterable[Evidence], now: datetime) -> list[Line]:
    """Return a row for each fact of each word."""
    rows = (
        (
            Span(f'"{one.word.value}"', Tone.DIM),
            Span(one.fact.value),
            Span(_age(one, now), Tone.WARN if one.doubt(now) else Tone.PLAIN),
            Span(f"limit {format_span(one.age_max)}", Tone.DIM),
        )
        for one in facts
    )
    return table(rows, indent="    ")


def _age(one: Evidence, now: datetime) -> str:
    return f"{age_text(max(now - one.read_at, timedelta()))} old" if one.read_at else "not read"


def evidence_document(one: Evidence) -> Document:
    """Return one fact for JSON."""
    return {
        "word": one.word.value,
        "fact": one.fact.name.lower(),
        "read_at": json_value(one.read_at),
        "age_max": json_value(one.age_max),
    }
