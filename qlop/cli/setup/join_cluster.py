"""Read from the first node how to reach and trust the other nodes."""

import asyncio
import contextlib
import socket
import tempfile
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from pathlib import Path

from qlop.cli.doctor.connection import REFUSED, UNAUTHORIZED
from qlop.cli.terminal import CommandError
from qlop.model.ids import NodeName
from qlop.model.privileges import only_reads
from qlop.model.reading import Known, Unknown
from qlop.ports import PortError
from qlop.pve.calls import read_calls
from qlop.pve.http import certificate
from qlop.pve.http.client import ProxmoxerApi
from qlop.pve.parsers import parse, parse_members
from qlop.pve.parsers.parse_members import Members
from qlop.pve.reads import api_reads
from qlop.settings.connections import ApiSettings
from qlop.settings.values import Address

TIMEOUT_S = 5.0
"""Certificates of a node that takes longer are not read."""


class TokenRefusedError(CommandError):
    """PVE refuses the API token."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Cluster:
    """What qlop needs to know for its settings.

    ``ca`` is the CA of the cluster (PEM), empty if none is needed. Without it, ``fingerprints``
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
            if error.status == UNAUTHORIZED:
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
    cluster = await asyncio.to_thread(_choose, members.value, servers, ca, pins)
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
    members: Members, servers: Sequence[Address], ca: str, pins: frozenset[str]
) -> Cluster:
    """Choose the endpoints, and a way to trust all of them.

    The CA of the cluster also signs later certificates of the nodes, so it is the first choice.
    Fingerprints are the last one: they change when a certificate is renewed.
    """
    candidates = {**dict.fromkeys(servers, ""), **_other_nodes(members, servers)}
    with tempfile.TemporaryDirectory() as directory, ThreadPoolExecutor(len(candidates)) as pool:
        ca_file = Path(directory) / "ca.pem"
        ca_file.write_text(ca, encoding="ascii")
        seen = dict(zip(candidates, pool.map(_fingerprint, candidates), strict=True))
        reachable = [server for server in candidates if seen[server]]
        later = _usable_later(members, servers, candidates, reachable)
        for file in (ca_file, None) if ca else (None,):
            trusted = [*pool.map(lambda server, file=file: _is_trusted(server, file), reachable)]
            used = [server for server, good in zip(reachable, trusted, strict=True) if good]
            if servers[0] in used:
                return _cluster(members.name, candidates, [*used, *later], ca=ca if file else "")
    used = [server for server in reachable if seen[server] in pins]
    marks = tuple(dict.fromkeys(seen[server] for server in used))
    return _cluster(members.name, candidates, used, fingerprints=marks)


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
    used: Sequence[Address],
    *,
    ca: str = "",
    fingerprints: tuple[str, ...] = (),
) -> Cluster:
    return Cluster(
        name=name,
        endpoints=tuple(used),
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


def _fingerprint(server: Address) -> str:
    """Return the fingerprint of the certificate, empty if the server can't be reached."""
    try:
        return certificate.fetch(server).fingerprint
    except (OSError, ValueError):
        return ""


def _is_trusted(server: Address, ca_file: Path | None) -> bool:
    try:
        return certificate.is_trusted(server, ca_file)
    except OSError:
        return False
