"""Answer ``qlop guests --ansible``, after asking the guests for their addresses."""

from dataclasses import replace

from aiohttp import web

from qlop.daemon.web import guests_query, hidden_notes
from qlop.daemon.web.bodies import document_answer, text_answer
from qlop.model.messages.command_error import CommandError
from qlop.model.status.view import Control


def route(control: Control) -> web.RouteDef:
    """Return the route. An old address may belong to another guest, so it uses none."""

    async def answer(request: web.Request) -> web.Response:
        view = hidden_notes.without_notes(control.view())
        if view.status is None or view.inputs is None:
            return text_answer("The daemon has not read the cluster. Run `qlop status`.\n", 503)
        try:
            usage = await control.addresses_now(view.inputs.observed)
        except CommandError as error:
            return text_answer(f"No inventory was written: {error}\n", 503)
        view = replace(view, status=replace(view.status, usage=usage))
        document, _ = guests_query.hosts(view)
        return document_answer(request, document, [])

    return web.get("/inventory", answer)
