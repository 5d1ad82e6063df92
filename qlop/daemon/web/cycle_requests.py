"""Give a command the result of a new cycle, on the Unix socket only."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence

from aiohttp import web

from qlop.daemon.web import cycle_transfer
from qlop.daemon.web.bodies import CONTROL, text_answer
from qlop.model.ids import VmId
from qlop.model.messages.finding import Finding
from qlop.model.reading import Known
from qlop.model.status.cycle_result import CycleResult, problem_of
from qlop.model.status.guest_names import AmbiguousNameError
from qlop.model.status.view import Control, View
from qlop.version import full_version

CYCLE_S = 5.0
"""A command that would wait longer for a cycle is faster if it reads the cluster itself."""
POLL_S = 0.02


def add_route(
    application: web.Application,
    refresh: Callable[[], Awaitable[Sequence[Finding]]],
    config_reader: Callable[[], Callable[[VmId], Awaitable[None]] | None],
) -> None:
    """Answer ``POST /cycle``. ``refresh`` loads the newest manifests, and requests a cycle."""
    control = application[CONTROL]

    async def answer(request: web.Request) -> web.Response:
        if request.query.get("version") != full_version():
            return text_answer("The daemon has another version.\n", 409)
        if (read_config := config_reader()) is None:
            return text_answer("The daemon does not read the cluster now.\n", 409)
        for name in request.query.getall("name", ()):
            for vmid in _vmids_named(control.view(), name):
                await read_config(vmid)  # PVE logs no edits of containers.

        before = control.view()
        if await refresh():
            return text_answer("The daemon lacks the newest manifests.\n", 409)
        view = await _after_cycle(control, before)
        result = _whole_result(view) if view is not None else None
        if result is None:
            return text_answer("The daemon has not just read the whole cluster.\n", 409)
        return web.Response(body=await asyncio.to_thread(cycle_transfer.pack, result))

    application.router.add_post("/cycle", answer)


def _vmids_named(view: View, name: str) -> set[VmId]:
    """Return the guest with this name, or all guests of the service."""
    try:
        named = view.named(name)
    except AmbiguousNameError:  # The command says that.
        return set()
    subjects = view.status.subjects if view.status is not None else ()
    of_service = (guest.vmid for guest in subjects if guest.service == named.name)
    return set(filter(None, (named.vmid, named.unmanaged_vmid, *of_service)))


async def _after_cycle(control: Control, before: View) -> View | None:
    """Return the view with a cycle that has begun after ``before``, None if that takes too long."""
    for _ in range(round(CYCLE_S / POLL_S)):
        view = control.view()
        is_new = view.inputs is not before.inputs  # The last cycle may have the same time.
        if is_new and view.status is not None and view.status.at >= before.now:
            return view
        await asyncio.sleep(POLL_S)
    return None


def _whole_result(view: View) -> CycleResult | None:
    """Return the last result, None if it has a gap. Only its own reads tell a command why."""
    if view.status is None or view.inputs is None or view.bugs:
        return None
    result = CycleResult(status=view.status, plan=view.plan, inputs=view.inputs)
    observed = view.inputs.observed
    if problem_of(result) or observed.gaps or not all(map(observed.is_online, observed.nodes)):
        return None
    is_read = all(isinstance(guest.config, Known) for guest in observed.guests.values())
    return result if is_read else None
