"""Connect the requests of people with the keeper of the daemon."""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Sequence
from datetime import timedelta

from qlop.daemon.wiring import manifest_sources
from qlop.daemon.wiring.components import Components
from qlop.model.desired.offer import Consent
from qlop.model.ids import OrderId, VmId
from qlop.model.messages.command_error import CommandError
from qlop.model.orders.orders import Head, Order
from qlop.ports import Clock
from qlop.reporting.audit_trail.writer import Trail
from qlop.reporting.telemetry.clock import SystemIds
from qlop.write_back.keep.keeper import Keeper
from qlop.write_back.keep.ownership import OwnershipRequests
from qlop.write_back.keep.requests import Requests

LOOK_S = 90.0
POLL_S = 0.05
CYCLES = 2
"""A cycle that is running may have read the guests already."""


def requests_for(
    trail: Trail, keeper: Keeper, components: Callable[[], Components | None]
) -> Requests:
    """Return the edits that the page and the commands can ask for."""

    async def look(vmids: Collection[VmId]) -> None:
        if (parts := components()) is not None:
            await _look(parts, keeper, vmids)

    def record(name: str, consent: Consent) -> None:
        trail.write(
            "edit-requested", {"subject": name, "by": consent.by, "reason": consent.reason}
        )

    return Requests(keeper=keeper, look=look, on_consent=record)


def ownership_for(
    edits: Requests,
    components: Callable[[], Components | None],
    give: Callable[[Sequence[Order]], Awaitable[None]],
    clock: Clock,
) -> OwnershipRequests:
    """Return what adopts, claims and excludes guests for the page."""

    def new_head(consent: Consent, lasts: timedelta) -> Head:
        now = clock.now()
        order = OrderId(SystemIds().cycle_id())
        return Head(id=order, at=now, by=consent.by, reason=consent.reason, until=now + lasts)

    return OwnershipRequests(
        edits=edits,
        load_manifests=lambda: manifest_sources.load_newest(components()),
        new_head=new_head,
        give=give,
    )


async def _look(parts: Components, keeper: Keeper, vmids: Collection[VmId]) -> None:
    try:
        async with asyncio.timeout(LOOK_S):
            for _ in range(CYCLES):
                last = keeper.last()
                for vmid in vmids:
                    parts.observer.touch(vmid)
                parts.triggers.request_cycle("command needs a fresh read")
                while keeper.last() is last:  # noqa: ASYNC110 - a short wait
                    await asyncio.sleep(POLL_S)
    except TimeoutError:
        message = (
            f"The daemon has not read the cluster within {LOOK_S:.0f} s. Nothing was written."
        )
        raise CommandError(message, "qlop status") from None
