"""Predict the firewall of a service after a change, for plans that look ahead."""

from collections.abc import Collection
from dataclasses import replace

from qlop.model.action.action import ObjectAction, RemoveObject
from qlop.model.cluster.cluster_object import COMMENT, ObservedObject
from qlop.model.features.firewall import (
    RULES,
    AccessChange,
    GuestFirewall,
    Version,
    group_name,
    group_rule,
    version_in,
)
from qlop.model.guest.impact import Impact
from qlop.model.ids import ServiceName, VmId
from qlop.model.observed.state import Observed
from qlop.model.plan.plan import PlannedObject
from qlop.model.reading import Known


def with_rules(observed: Observed, action: ObjectAction, change: AccessChange) -> Observed:
    """Return the cluster after a successful trial."""
    service, found, content = change.question.service, change.found, change.content
    attached = GuestFirewall(options={"enable": "1"}, rules=(group_rule(group_name(service)),))
    valid = {None, (found.version or Version()).number}
    found = replace(
        found,
        sets={name: one for name, one in found.sets.items() if version_in(name) in valid},
        guests={**found.guests, **{guest.place.vmid: attached for guest in change.guests}},
        rules=tuple(rule for rule in found.rules if version_in(rule.get(COMMENT, "")) in valid),
    )
    if isinstance(action, RemoveObject):
        found = replace(found, group=None, rules=())
    elif content is not None:
        group = ObservedObject(
            subject=action.about, options={COMMENT: f"{content.version.text} {change.mark}"}
        )
        found = replace(found, group=group, rules=content.rules, sets=content.sets)
    reading = replace(observed.firewalls[service], found=Known(found))
    return replace(observed, firewalls={**observed.firewalls, service: reading})


def with_new_guest(observed: Observed, service: ServiceName, vmid: VmId) -> Observed:
    """Return the cluster with the empty firewall of a new guest, if its start waits for a rule."""
    reading = observed.firewalls.get(service)
    if reading is None or not isinstance(reading.found, Known):
        return observed
    found = reading.found.value
    if not (found.version or Version()).is_enforced:
        return observed
    found = replace(found, guests={**found.guests, vmid: GuestFirewall()})
    reading = replace(reading, found=Known(found))
    return replace(observed, firewalls={**observed.firewalls, service: reading})


def has_agreed_rules(agreed: Collection[str], planned: PlannedObject) -> bool:
    """Return whether ``planned`` only gives ``agreed`` or existing firewall rules to guests.

    Each new guest gets the rules of its service as soon as it exists.
    """
    if planned.access is None or planned.impact is not Impact.NONE:
        return False
    return (
        planned.access.content is None or f"{RULES}={planned.action.options.get(RULES)}" in agreed
    )
