"""Explain a guest: its manifest, its present state, and the changes that follow."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import assert_never

from qlop.features.backups.show.backups import backup_row
from qlop.features.survive.show.outlook import outlook_document, outlook_lines
from qlop.model.cluster_object import DesiredObject
from qlop.model.desired.state import (
    DesiredGuest,
    DesiredService,
    DesiredTemplate,
    ImageSource,
    declared_job,
)
from qlop.model.evidence import Evidence
from qlop.model.features.backups import BackupStatus
from qlop.model.features.survive import SurviveStatus
from qlop.model.green_words import evidence_of
from qlop.model.guest.build_mark import template_in_name
from qlop.model.guest.guest import Power
from qlop.model.guest.health import Condition, Health
from qlop.model.history.records import JournalRecord
from qlop.model.ids import GuestName, ObjectId, ServiceName, SubjectId
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.plan.plan import Plan, PlanInput, Planned
from qlop.model.reading import Absent, Known, Unknown
from qlop.model.status import Status, SubjectStatus
from qlop.model.subject import (
    IN_GUEST_KINDS,
    OBJECT_KINDS,
    Subject,
    SubjectKind,
    access_of,
    parse_subject,
)
from qlop.model.text import after_colon
from qlop.model.units import format_size
from qlop.model.verdict import Act, Converged, Held, SubjectVerdict
from qlop.render.action import action_text
from qlop.render.evidence import evidence_document, evidence_lines
from qlop.render.explain_manifest import built_from_text, manifest_fields
from qlop.render.history import Entry, entries, entry_lines, history_document
from qlop.render.plan import action_lines, verdict_document
from qlop.render.status_tables import CONDITION_WORDS
from qlop.text.duration import age_text
from qlop.text.json_value import Document, json_value
from qlop.text.line import Line, Span, Tone, line, table

ENTRIES_SHOWN = 10
"""The newest entries of the history. ``qlop history NAME`` shows all of them."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Explanation:
    """Everything that is known about a guest, or about an object of the cluster."""

    name: SubjectId
    verdict: SubjectVerdict | None
    actions: tuple[Planned, ...]
    entries: tuple[Entry, ...]
    want: DesiredGuest | None = None
    service: DesiredService | None = None
    have: ObservedGuest | None = None
    health: Health | None = None
    declared: DesiredObject | None = None
    """The declaration of an object of the cluster."""
    built_from: str = ""
    """The version of the guest's template, if qlop builds that."""
    survive: tuple[SurviveStatus, ...] = ()
    backup: BackupStatus | None = None
    evidence: tuple[Evidence, ...] = ()
    judged_at: datetime | None = None


def explain(
    name: str,
    *,
    given: PlanInput,
    plan: Plan,
    records: Iterable[JournalRecord],
    status: Status | None = None,
) -> tuple[Explanation, ...]:
    """Return an explanation for each subject that ``name`` matches.

    ``name`` is a guest, a service, a VMID, or any subject with its kind (``pool/hospital``).
    """
    journal, subject = tuple(records), parse_subject(name)
    of_cluster = {*OBJECT_KINDS, SubjectKind.ACCESS, SubjectKind.IMAGE, SubjectKind.TEMPLATE}
    if subject is not None and subject.kind in {*of_cluster, SubjectKind.SURVIVE}:
        found = _explain_object(subject.object_id, given=given, plan=plan, records=journal)
    elif subject is not None and subject.kind in IN_GUEST_KINDS:
        found = _explain_in_guest(subject, given=given, plan=plan)
    else:
        found = tuple(
            _explain_guest(GuestName(guest), given=given, plan=plan, records=journal)
            for guest in _matching_guests(subject.name if subject else name, given, plan)
        )
    return found if status is None else tuple(_as_in(status, one) for one in found)


def _as_in(status: Status, found: Explanation) -> Explanation:
    """Return an explanation with only those green words that the status has, and their facts."""
    shown = next((one for one in status.everything if one.name == found.name), None)
    if shown is None or found.verdict is None:
        return found
    if isinstance(found.verdict.verdict, Converged):
        found = replace(found, verdict=replace(found.verdict, verdict=shown.verdict))
    if not isinstance(shown, SubjectStatus):
        return found
    return replace(
        found,
        health=shown.health or found.health,
        survive=tuple(one for one in status.survive if one.guest == found.name),
        backup=next((one for one in status.backups if one.guest == found.name), None),
        evidence=tuple(evidence_of(status, shown)),
        judged_at=status.at,
    )


def _explain_object(
    name: ObjectId, *, given: PlanInput, plan: Plan, records: Sequence[JournalRecord]
) -> tuple[Explanation, ...]:
    verdict = plan.object_verdicts.get(name)
    if verdict is None:
        return ()
    cluster = given.desired.cluster
    jobs = (declared_job(service, cluster.name) for service in given.desired.services.values())
    rules = (
        DesiredObject(
            subject=access_of(service.name),
            options={
                "mode": service.access.mode.value,
                "allowFrom": ", ".join(one.title for one in service.access.allowed),
            },
            origin=service.origin,
        )
        for service in given.desired.services.values()
        if service.access is not None
    )
    templates = map(_declared_template, given.desired.templates.values())
    objects = (*cluster.objects, *rules, *templates, *(job for job in jobs if job is not None))
    declared = {item.subject.object_id: item for item in objects}
    return (
        Explanation(
            name=name,
            verdict=verdict,
            actions=tuple(planned for planned in plan.actions if _object_of(planned) == name),
            entries=entries(records, name),
            declared=declared.get(name),
        ),
    )


def _object_of(planned: Planned) -> SubjectId:
    """Return the subject of an action. For a VM of a template, return the template."""
    template = template_in_name(planned.action.subject)
    return (
        Subject(SubjectKind.TEMPLATE, template).object_id if template else planned.action.subject
    )


def _declared_template(template: DesiredTemplate) -> DesiredObject:
    source = template.guest.source
    assert isinstance(source, ImageSource), "a template has an image"
    options = {
        "image": source.image.url.partition("?")[0] if source.image else source.volume,
        "packages": ", ".join(template.packages),
    }
    subject = Subject(SubjectKind.TEMPLATE, template.name)
    return DesiredObject(subject=subject, options=options, origin=template.guest.origin)


def _explain_in_guest(
    subject: Subject, *, given: PlanInput, plan: Plan
) -> tuple[Explanation, ...]:
    """Return the verdict on a file or on software. The actions are those of its guest."""
    verdict = plan.object_verdicts.get(subject.object_id)
    if verdict is None:
        return ()
    want = given.desired.guests[GuestName(subject.name.partition("/")[0])]
    declared = DesiredObject(subject=subject, options={"guest": want.name}, origin=want.origin)
    actions = tuple(planned for planned in plan.on_guests if planned.action.subject == want.name)
    return (
        Explanation(
            name=verdict.subject, verdict=verdict, actions=actions, entries=(), declared=declared
        ),
    )


def _matching_guests(name: str, given: PlanInput, plan: Plan) -> list[str]:
    """Return the names of guests that ``name`` matches; for unmanaged ones also a VMID."""
    if name in plan.verdicts or name in given.desired.guests:
        return [name]
    service = given.desired.services.get(ServiceName(name))
    if service is not None:
        return [*service.guests]
    managed = [guest for guest, verdict in plan.verdicts.items() if str(verdict.vmid) == name]
    if name.isdigit() and managed:
        return sorted(managed)
    guests = given.observed.guests.values()
    return [name] if any(name in {guest.name, str(guest.vmid)} for guest in guests) else []


def _explain_guest(
    name: GuestName, *, given: PlanInput, plan: Plan, records: Sequence[JournalRecord]
) -> Explanation:
    verdict = plan.verdicts.get(name)
    want = given.desired.guests.get(name)
    guests = given.observed.guests
    if verdict is not None:
        have = guests.get(verdict.vmid) if verdict.vmid is not None else None
    else:
        have = next(
            (guest for guest in guests.values() if name in {guest.name, str(guest.vmid)}), None
        )
    return Explanation(
        name=name,
        verdict=verdict,
        want=want,
        service=given.desired.services.get(want.service) if want else None,
        have=have,
        built_from=built_from_text(given, have),
        health=given.observed.health.get(have.vmid) if have is not None else None,
        actions=tuple(planned for planned in plan.on_guests if planned.action.subject == name),
        entries=entries(records, name),
    )


def explanation_lines(found: Explanation, *, now: datetime) -> list[Line]:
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
        for shown in entry_lines(entry, now=now)
    ]
    sections = [
        [
            *_verdict_lines(found, now=now),
            *(line(Span("  Warning: ", Tone.WARN), warning) for warning in warnings),
        ],
        outlook_lines(found.survive, now),
        _section("What will change", changes),
        _manifest_lines(found),
        _observed_lines(found.have, found.built_from),
        _section("Health", _health_rows(found.health, now=now)),
        _section("Backups", table([backup_row(found.backup, now)[1:]], indent="    "))
        if found.backup is not None
        else [],
        _section("Facts that each word needs", evidence_lines(found.evidence, now)),
        _section("History", history),
    ]
    lines = [_title(found)]
    for section in sections:
        if section:
            lines += [*section, line()]
    return lines[:-1]


def _title(found: Explanation) -> Line:
    if found.have is not None:
        where = f" ({found.have.vmid} on {found.have.node}, {found.have.power.value})"
    else:
        where = " (does not exist)" if found.want is not None else ""
    return line(Span(found.name, Tone.STRONG), where)


def _verdict_lines(found: Explanation, *, now: datetime) -> list[Line]:
    if found.verdict is None:
        return [line("  Unmanaged: qlop never changes this guest.")]
    what = found.name if parse_subject(found.name) else "The guest"
    match found.verdict.verdict:
        case Converged(note=note):
            rest = f" ({note})" if note else ""
            text = f"  {what} matches its manifest{rest}."
            return [*_unhealthy_lines(found), line(Span(text, Tone.GOOD))]
        case Act(held=held):
            text = f"  qlop is changing {after_colon(what)} to match its manifest."
            return [line(Span(text, Tone.CHANGE)), *(_held_lines(held, now=now) if held else [])]
        case Held() as held:
            return _held_lines(held, now=now)
        case _ as never:
            assert_never(never)


def _unhealthy_lines(found: Explanation) -> list[Line]:
    """Return that a running guest does not work, and how to restart it. Empty if it works."""
    health, have = found.health, found.have
    if have is None or have.power is not Power.RUNNING or health is None:
        return []
    if health.condition is not Condition.UNHEALTHY:
        return []
    return [
        line(Span("  Unhealthy: ", Tone.BAD), health.message),
        line(Span("  Remedy: ", Tone.STRONG), f"Restart it with `qlop restart {found.name}`."),
    ]


def _held_lines(held: Held, *, now: datetime) -> list[Line]:
    reason = Span(f" [{held.reason.value}]", Tone.DIM)
    lines = [line(Span("  Held: ", Tone.WARN), held.message, reason)]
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
    inherited = {
        path: f"from {source}" if " " in source else f"from profile {source}"
        for path, source in sorted(service.inherited.items() if service else ())
    }
    return [
        *_field_section("In the manifests", manifest_fields(want, service)),
        *_field_section("Inherited", inherited),
    ]


def _observed_lines(have: ObservedGuest | None, built_from: str) -> list[Line]:
    if have is None:
        return []
    return _field_section(
        "In the cluster",
        {
            "memory": format_size(have.memory_bytes) if have.memory_bytes else "",
            "built from": built_from,
            "lock": have.lock,
            "HA": have.ha_state,
            "pool": have.pool or "",
            "tags": have.tags,
            **_config_fields(have),
        },
    )


_TONES = {
    Condition.HEALTHY: Tone.GOOD,
    Condition.UNHEALTHY: Tone.BAD,
    Condition.UNKNOWN: Tone.WARN,
}


def _health_rows(health: Health | None, *, now: datetime) -> list[Line]:
    rows = [
        (
            Span(state.check),
            Span(CONDITION_WORDS[state.condition], _TONES[state.condition]),
            Span(f"for {age_text(now - state.since)}", Tone.DIM),
            Span(state.message),
        )
        for state in (health.checks if health is not None else ())
    ]
    return table(rows, indent="    ")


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
        "backup": json_value(found.backup),
        "facts": [*map(evidence_document, found.evidence)],
        "actions": [
            {
                "id": planned.id,
                "summary": action_text(planned.action),
                "reason": planned.reason,
                "impact": json_value(planned.impact),
                "changes": json_value(planned.changes),
            }
            for planned in found.actions
        ],
        "history": [*history_document(found.entries)],
    }
