"""Group the outages by their causes, for the page and for notifications."""

from collections.abc import Mapping, Sequence
from dataclasses import field, replace

from qlop.model.guest.guest import Power
from qlop.model.guest.trouble import Trouble
from qlop.model.ids import NodeName
from qlop.model.plan.plan import PlanInput
from qlop.model.reading import Known
from qlop.model.status.guest_record import GuestRecord, GuestRecords
from qlop.model.status.needs import Need
from qlop.model.status.node_outage import offline_outage
from qlop.model.status.outage import Cause, Outage, with_guests
from qlop.model.status.problem import Problem
from qlop.model.status.status import Status, SubjectStatus
from qlop.model.value_class import value_class
from qlop.model.verdict import held_in
from qlop.reporting.problems import space
from qlop.reporting.render.page import dead_node
from qlop.reporting.render.status.situation import Situation

_MAY_FOLLOW = frozenset({Cause.NOT_RUNNING, Cause.UNHEALTHY, Cause.HUNG})


@value_class
class Incident:
    """An outage, or the problem of a storage, with the guests that are down with it."""

    problem: Problem
    guests: list[str] = field(default_factory=list)
    """The guests on the node or on the storage."""
    dependents: list[str] = field(default_factory=list)
    """The guests that need another guest of the incident, directly or through others."""
    warnings: list[Problem] = field(default_factory=list)
    """The warnings that end when the storage is back."""
    is_boot: bool = False
    """The node of the problem has booted, and the guests wait for their turn to start."""


def incidents_of(situation: Situation) -> list[Incident]:
    """Return the incidents of the page.

    A node that is off on purpose keeps its incident while it has guests that are down, or data
    that its boot can overwrite.
    """
    status = situation.status
    problems = [_with_accepted_outage(problem, status) for problem in situation.problems]
    incidents = grouped(status, problems, situation.inputs)
    return _with_boots([incident for incident in incidents if _is_shown(incident, situation)])


def _with_accepted_outage(problem: Problem, status: Status) -> Problem:
    """Return the problem of an accepted node with the outage that the acceptance has ended."""
    if problem.accepted is None or problem.code != Cause.NODE_OFFLINE.value:
        return problem
    node = next(node for node in status.nodes if node.name == problem.node)
    return replace(problem, outage=offline_outage(node, status))


def _is_shown(incident: Incident, situation: Situation) -> bool:
    problem = incident.problem
    if problem.accepted is None or incident.guests:
        return True
    return bool(dead_node.with_newer_data(situation, problem.node))


def _with_boots(incidents: Sequence[Incident]) -> list[Incident]:
    """Return the incidents, with a single one for the guests that wait after the boot of a node."""
    others: list[Incident] = []
    boots: dict[NodeName | None, Incident] = {}
    for incident in incidents:
        problem = incident.problem
        if problem.code != Cause.NOT_RUNNING.value or problem.need is not Need.WAITS:
            others.append(incident)
            continue
        of_node = replace(problem, key=f"boot/{problem.node}", subjects=(), remedy="")
        boot = boots.setdefault(problem.node, Incident(problem=of_node, is_boot=True))
        boot.guests.append(problem.subject)
        boot.dependents.extend(incident.dependents)
    return [*others, *boots.values()]


def grouped(
    status: Status, all_problems: Sequence[Problem], inputs: PlanInput | None
) -> list[Incident]:
    """Return the incidents. Each outage is in exactly one of them."""
    down = {problem.subject: problem.outage for problem in all_problems if problem.outage}
    if not down:
        return []
    problems = {problem.subject: problem for problem in all_problems if problem.outage}
    urgent = {problem.key: problem for problem in all_problems if problem.needs_person}
    # A booting node lists no storage as active. That explains no outage.
    known = {key for key, problem in urgent.items() if not problem.is_unknown}
    needs: dict[str, str] = {}
    storages: dict[str, Problem] = {}
    for guest in GuestRecords(status).unusual:
        if guest.name not in down or down[guest.name].cause not in _MAY_FOLLOW:
            continue
        if keys := [key for key in _storage_causes(status, guest) if key in known]:
            storages[guest.name] = urgent[keys[0]]
        elif guest.declared and (needed := _needed_guest(guest.declared, down, inputs)):
            needs[guest.name] = needed
    causes = {name: first for name in needs if (first := _first_cause(name, needs))}
    found: dict[str, Incident] = {}
    of_subject: dict[str, Incident] = {}
    for outage, guests in with_guests([one for one in down.values() if one.subject not in causes]):
        name = outage.subject
        problem = storages.get(name, problems[name])
        incident = found.setdefault(problem.key, Incident(problem=problem))
        incident.guests.extend([name] if name in storages else guests)
        of_subject.update(dict.fromkeys((name, *guests), incident))
    for name, first in causes.items():
        of_subject[first].dependents.append(name)
    for one in urgent.values():
        if one.finding and (key := space.inactive_key(one.finding.storage)) in found:
            found[key].warnings.append(one)
    return [*found.values()]


def storage_keys(status: Status, guest: GuestRecord) -> list[str]:
    """Return the keys of the problems that the storages of a guest can have."""
    used = _storages_of(guest)
    keys = _inactive_keys(status, guest)
    for usage in status.usage.storages:
        if usage.storage in used and usage.node in {None, guest.node}:
            keys.append(space.storage_key(usage))
    return keys


def _storage_causes(status: Status, guest: GuestRecord) -> list[str]:
    """Return the keys of the problems with which a storage would keep a guest down.

    A storage that is nearly full explains only a pause: QEMU pauses a VM that can't write.
    """
    seen = guest.declared or guest.in_pve
    cannot_write = seen is not None and seen.power is Power.PAUSED
    if guest.troubled is not None:
        cannot_write = guest.troubled.trouble is Trouble.IO_ERROR
    return storage_keys(status, guest) if cannot_write else _inactive_keys(status, guest)


def _inactive_keys(status: Status, guest: GuestRecord) -> list[str]:
    used = _storages_of(guest)
    return [
        space.inactive_key(name)
        for name, node in status.usage.inactive_storages
        if name in used and node == guest.node
    ]


def _storages_of(guest: GuestRecord) -> set[str | None]:
    if guest.in_pve is None or not isinstance(guest.in_pve.config, Known):
        return set()
    disks = guest.in_pve.config.value.attached.values()
    return {disk.storage for disk in disks if not disk.is_cdrom}


def _needed_guest(
    guest: SubjectStatus, down: Mapping[str, Outage], inputs: PlanInput | None
) -> str:
    """Return a guest that is down, and without which ``guest`` does not start or work."""
    held = held_in(guest.verdict)
    if down[guest.name].cause is Cause.HUNG:
        return ""  # Its agent needs no other guest.
    if down[guest.name].cause is Cause.NOT_RUNNING:
        if held is None:
            return ""
        return next((name for name in held.waits_for if name in down), "")
    if inputs is None or guest.service not in (services := inputs.desired.services):
        return ""
    for needed in sorted(services[guest.service].depends_on & services.keys()):
        if (guests := services[needed].guests) and all(name in down for name in guests):
            return guests[0]
    return ""


def _first_cause(name: str, needs: dict[str, str]) -> str:
    """Return the end of a chain of guests that need each other, empty if it is a circle."""
    seen = set[str]()
    while name in needs and name not in seen:
        seen.add(name)
        name = needs[name]
    return "" if name in seen else name
