"""Tell how to reach the guests that ``apply`` has created from a built template or a download."""

import asyncio
import contextlib
from collections.abc import Collection
from functools import partial

from qlop.controller.cycle import CycleResult
from qlop.model.desired.contact_address import static_address
from qlop.model.desired.state import ArchiveSource, CloneSource, DesiredGuest
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.ids import GuestName, NodeName, VmId
from qlop.model.reading import Known
from qlop.ports import PveApi
from qlop.pve.calls import read_calls
from qlop.pve.http.client import ProxmoxerApi
from qlop.pve.parsers.parse_agent import parse_addresses
from qlop.pve.reads import api_reads
from qlop.settings.connections import ApiSettings

GUESTS_MAX = 10
WAIT_S = 90
PAUSE_S = 1

NewGuest = tuple[DesiredGuest, NodeName, VmId]


def running_guests(last: CycleResult, were_absent: Collection[GuestName]) -> list[NewGuest]:
    """Return the first new guests that run, and that can tell their address."""
    wanted = last.source.desired.guests if last.source is not None else {}
    return [
        (wanted[one.name], one.node, one.vmid)
        for one in last.status.subjects
        if one.name in were_absent and one.name in wanted and _can_tell(wanted[one.name])
        if one.power is Power.RUNNING and one.node is not None and one.vmid is not None
    ][:GUESTS_MAX]


def _can_tell(want: DesiredGuest) -> bool:
    source = want.source
    if isinstance(source, CloneSource):
        return source.is_built
    return isinstance(source, ArchiveSource) and source.image is not None and bool(want.nics)


async def describe_new_guests(settings: ApiSettings, guests: Collection[NewGuest]) -> list[str]:
    """Return a line for each guest. Wait until it has booted, and reports an address."""
    with contextlib.closing(ProxmoxerApi(settings)) as api:
        return await asyncio.gather(*(_describe(api, *guest) for guest in guests))


async def _describe(api: PveApi, want: DesiredGuest, node: NodeName, vmid: VmId) -> str:
    call = read_calls.guest_interfaces(want.kind, node, vmid)
    head = f"{want.name} runs ({vmid} on {node})"
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(WAIT_S):
            while True:
                found = await api_reads.ask(api, call, partial(parse_addresses, want.kind))
                if isinstance(found, Known) and found.value:
                    return f"{head}. {_login(want, static_address(want) or found.value[0])}"
                await asyncio.sleep(PAUSE_S)
    return f"{head}, but has reported no address in {WAIT_S} s. Check its console and its network."


def _login(want: DesiredGuest, address: str) -> str:
    user = want.options.get("ciuser") if want.kind is GuestKind.VM else "root"
    has_key = "sshkeys" in want.options or "ssh-public-keys" in want.create_options
    return f"To log in: ssh {user}@{address}" if user and has_key else f"Its address: {address}"
