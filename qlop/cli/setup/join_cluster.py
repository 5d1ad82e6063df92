"""Read from the first node how to reach and trust the other nodes."""

import asyncio
import contextlib
import re
import socket
import ssl
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import partial
from pathlib import Path

from qlop.adapters.pve.calls import read_calls
from qlop.adapters.pve.http import certificate
from qlop.adapters.pve.http.certificate import ServerCertificate
from qlop.adapters.pve.http.client import ProxmoxerApi
from qlop.adapters.pve.parsers import parse, parse_members
from qlop.adapters.pve.parsers.parse_members import Members
from qlop.adapters.pve.reads import api_reads
from qlop.adapters.settings.connections import ApiSettings
from qlop.adapters.settings.values import Address
from qlop.cli.printing.terminal import CommandError
from qlop.model.cluster.privileges import only_reads
from qlop.model.ids import NodeName
from qlop.model.reading import Known, Unknown
from qlop.model.value_class import value_class
from qlop.ports import PortError
from qlop.upkeep.early_warnings.endpoints import REFUSED

TIMEOUT_S = 5.0
"""Certificates of a node that takes longer are not read."""
_HOST_NAME = re.compile(r"(?:[a-z0-9-]{1,63}\.)+[a-z][a-z0-9-]{0,62}")


class TokenRefusedError(CommandError):
    """PVE refuses the API token."""


@value_class
class Cluster:
    """What qlop needs to know for its settings.

    ``ca`` has the CAs to trust (PEM), and is empty if none is needed. Without it, ``fingerprints``
    are trusted, and without these the CAs of the system.
    """

    name: str
    endpoints: tuple[Address, ...]
    ca: str = ""
    fingerprints: tuple[str, ...] = ()
    left_out: tuple[str, ...] = ()
    """Nodes that can't be endpoints now, because this machine does not reach or trust them."""
    is_empty: bool = False
    """Whether PVE lists no guest, except templates."""
    changing_privileges: tuple[str, ...] = ()
    """The privileges of the token that allow more than reading."""
    can_only_read: bool = False
    """The privileges of the token are known, and none of them allows a change."""


async def read(api_settings: ApiSettings, servers: Sequence[Address]) -> Cluster:
    """Return the cluster of the first server. ``api_settings`` must trust this server.

    Raises:
        TokenRefusedError: if PVE refuses the API token.
        PortError: if the server does not answer.
        CommandError: if its answer is not that of PVE.
    """
    with contextlib.closing(ProxmoxerApi(api_settings)) as api:
        try:
            members = parse_members.parse_members(await api.call(read_calls.cluster_status()))
        except PortError as error:
            if error.status == api_reads.UNAUTHORIZED:
                raise TokenRefusedError(f"{REFUSED}.") from None
            raise
        if isinstance(members, Unknown):
            raise CommandError(members.reason)
        answers = await asyncio.gather(
            *(_certificates(api, node) for node in sorted(members.value.online))
        )
        guests = await api_reads.ask(api, read_calls.resources(), parse_members.parse_guest_count)
        given = await api_reads.ask(api, read_calls.permissions(), parse.parse_permissions)
    names = frozenset[str]().union(*given.value.values()) if isinstance(given, Known) else ()
    known = [answer.value for answer in answers if isinstance(answer, Known)]
    pins = frozenset(api_settings.fingerprints).union(*(node.fingerprints for node in known))
    ca = next((node.ca for node in known if node.ca), "")
    named: dict[str, Sequence[str]] = {
        node: answer.value.names
        for node, answer in zip(sorted(members.value.online), answers, strict=True)
        if isinstance(answer, Known)
    }
    cluster = await asyncio.to_thread(_choose, members.value, servers, ca, pins, named)
    changing = tuple(sorted(one for one in names if not only_reads(one)))
    return replace(
        cluster,
        is_empty=guests == Known(0),
        changing_privileges=changing,
        can_only_read=isinstance(given, Known) and not changing,
    )


async def _certificates(
    api: ProxmoxerApi, node: NodeName
) -> Known[parse_members.NodeCertificates] | Unknown:
    call = read_calls.node_certificates(node)
    return await api_reads.ask(api, call, parse_members.parse_certificates, TIMEOUT_S)


def _choose(
    members: Members,
    servers: Sequence[Address],
    ca: str,
    pins: frozenset[str],
    named: Mapping[str, Sequence[str]],
) -> Cluster:
    """Choose the endpoints, and a way to trust all of them.

    The CA of the cluster also signs later certificates of the nodes, so it is the first choice.
    ACME certificates are valid only for full names, so these are tried with the CAs of the system.
    Fingerprints are the last choice: they change when a certificate is renewed.
    """
    candidates = {**dict.fromkeys(servers, ""), **_other_nodes(members, servers)}
    with tempfile.TemporaryDirectory() as directory, ThreadPoolExecutor(len(candidates)) as pool:
        shown = zip(candidates, pool.map(_certificate, candidates), strict=True)
        seen = {server: found for server, found in shown if found is not None}
        later = _usable_later(members, servers, candidates, [*seen])

        def trusted(file: Path | None, server: Address) -> Address | None:
            found = seen.get(server)
            if found is not None and _is_trusted(server, file):
                return server
            node = members.local if server == servers[0] else _node_of(server, members)
            names = found.names if found and found.fingerprint in pins else named.get(node, ())
            for other in _full_names(server, node, names):
                there = _certificate(other)
                if there and there.fingerprint in pins and _is_trusted(other, file):
                    return other
            return None

        used: dict[Address, Address] = {}
        chosen, file = "", Path(directory) / "ca.pem"
        for text in _authorities(ca):
            file.write_text(text, encoding="ascii")
            results = pool.map(partial(trusted, file if text else None), candidates)
            good = {old: new for old, new in zip(candidates, results, strict=True) if new}
            if servers[0] in good and len(good) > len(used):
                used, chosen = good, text
            if seen.keys() <= used.keys():
                break
    if not used:
        used = {server: server for server in seen if seen[server].fingerprint in pins}
        marks = tuple(dict.fromkeys(seen[server].fingerprint for server in used))
        return _cluster(members.name, candidates, used, fingerprints=marks)
    down = _while_down([one for one in later if one not in used], members, used)
    return _cluster(members.name, candidates, used | dict(down), ca=chosen)


def _while_down(
    servers: Sequence[Address], members: Members, used: Mapping[Address, Address]
) -> Iterator[tuple[Address, Address]]:
    """Yield the endpoints of nodes that are down. If the others need full names, these do too."""
    domains = {new.host.partition(".")[2] for old, new in used.items() if new != old}
    for server in servers:
        if not domains or _HOST_NAME.fullmatch(server.host):
            yield server, server
            continue
        host = f"{_node_of(server, members).lower()}.{min(domains)}"
        if _is_same(other := Address(host=host, port=server.port), server):
            yield server, other


def _authorities(ca: str) -> Iterator[str]:
    """Yield the CAs to try: the cluster's, the system's (empty), and both for a mixed cluster."""
    if ca:
        yield ca
    yield ""
    if of_system := ssl.create_default_context().get_ca_certs(binary_form=True):
        yield "\n".join([ca, *map(ssl.DER_cert_to_PEM_cert, of_system)])


def _node_of(server: Address, members: Members) -> str:
    found = (node for node, address in members.addresses.items() if address == server.host)
    return next(found, server.host.partition(".")[0])


def _full_names(server: Address, node: str, names: Sequence[str]) -> list[Address]:
    """Return the names in a certificate that mean this node. Nodes may share one certificate."""
    hosts = [*filter(_HOST_NAME.fullmatch, (name.replace("*", node).lower() for name in names))]
    others = [Address(host=host, port=server.port) for host in hosts]
    own = [one for one in others if one.host.startswith(f"{node.lower()}.") or len(names) == 1]
    return own + [one for one in others if one not in own and _is_same(one, server)]


def _is_same(name: Address, server: Address) -> bool:
    return not _resolved(name).isdisjoint(_resolved(server))


def _usable_later(
    members: Members,
    servers: Sequence[Address],
    candidates: Mapping[Address, str],
    reachable: Sequence[Address],
) -> list[Address]:
    """Return the nodes that are only down now: those that a person has named, and offline ones.

    If no other node is reachable by its address, the offline ones will not be either.
    """
    is_routed = any(candidates[server] for server in reachable)
    return [
        server
        for server, node in candidates.items()
        if server not in reachable
        and (server in servers or (is_routed and node not in members.online))
    ]


def _cluster(
    name: str,
    candidates: Mapping[Address, str],
    used: Mapping[Address, Address],
    *,
    ca: str = "",
    fingerprints: tuple[str, ...] = (),
) -> Cluster:
    return Cluster(
        name=name,
        endpoints=tuple(dict.fromkeys(used.values())),
        ca=ca,
        fingerprints=fingerprints,
        left_out=tuple(
            f"{node} ({server.host})" if node else server.host
            for server, node in candidates.items()
            if server not in used
        ),
    )


def _other_nodes(members: Members, servers: Sequence[Address]) -> dict[Address, str]:
    """Return the nodes that no server in ``servers`` is, with their names.

    The certificate of a node contains its address, so it works even without a name server.
    """
    names = {server.host.partition(".")[0].lower() for server in servers}
    known = {address for server in servers for address in _resolved(server)}
    return {
        Address(host=address, port=servers[0].port): node
        for node, address in members.addresses.items()
        if address and node != members.local and node.lower() not in names and address not in known
    }


def _resolved(server: Address) -> set[str]:
    try:
        found = socket.getaddrinfo(server.host, server.port, type=socket.SOCK_STREAM)
    except OSError:
        return set()
    return {str(address[0]) for *_, address in found}


def _certificate(server: Address) -> ServerCertificate | None:
    """Return the certificate, None if the server can't be reached."""
    try:
        return certificate.fetch(server)
    except OSError, ValueError:
        return None


def _is_trusted(server: Address, ca_file: Path | None) -> bool:
    try:
        return certificate.is_trusted(server, ca_file)
    except OSError:
        return False
