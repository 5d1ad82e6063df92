"""Tell whether a person has edited the security group of a service, or its rule in a guest."""

from collections.abc import Sequence
from hashlib import sha256

from qlop.features.firewall.plan import security_group
from qlop.model.features.firewall import ServiceFirewall, Version
from qlop.model.formats.stored_text import stored_text
from qlop.model.ids import VmId
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.edit_around import WayToKeep
from qlop.rules.around import surroundings
from qlop.rules.around.surroundings import Part
from qlop.rules.builder.plan_builder import PlanBuilder

WAY_TO_KEEP = WayToKeep(
    obstacle="qlop makes these rules from allowFrom, which names services and networks, and can't"
    " turn a rule back into that. Write the access into allowFrom, and then undo the edit."
)


def note_match(
    builder: PlanBuilder, group: str, found: ServiceFirewall, guests: Sequence[ObservedGuest]
) -> None:
    """Remember rules that are as qlop wants them."""
    text = " ".join((group, *_state(found)))
    for guest in guests:
        surroundings.remember(builder, guest.vmid, Part.ACCESS, text)


def change(
    builder: PlanBuilder, group: str, found: ServiceFirewall, guests: Sequence[ObservedGuest]
) -> tuple[VmId, str] | None:
    """Return a guest and what a person has changed. Each write of qlop makes a new version."""
    version, content = _state(found)
    for guest in guests:
        known = surroundings.recall(builder, guest.vmid, Part.ACCESS).split()
        if known[:1] != [group]:
            continue
        if found.group is None or (known[1] == version and known[2] != content):
            return guest.vmid, f"security group {group} was changed in PVE"
        if not security_group.is_attached(found.guests[guest.vmid], group):
            return guest.vmid, (
                f"the firewall of guest {guest.vmid} was changed in PVE, so that {group} is not"
                " its first active rule"
            )
    return None


def _state(found: ServiceFirewall) -> tuple[str, str]:
    content = [sorted(rule.items()) for rule in found.rules], sorted(found.sets.items())
    digest = sha256(stored_text(content).encode()).hexdigest()[:10]
    return str((found.version or Version()).number), digest
