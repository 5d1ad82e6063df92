"""Decide where to look for an offline node and its guests, and what the answers prove.

Only an accepted connection is a sign of life. A running machine refuses a connection to a closed
port, but a firewall does the same for a dead machine, and would then block the restore for ever.
"""

import errno
from collections.abc import Collection, Iterable, Mapping, Sequence
from ipaddress import ip_address
from typing import Final

from qlop.adapters.pve.parsers.parse_members import Members
from qlop.adapters.settings.values import Address
from qlop.model.addresses.guest_addresses import desired_addresses, observed_addresses
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import Power
from qlop.model.guest.health import UNSENT_ERRORS, Answer, Reply
from qlop.model.ids import NodeName, VmId
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import PlanInput
from qlop.model.reading import Known
from qlop.model.value_class import value_class
from qlop.recovery.site_restore.open_ports import Answers, Target, accepted, ports_of

NODE_PORTS: Final = (8006, 22)
USUAL_PORTS: Final = (22, 80, 443, 445, 3389)
"""SSH, the web, and the file sharing and the remote desktop of Windows."""

Statuses = Mapping[Address, Members | None]
"""What each endpoint says about the cluster. None without a usable answer."""


@value_class
class Signs:
    """What qlop has heard of a node and its guests. If all fields are empty, all were silent."""

    answers: tuple[str, ...] = ()
    """One sentence for each sign of life."""
    unasked: tuple[str, ...] = ()
    """The names of those for which qlop has no address, or no route to it."""
    refusing: tuple[str, ...] = ()
    """The names of those that refuse connections, unless a firewall does that for them."""
    addresses: tuple[str, ...] = ()
    """The addresses that have accepted a connection."""


def guest_targets(
    inputs: PlanInput, node: NodeName, moved: Collection[VmId], reused: Collection[str]
) -> list[Target]:
    """Return the guests that may still run on ``node``, without the addresses of other machines."""
    wanted = {want.replica: want for want in inputs.desired.guests.values()}
    taken, found = {*_usable(reused)}, []
    for vmid, guest in sorted(inputs.observed.guests.items()):
        known = inputs.history.last_known.get(vmid)
        if guest.template or (known and known.is_template):
            continue
        want = wanted.get(known.replica) if known and known.replica else None
        if guest.node == node or (vmid in moved and guest.power is not Power.RUNNING):
            name = (known.name if known else "") or guest.name or f"guest {vmid}"
            found.append((name, _addresses(inputs, guest, want), _ports(inputs, vmid, want)))
        elif inputs.observed.is_online(guest.node) and guest.power in {
            Power.RUNNING,
            Power.UNKNOWN,
        }:
            taken.update(_addresses(inputs, guest, None))
    return [
        Target(name=name, addresses=tuple(one for one in own if one not in taken), ports=ports)
        for name, own, ports in found
    ]


def _ports(inputs: PlanInput, vmid: VmId, want: DesiredGuest | None) -> tuple[int, ...]:
    """Return the ports of all checks of a guest. Those that only report add to the usual ones."""
    if want is None:
        entry = inputs.observed.listed_checks.get(vmid)
        ports = (*USUAL_PORTS, *ports_of(entry.checks if entry else ()))
    else:
        service = inputs.desired.services[want.service]
        ports = (*(ports_of(service.checks) or USUAL_PORTS), *ports_of(service.reported_checks))
    return tuple(dict.fromkeys(ports))


def _addresses(inputs: PlanInput, guest: ObservedGuest, want: DesiredGuest | None) -> list[str]:
    """Return the fixed addresses of a guest. Those on the test network can't be reached."""
    known, tests = inputs.history.last_known.get(guest.vmid), inputs.desired.cluster.test_network
    remembered = known.claims if known and not isinstance(guest.config, Known) else ()
    claims = (*observed_addresses(guest), *remembered, *desired_addresses(want))
    return _usable(text for text, bridge, _ in claims if not tests or bridge != tests.bridge)


def _usable(texts: Iterable[str]) -> list[str]:
    """Return the IP addresses that name one machine, each once and in its normal form."""
    found = []
    for text in texts:
        try:
            address = ip_address(text)
        except ValueError:  # A MAC or a host name.
            continue
        if not (address.is_unspecified or address.is_link_local or address.is_multicast):
            found.append(str(address))
    return [*dict.fromkeys(found)]


def node_target(node: NodeName, statuses: Statuses, reused: Collection[str]) -> Target:
    """Return the address that PVE has for a node, unless another node is reached there."""
    own, others = [], [*reused]
    for endpoint, status in statuses.items():
        if status is not None:
            own.append(status.addresses.get(node, ""))
            others += [status.addresses[name] for name in status.online - {node}]
            if status.local != node:
                others.append(endpoint.host)
    addresses = sorted({*_usable(own)} - {*_usable(others)})
    return Target(name=node, addresses=tuple(addresses), ports=NODE_PORTS)


def judge(node: Target, statuses: Statuses, guests: Sequence[Target], answers: Answers) -> Signs:
    """Return what the statuses of the endpoints and the connections prove."""
    by_api = _api_sign(NodeName(node.name), statuses)
    sentences, unasked, refusing = [by_api] if by_api else [], [], []
    addresses: list[str] = []
    targets = guests if by_api else (node, *guests)
    for target in targets:
        results = [answers[place] for place in target.places]
        if found := accepted(target, answers):
            sentences += found.values()
            addresses += found
        elif any(one.errno == errno.ECONNREFUSED for one in results):
            refusing.append(target.name)
        elif not any(map(_was_sent, results)) and not (
            target is node and _has_silent_endpoint(NodeName(node.name), statuses)
        ):
            unasked.append(target.name)
    return Signs(
        answers=tuple(dict.fromkeys(sentences)),
        unasked=tuple(dict.fromkeys(unasked)),
        refusing=tuple(dict.fromkeys(refusing)),
        addresses=tuple(dict.fromkeys(addresses)),
    )


def _was_sent(answer: Answer) -> bool:
    return answer.reply is not Reply.NOT_SENT and answer.errno not in UNSENT_ERRORS


def _api_sign(node: NodeName, statuses: Statuses) -> str:
    for endpoint, status in statuses.items():
        if status and status.local == node:
            return f"The API of {node} answers at {endpoint.authority}."
    witness = next((one for one in statuses.values() if one and node in one.online), None)
    return f"Node {witness.local} reports that {node} is online." if witness else ""


def _has_silent_endpoint(node: NodeName, statuses: Statuses) -> bool:
    addresses = {one.addresses.get(node) for one in statuses.values() if one}
    return bool(addresses) and any(
        status is None and (endpoint.host in addresses or endpoint.host.partition(".")[0] == node)
        for endpoint, status in statuses.items()
    )
