"""Group the outages by their causes, so that the page gives one remedy for each cause."""

from dataclasses import dataclass, field

from qlop.model.guest.guest import Power
from qlop.model.reading import Known
from qlop.model.status.outage import Cause, with_guests
from qlop.model.status.problem import Problem
from qlop.model.status.status import SubjectStatus
from qlop.model.verdict import held_in
from qlop.render.problems import space
from qlop.render.status.situation import Situation

_MAY_FOLLOW = frozenset({Cause.NOT_RUNNING, Cause.UNHEALTHY})


@dataclass(frozen=True, slots=True, kw_only=True)
class Incident:
    """An outage, or the problem of a storage, with the guests that are down with it."""

    problem: Problem
    guests: list[str] = field(default_factory=list)
    """The guests on the node or on the storage."""
    dependents: list[str] = field(default_factory=list)
    """The guests that need another guest of the incident, directly or through others."""
    warnings: list[Problem] = field(default_factory=list)
    """The warnings that end when the storage is back."""


def incidents_of(situation: Situation) -> list[Incident]:
    """Return the incidents. Each outage is in exactly one of them."""
    down = situation.outages
    problems = {one.subject: one for one in situation.problems if one.outage}
    urgent = {one.key: one for one in situation.problems if one.needs_person}
    needs: dict[str, str] = {}
    storages: dict[str, Problem] = {}
    for guest in situation.status.subjects:
        if guest.name not in down or down[guest.name].cause not in _MAY_FOLLOW:
            continue
        if keys := [key for key in _storage_keys(situation, guest) if key in urgent]:
            storages[guest.name] = urgent[keys[0]]
        elif needed := _needed_guest(situation, guest):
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


def _storage_keys(situation: Situation, guest: SubjectStatus) -> list[str]:
    """Return the keys of the problems with which a storage would keep a guest down.

    A storage that is nearly full explains only a pause: QEMU pauses a VM that can't write.
    """
    source, usage = situation.source, situation.status.usage
    have = source.observed.guests.get(guest.vmid) if source and guest.vmid else None
    if have is None or not isinstance(have.config, Known):
        return []
    used = {one.storage for one in have.config.value.attached.values() if not one.is_cdrom}
    keys = [
        space.inactive_key(name)
        for name, node in usage.inactive_storages
        if name in used and node == guest.node
    ]
    if guest.power is Power.PAUSED:
        keys += [
            space.storage_key(one)
            for one in usage.storages
            if one.storage in used and one.node in {None, guest.node}
        ]
    return keys


def _needed_guest(situation: Situation, guest: SubjectStatus) -> str:
    """Return a guest that is down, and without which ``guest`` does not start or work."""
    down, held, source = situation.outages, held_in(guest.verdict), situation.source
    if down[guest.name].cause is Cause.NOT_RUNNING:
        return next((name for name in (held.waits_for if held else ()) if name in down), "")
    if source is None or guest.service not in (services := source.desired.services):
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
