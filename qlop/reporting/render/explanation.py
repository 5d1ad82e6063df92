"""Find what a name means, and collect what `qlop explain` shows of it."""

from collections.abc import Iterable, Sequence
from dataclasses import replace
from datetime import datetime

from qlop.features.software.show import patching
from qlop.model.cluster.cluster_object import DesiredObject
from qlop.model.desired.commit import Refused
from qlop.model.desired.state import (
    DesiredGuest,
    DesiredService,
    DesiredTemplate,
    ImageSource,
    declared_job,
)
from qlop.model.evidence import Evidence
from qlop.model.features.survive import SurviveStatus
from qlop.model.guest.build_mark import template_in_name
from qlop.model.guest.health import Health
from qlop.model.history.records import JournalRecord
from qlop.model.history.selection import (
    Selection,
)
from qlop.model.ids import GuestName, ObjectId, ServiceName, SubjectId
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.orders.orders import Silence
from qlop.model.outcomes.changed_key import Caution
from qlop.model.outcomes.key_outcome import KeyOutcome
from qlop.model.plan.change_text import HIDDEN_NOTES, PRIVATE
from qlop.model.plan.plan import NOTES, Plan, PlanInput, Planned
from qlop.model.reading import Known
from qlop.model.status.commit_outcomes import awaiting_boot
from qlop.model.status.green_words import evidence_of
from qlop.model.status.guest_record import GuestRecord, GuestRecords
from qlop.model.status.problem import Problem
from qlop.model.status.silences import Silences
from qlop.model.status.status import Status, SubjectStatus
from qlop.model.status.waits import key_of
from qlop.model.subject import (
    IN_GUEST_KINDS,
    OBJECT_KINDS,
    Subject,
    SubjectKind,
    access_of,
    parse_subject,
)
from qlop.model.value_class import value_class
from qlop.model.verdict import Converged, SubjectVerdict
from qlop.reporting.descriptions import own_lines
from qlop.reporting.problems.find import problems_of
from qlop.reporting.render import hidden_files
from qlop.reporting.render.explain_manifest import built_from_text
from qlop.reporting.render.guest_checks import discover_command, shown_health
from qlop.reporting.render.history import Entry, entries

ENTRIES_SHOWN = 10
"""The newest entries of the history. ``qlop history NAME`` shows all of them."""


@value_class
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
    patching: str = ""
    """What the round of patching does with the guest, and when."""
    survive: tuple[SurviveStatus, ...] = ()
    record: GuestRecord | None = None
    """None for an object or a template."""
    silence: Silence | None = None
    discover: str = ""
    """The command that may find the first check of an application."""
    evidence: tuple[Evidence, ...] = ()
    judged_at: datetime | None = None
    is_late: bool = False
    """The hold should have ended by itself, and now needs a person."""
    broken: tuple[Problem, ...] = ()
    """The problems of the protections that concern the guest, and those of its file systems."""
    refused: Refused | None = None
    """Newer manifests, with which the guest was not compared."""
    awaiting_boot: tuple[KeyOutcome, ...] = ()
    """The keys that PVE has, and that the guest has not read yet."""
    cautions: tuple[Caution, ...] = ()
    """The recent changes that may be the cause of a fault, with their ways back."""


def selection_for(name: str, inputs: PlanInput, plan: Plan) -> Selection:
    """Return which records ``explanations_of`` needs."""
    subject = parse_subject(name)
    guests = _matching_guests(subject.name if subject else name, inputs, plan)
    return Selection(names=frozenset({subject.object_id if subject else name, *guests}))


def without_private_values(found: Explanation) -> Explanation:
    """Return an explanation without the command lines of a guest, which may have a password."""
    want = found.want
    have = found.have
    if want is not None:
        private = [key for key in PRIVATE if want.options.get(key)]
        want = replace(want, options={**want.options, **dict.fromkeys(private, HIDDEN_NOTES)})
    if have is not None and isinstance(have.config, Known):
        have = replace(have, config=Known(_public_config(have.config.value)))
    return replace(found, want=want, have=have)


def _public_config(config: GuestConfig) -> GuestConfig:
    options = {**config.options, **dict.fromkeys(PRIVATE & {*config.options}, HIDDEN_NOTES)}
    if NOTES in options:
        options[NOTES] = own_lines.without_secrets(str(options[NOTES]))
    running = config.running and _public_config(config.running)
    return replace(config, options=options, running=running)


def explanations_of(
    name: str,
    *,
    inputs: PlanInput,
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
        found = _explain_object(subject.object_id, inputs=inputs, plan=plan, records=journal)
    elif subject is not None and subject.kind in IN_GUEST_KINDS:
        found = _explain_in_guest(subject, inputs=inputs, plan=plan)
    else:
        found = tuple(
            _explain_guest(GuestName(guest), inputs=inputs, plan=plan, records=journal)
            for guest in _matching_guests(subject.name if subject else name, inputs, plan)
        )
    if status is None:
        return found
    found = tuple(replace(one, refused=status.refused) for one in found)
    problems = problems_of(status) if status.protections.broken or inputs.observed.mounts else ()
    return tuple(_with_broken(status, problems, _as_in(status, one)) for one in found)


def _with_broken(status: Status, problems: Sequence[Problem], shown: Explanation) -> Explanation:
    if shown.have is None:
        return shown
    broken = status.protections.broken
    keys = {key for key, active in broken.items() if shown.have.vmid in active.fault.guests}
    disks = str(Subject(SubjectKind.FILE_SYSTEMS, shown.name))
    keys |= {problem.key for problem in problems if disks in problem.subjects}
    own = (problem for problem in problems if problem.key in keys and problem.needs_person)
    return replace(shown, broken=tuple(own))


def _as_in(status: Status, found: Explanation) -> Explanation:
    """Return an explanation with only those green words that the status has, and their facts."""
    records = GuestRecords(status)
    if found.verdict is None and found.have is not None:
        return _with_record(status, found, records.with_vmid(found.have.vmid))
    shown = next((one for one in status.everything if one.name == found.name), None)
    if shown is None or found.verdict is None:
        return found
    if isinstance(found.verdict.verdict, Converged):
        found = replace(found, verdict=replace(found.verdict, verdict=shown.verdict))
    wait = status.waits.get(key_of(shown))
    found = replace(found, is_late=wait is not None and wait.is_late)
    if not isinstance(shown, SubjectStatus):
        return found
    return replace(
        _with_record(status, found, records.of(shown)),
        patching=patching.guest_text(status.patching, found.name) or found.patching,
        survive=tuple(one for one in status.survive if one.guest == found.name),
        evidence=tuple(evidence_of(status, shown)),
        judged_at=status.at,
        awaiting_boot=tuple(one for one in awaiting_boot(status) if one.guest == found.name),
    )


def _with_record(status: Status, found: Explanation, guest: GuestRecord | None) -> Explanation:
    if guest is None:
        return found
    return replace(
        found,
        record=guest,
        silence=Silences(status).of_outages(guest),
        health=shown_health(guest) or found.health,
        discover=discover_command(status, guest),
    )


def _explain_object(
    name: ObjectId, *, inputs: PlanInput, plan: Plan, records: Sequence[JournalRecord]
) -> tuple[Explanation, ...]:
    verdict = plan.object_verdicts.get(name)
    if verdict is None:
        return ()
    cluster = inputs.desired.cluster
    jobs = (declared_job(service, cluster.name) for service in inputs.desired.services.values())
    rules = (
        DesiredObject(
            subject=access_of(service.name),
            options={
                "mode": service.access.mode.value,
                "allowFrom": ", ".join(one.title for one in service.access.allowed),
            },
            origin=service.origin,
        )
        for service in inputs.desired.services.values()
        if service.access is not None
    )
    templates = map(_declared_template, inputs.desired.templates.values())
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
    subject: Subject, *, inputs: PlanInput, plan: Plan
) -> tuple[Explanation, ...]:
    """Return the verdict on a file or on software. The actions are those of its guest."""
    verdict = plan.object_verdicts.get(subject.object_id)
    if verdict is None:
        return ()
    want = inputs.desired.guests[GuestName(subject.name.partition("/")[0])]
    is_update = subject.kind is SubjectKind.OS_UPDATES
    declared = DesiredObject(subject=subject, options={"guest": want.name}, origin=want.origin)
    actions = tuple(planned for planned in plan.on_guests if planned.action.subject == want.name)
    return (
        Explanation(
            name=verdict.subject,
            verdict=verdict,
            actions=actions,
            entries=(),
            declared=declared,
            patching=patching.guest_text(plan.patching, want.name) if is_update else "",
        ),
    )


def _matching_guests(name: str, inputs: PlanInput, plan: Plan) -> list[str]:
    """Return the names of guests that ``name`` matches; for unmanaged ones also a VMID."""
    if name in plan.verdicts or name in inputs.desired.guests:
        return [name]
    service = inputs.desired.services.get(ServiceName(name))
    if service is not None:
        return [*service.guests]
    managed = [guest for guest, verdict in plan.verdicts.items() if str(verdict.vmid) == name]
    if name.isdigit() and managed:
        return sorted(managed)
    guests = inputs.observed.guests.values()
    return [name] if any(name in {guest.name, str(guest.vmid)} for guest in guests) else []


def _explain_guest(
    name: GuestName, *, inputs: PlanInput, plan: Plan, records: Sequence[JournalRecord]
) -> Explanation:
    verdict = plan.verdicts.get(name)
    want = inputs.desired.guests.get(name)
    guests = inputs.observed.guests
    if verdict is not None:
        have = guests.get(verdict.vmid) if verdict.vmid is not None else None
    else:
        have = next(
            (guest for guest in guests.values() if name in {guest.name, str(guest.vmid)}), None
        )
    past = entries(records, name)
    return Explanation(
        name=name,
        verdict=verdict,
        want=want,
        service=inputs.desired.services.get(want.service) if want else None,
        have=have,
        patching=patching.guest_text(plan.patching, name),
        built_from=built_from_text(inputs, have),
        health=inputs.observed.health.get(have.vmid) if have is not None else None,
        actions=tuple(planned for planned in plan.on_guests if planned.action.subject == name),
        entries=past,
        cautions=tuple(hidden_files.cautions(have, past, inputs.now)) if have else (),
    )
