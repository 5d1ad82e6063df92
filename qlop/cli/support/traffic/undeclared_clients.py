"""Find the clients that ``allowFrom`` does not allow, in the firewall logs of all nodes."""

from collections import Counter
from datetime import UTC, datetime, timedelta

from qlop.model.desired.contact_address import static_address
from qlop.model.desired.traffic.access import INTERNET, contains, permits
from qlop.model.observed.firewall import group_name
from qlop.model.plan.access import AccessStatus
from qlop.model.plan.plan import PlanInput
from qlop.ports import PortError, PveApi
from qlop.pve.traffic import read_firewall
from qlop.render.traffic.access import Client, Undeclared


async def read(api: PveApi, source: PlanInput, status: AccessStatus, days: int) -> Undeclared:
    """Return the undeclared clients. Guests move, so the log of every node is read."""
    group, since = group_name(status.service), source.cluster_now - timedelta(days=days)
    counts = Counter[tuple[str, str, int]]()
    last: dict[tuple[str, str, int], datetime] = {}
    unread: dict[str, str] = {}
    for node in sorted(source.observed.nodes):
        try:
            async for one in read_firewall.logged(api, node, since):
                if one.group == group:
                    key = one.source, one.protocol, one.port
                    counts[key] += 1
                    last[key] = max(one.at, last.get(key, one.at))
        except PortError as error:
            unread[node] = str(error)
    guests = {
        static_address(want): f"guest {name}" for name, want in source.desired.guests.items()
    }
    clients = tuple(
        Client(
            address=address,
            known_as=guests.get(address) or _networks_of(source, address),
            port=f"{port}/{protocol}" if port else protocol,
            connections=count,
            last=last[address, protocol, port].astimezone(UTC),
        )
        for (address, protocol, port), count in counts.most_common()
        if not permits(status.declared.allowed, address, protocol, (port, port))
    )
    return Undeclared(days=days, clients=clients, unread=unread)


def _networks_of(source: PlanInput, address: str) -> str:
    return ", ".join(
        f"network {name}"
        for name, network in source.desired.cluster.networks.items()
        if name != INTERNET and contains(network.addresses, address)
    )
