"""Read from the API with a time limit. A failed read returns ``Unknown``."""

import asyncio
from collections.abc import Callable
from functools import partial

from qlop.adapters.pve.calls import read_calls
from qlop.adapters.pve.parsers import parse_config, vmlist
from qlop.model.bugs import Part, PartKind, contained
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.ids import NodeName, VmId
from qlop.model.observed.state import GuestConfig
from qlop.model.reading import Known, Unknown
from qlop.model.value_class import value_class
from qlop.ports import Json, PortError, PveApi, PveCall, RemoteShell

TIMEOUT_S = 60.0
"""The HTTP client has its own time limits. This one only keeps a cycle from hanging."""

UNAUTHORIZED = 401
UNAUTHORIZED_HINT = (
    " (PVE refuses the API token: check that it is correct, enabled and not expired)"
)
"""PVE itself does not say this (``PVE::APIServer::AnyEvent``, ``auth_handler``)."""


@value_class
class Listings:
    """The unparsed answers to the calls that show the whole cluster.

    ``vmlist`` is None without an SSH key.
    """

    resources: Known[Json] | Unknown
    status: Known[Json] | Unknown
    tasks: Known[Json] | Unknown
    log: Known[Json] | Unknown
    vmlist: Known[str] | Unknown | None


async def listings(api: PveApi, shell: RemoteShell | None) -> Listings:
    """Read the lists of the cluster. This takes four calls for any number of guests."""
    resources, status, tasks, log, versions = await asyncio.gather(
        read(api, read_calls.resources()),
        read(api, read_calls.cluster_status()),
        read(api, read_calls.cluster_tasks()),
        read(api, read_calls.cluster_log()),
        _versions(shell),
    )
    return Listings(resources=resources, status=status, tasks=tasks, log=log, vmlist=versions)


async def read(api: PveApi, call: PveCall, timeout_s: float = TIMEOUT_S) -> Known[Json] | Unknown:
    """Return the data of one read, or the reason for its failure."""
    try:
        async with asyncio.timeout(timeout_s):
            return Known(await api.call(call))
    except PortError as error:
        hint = UNAUTHORIZED_HINT if error.status == UNAUTHORIZED else ""
        return Unknown(f"{call.path}: {error}{hint}", is_refused=error.is_refusal)
    except TimeoutError:
        return Unknown(f"{call.path}: no answer in {timeout_s:.0f} s")


async def ask[T](
    api: PveApi,
    call: PveCall,
    parse: Callable[[Json], Known[T] | Unknown],
    timeout_s: float = TIMEOUT_S,
) -> Known[T] | Unknown:
    """Return the parsed answer to one read, or the reason for its failure."""
    with contained(Part(PartKind.READ, _name_of(call))):
        answer = await read(api, call, timeout_s)
        return parse(answer.value) if isinstance(answer, Known) else answer
    return Unknown(f"{call.path}: a bug in qlop keeps it from reading this", is_bug=True)


def _name_of(call: PveCall) -> str:
    """Return what a call reads. Each guest has its own name, so that another one ends no bug."""
    _, is_of_guest, rest = call.route.partition("{vmid}/")
    if is_of_guest:
        return f"PVE's data of guest {call.at['vmid']} ({rest})"
    return f"PVE's {call.route}"


async def _versions(shell: RemoteShell | None) -> Known[str] | Unknown | None:
    if shell is None:
        return None
    try:
        return Known(await shell.run(vmlist.COMMAND, timeout_s=TIMEOUT_S))
    except PortError as error:
        return Unknown(f"SSH: {error}")


async def config(
    api: PveApi,
    kind: GuestKind,
    node: NodeName,
    vmid: VmId,
    *,
    power: Power,
    before: GuestConfig | None,
) -> Known[GuestConfig] | Unknown:
    """Return the configuration of a guest. Only running guests have pending changes to read.

    ``before`` is the last configuration, if its pending changes are known. The digest includes
    pending changes. So if the digest is the same, ``before`` itself is returned.

    For a running VM one call returns both. For a container this call leaves out raw ``lxc.*``
    settings (``config_with_pending_array``, PVE/GuestHelpers.pm), so two calls are needed.
    """
    pending_call = read_calls.guest_pending(kind, node, vmid)
    if kind is GuestKind.VM and power is not Power.STOPPED:
        parse_both = partial(parse_config.parse_config_and_pending, kind)
        return _unchanged(before, await ask(api, pending_call, parse_both))
    call, parse = (
        read_calls.guest_config(kind, node, vmid),
        partial(parse_config.parse_config, kind),
    )
    found = await ask(api, call, parse)
    if isinstance(found, Unknown) or power is Power.STOPPED:
        return found
    known = _unchanged(before, found)
    if known is not found:
        return known
    return await ask(api, pending_call, partial(parse_config.add_pending, kind, found.value))


def _unchanged(
    before: GuestConfig | None, found: Known[GuestConfig] | Unknown
) -> Known[GuestConfig] | Unknown:
    """Return ``before`` if the configuration has not changed since, else ``found``."""
    if before is None or isinstance(found, Unknown) or not before.digest:
        return found
    return Known(before) if before.digest == found.value.digest else found
