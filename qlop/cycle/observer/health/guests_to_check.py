"""List the guests that have health checks, with their addresses."""

from collections.abc import Callable, Mapping
from functools import cache

from qlop.cycle.observer.health.checked_guest import CheckedGuest
from qlop.model.addresses.cards import cards_of, first_fixed
from qlop.model.addresses.guest_addresses import (
    gateways_by_address,
    observed_addresses,
    present_address,
)
from qlop.model.desired.contact_address import static_address
from qlop.model.desired.state import Desired, DesiredGuest
from qlop.model.guest.build_mark import Stage, template_of
from qlop.model.guest.checks_file import ChecksEntry
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.guest.health import (
    AgentCheck,
    Check,
    RunningCheck,
)
from qlop.model.guest.owner_mark import is_ours
from qlop.model.guest.purpose import Purpose, original_service, purpose_of
from qlop.model.ids import ServiceName, VmId
from qlop.model.observed.state import Observed, ObservedGuest
from qlop.model.orders.renames import Renamings, former_names
from qlop.model.plan import copy_checks
from qlop.model.reading import Known


def checked_guests(
    desired: Desired, observed: Observed, renames: Renamings = ()
) -> dict[VmId, CheckedGuest]:
    """Return the managed guests that exist, should run, and have checks."""
    checked = {name for name, service in desired.services.items() if service.all_checks}
    copies = checked_copies(desired, observed, renames) | _test_clones(desired, observed)
    if not checked:
        return copies
    wanted = {
        want.replica: want
        for want in desired.guests.values()
        if want.service in checked and want.power is Power.RUNNING
    }
    engines = {desired.guests[one.guest].service: one.engine.value for one in desired.dumps}
    users = cache(lambda: _users(observed))
    found = copies
    for guest in observed.guests.values():
        want = _want(guest, desired, wanted)
        if want is not None and isinstance(guest.config, Known):
            nics, service = guest.config.value.nics.values(), desired.services[want.service]
            found[guest.vmid] = CheckedGuest(
                vmid=guest.vmid,
                kind=guest.kind,
                node=guest.node,
                checks=service.all_checks,
                reporting=len(service.reported_checks),
                cards=cards_of(guest, want),
                address=present_address(want, guest),
                power=guest.power,
                is_stated=any(nic.stated for nic in want.nics),
                declared=_declared(want, guest, users),
                name=want.name,
                macs=tuple(nic.mac for nic in nics),
                engine=engines.get(want.service, ""),
                is_locked=bool(guest.lock),
            )
    return found


def listed_guests(
    entries: Mapping[VmId, ChecksEntry], observed: Observed
) -> dict[VmId, CheckedGuest]:
    """Return the unmanaged guests that have checks. These checks only report."""
    found = {}
    for vmid, entry in entries.items():
        guest = observed.guests[vmid]
        if not (entry.checks and isinstance(guest.config, Known)):
            continue
        cards = cards_of(guest)
        found[vmid] = CheckedGuest(
            vmid=vmid,
            kind=guest.kind,
            node=guest.node,
            checks=entry.checks,
            reporting=len(entry.checks),
            is_managed=False,
            cards=cards,
            address=entry.address or first_fixed(cards),
            power=guest.power,
            is_stated=guest.kind is GuestKind.VM,
            is_locked=bool(guest.lock),
        )
    return found


def _users(observed: Observed) -> dict[str, set[VmId]]:
    """Return the guests that have each fixed address."""
    users: dict[str, set[VmId]] = {}
    for guest in observed.guests.values():
        for address, _, _ in observed_addresses(guest):
            users.setdefault(address, set()).add(guest.vmid)
    return users


def _declared(
    want: DesiredGuest, guest: ObservedGuest, users: Callable[[], dict[str, set[VmId]]]
) -> str:
    address = static_address(want)
    if guest.kind is not GuestKind.VM or address == present_address(want, guest):
        return ""
    others = users().get(address, set()) - {guest.vmid}
    return "" if others else address


def checked_copies(
    desired: Desired, observed: Observed, renames: Renamings
) -> dict[VmId, CheckedGuest]:
    """Return the copies of guests on the test network, with all checks that a copy can get.

    Without a check that decides, the guest agent has to answer, or at least the copy to run.
    """
    network = desired.cluster.test_network
    runner = observed.guests.get(network.runner) if network is not None else None
    if runner is None:
        return {}
    # A copy keeps the old name in its owner mark.
    wanted = {
        (name, want.index): want
        for want in desired.guests.values()
        for name in former_names(renames, want.service)
    }
    wanted |= {want.replica: want for want in desired.guests.values()}
    found: dict[VmId, CheckedGuest] = {}
    for guest in observed.guests.values():
        config = guest.config.value if isinstance(guest.config, Known) else None
        if config is None or not is_ours(config.mark, desired.cluster.name, guest.vmid):
            continue
        want = wanted.get((original_service(config.mark.service), config.mark.index))
        if purpose_of(config.mark.service) in {None, Purpose.TEMPLATE} or want is None:
            continue
        has_agent = guest.kind is GuestKind.VM and "agent" in config.options
        basic: Check = AgentCheck() if has_agent else RunningCheck()
        service = desired.services[want.service]
        deciding = copy_checks.for_copy(service.checks, guest.kind) or (basic,)
        found[guest.vmid] = CheckedGuest(
            vmid=guest.vmid,
            kind=guest.kind,
            node=guest.node,
            checks=(*deciding, *service.reported_checks),
            reporting=len(service.reported_checks),
            cards=cards_of(guest, want),
            address=present_address(want, guest),
            power=guest.power,
            runner=(runner.node, runner.vmid),
            gateways=gateways_by_address(want, guest),
        )
    return found


def _test_clones(desired: Desired, observed: Observed) -> dict[VmId, CheckedGuest]:
    """Return the clones that test a template with checks."""
    checked = {name: one for name, one in desired.templates.items() if one.service.checks}
    if not checked:
        return {}
    found: dict[VmId, CheckedGuest] = {}
    for guest in observed.guests.values():
        mark = guest.config.value.mark if isinstance(guest.config, Known) else None
        parts = template_of(mark) if is_ours(mark, desired.cluster.name, guest.vmid) else None
        if parts is not None and parts[0] in checked and parts[1].stage is Stage.TEST:
            found[guest.vmid] = CheckedGuest(
                vmid=guest.vmid,
                kind=guest.kind,
                node=guest.node,
                checks=checked[parts[0]].service.checks,
                address=static_address(checked[parts[0]].guest),
                power=guest.power,
            )
    return found


def is_managed(guest: ObservedGuest, desired: Desired) -> bool:
    """Return whether a guest has the owner mark of this installation."""
    mark = guest.config.value.mark if isinstance(guest.config, Known) else None
    return is_ours(mark, desired.cluster.name, guest.vmid)


def _want(
    guest: ObservedGuest, desired: Desired, wanted: dict[tuple[ServiceName, int], DesiredGuest]
) -> DesiredGuest | None:
    config = guest.config.value if isinstance(guest.config, Known) else None
    if config is None or not is_ours(config.mark, desired.cluster.name, guest.vmid):
        return None
    is_original = config.mark.hardware_id == config.hardware_id
    return wanted.get((config.mark.service, config.mark.index)) if is_original else None
