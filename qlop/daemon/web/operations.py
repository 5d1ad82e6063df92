"""Accept orders, and requests for cycles, fetches and previews. Serve other ``Routes``."""

import asyncio
from dataclasses import field, replace
from functools import partial

from aiohttp import web
from pydantic import SecretStr

from qlop.adapters.journal import order_json
from qlop.adapters.journal.json_values import RecordError
from qlop.daemon.web import authorization, bug_query, health, hidden_notes, journal_threads, page
from qlop.daemon.web.authorization import Caller, Right
from qlop.daemon.web.bodies import document_answer, orders_answer, sent_json, text_answer
from qlop.model.bugs import Part, PartKind, contained
from qlop.model.desired.manifest_files import SourceTree
from qlop.model.messages.command_error import CommandError
from qlop.model.orders.orders import Order, with_proven_user
from qlop.model.plan.preview import Review
from qlop.model.status.view import Control
from qlop.model.text.json_value import json_value
from qlop.model.text.route import Handler, NoAnswerError, Routes, made
from qlop.model.value_class import value_class
from qlop.ports import PortError
from qlop.reporting.render import preview
from qlop.reporting.render.foresight import foresight_document
from qlop.sources import transfer

BODY_S = 10.0
"""How long a client may take to send its manifests. The next request for a plan must wait."""
REVISION_BYTES_MAX = 1024
"""The size of a request that only names a revision."""

_PREVIEW = Part(PartKind.PAGE, "the preview of a plan")


@value_class
class Operations:
    """The handlers of requests that make the daemon do something."""

    control: Control
    find_caller: page.FindCaller
    webhook_secret: SecretStr | None
    planning: asyncio.Lock = field(default_factory=asyncio.Lock)
    """Held during a preview, so that only the manifests of one request are in memory."""
    reader_planning: asyncio.Lock = field(default_factory=asyncio.Lock)
    """Held for a caller who may only read. Nobody waits for it, so no connections pile up."""

    def routes(self, more: Routes) -> list[web.RouteDef]:
        """Return the routes with their handlers, including ``more``."""
        parts = ((key.split(), partial(self._answer, handler)) for key, handler in more.items())
        return [
            web.post("/trigger", self._trigger),
            web.post(authorization.WEBHOOK_PATH, self._webhook),
            web.post("/orders", self._orders),
            web.post("/plan", self._plan),
            web.post("/foresight", self._foresight),
            *(web.route(method, path, answer) for (method, path), answer in parts),
        ]

    async def _trigger(self, _: web.Request) -> web.Response:
        self.control.trigger()
        return text_answer("a new cycle was requested", 202)

    async def _webhook(self, request: web.Request) -> web.Response:
        """Start a fetch, if the sender knows the secret of the webhook.

        Each event also starts an update of the comments on pull requests.
        """
        if self.webhook_secret is None:
            return text_answer("Set git.webhook_secret_file to use this webhook.\n", 404)
        if (request.content_length or 0) > authorization.BODY_BYTES_MAX:
            return text_answer("This request is too large.\n", 413)
        try:
            async with asyncio.timeout(BODY_S):
                body = await request.read()
        except TimeoutError:
            return text_answer(f"The request did not arrive within {BODY_S:.0f} s.\n", 408)
        if not authorization.is_authentic(
            self.webhook_secret.get_secret_value(), request.headers, body
        ):
            return text_answer(
                "The secret of the webhook is not the one in git.webhook_secret.\n", 403
            )
        self.control.fetch()
        return text_answer("The repository is being fetched.\n", 202)

    async def _orders(self, request: web.Request) -> web.Response:
        """Store the orders in the request: ``{"orders": [RECORD, …]}`` (see ``order_json``)."""
        orders = await self._orders_in(request)
        if isinstance(orders, web.Response):
            return orders
        try:
            await self.control.give(orders)
        except CommandError as error:
            return text_answer(f"{error} {error.remedy}".strip() + "\n", 409)
        except PortError as error:
            return text_answer(f"The orders could not be written: {error}\n", 503)
        cycles_fail = bug_query.cycles_fail(self.control.view())
        return document_answer(request, *orders_answer(orders, cycles_fail=cycles_fail))

    async def _foresight(self, request: web.Request) -> web.Response:
        """Say what will wait for people with the orders in the request. Store none of them."""
        orders = await self._orders_in(request)
        if isinstance(orders, web.Response):
            return orders
        try:
            found = await asyncio.to_thread(self.control.view().foresight, orders)
        except PortError as error:
            return text_answer(f"The orders of people can't be read: {error}\n", 503)
        return document_answer(request, foresight_document(found), [])

    async def _orders_in(self, request: web.Request) -> list[Order] | web.Response:
        """Return the orders in a request with the name of its sender, or why they are invalid."""
        name = await self._name_of_caller(request)
        try:
            match await sent_json(request):
                case {"orders": list() as records}:
                    return [
                        with_proven_user(order_json.decode(str(record)), name)
                        for record in records
                    ]
                case _:
                    raise ValueError("the list of orders is missing")  # noqa: TRY301
        except (ValueError, KeyError, TypeError, RecordError) as error:
            return text_answer(f"The request does not contain valid orders: {error}\n", 400)

    async def _plan(self, request: web.Request) -> web.Response:
        """Plan the manifests in the request, in the format of ``transfer``.

        With ``{"revision": "NAME"}``, plan those of a branch, tag or commit in git. A caller who
        may only read can send nothing else.
        """
        await self._name_of_caller(request)  # A plan needs much time and memory.
        caller = await self.find_caller(request)
        if isinstance(caller, Caller) and caller.right is Right.OPERATE:
            async with self.planning:
                return await self._preview(request, await _sent_in_time(request))
        is_small = 0 < (request.content_length or 0) <= REVISION_BYTES_MAX
        match await _sent_in_time(request) if is_small else None:
            case {"revision": str()} if self.reader_planning.locked():
                return text_answer("The daemon is making another plan. Try again.\n", 429)
            case {"revision": str()} as sent:
                async with self.reader_planning, self.planning:
                    return await self._preview(request, sent)
            case _:
                return text_answer("A token that only reads can only name a revision.\n", 403)

    async def _preview(self, request: web.Request, sent: object) -> web.Response:
        if (view := self.control.view()).waits_for:
            return text_answer(health.why_not_ready(view), 503)
        with contained(_PREVIEW) as attempt:
            try:
                review = Review(sent.get("review", "") if isinstance(sent, dict) else "")
                found = await self.control.preview(await self._manifests_in(sent), review)
            except ValueError as error:
                return text_answer(f"The request does not contain valid manifests: {error}\n", 400)
            except PortError as error:
                return text_answer(f"{error}\n", 409)
        if attempt.has_failed:
            return text_answer("A bug in qlop has stopped the daemon's plan\n", 503)
        view = self.control.view()
        old = health.why_old("observed the cluster", found.seen_at, view)
        found = replace(found, problem=found.problem or old)
        document, status = preview.preview_document(found), view.status
        if status and status.commit and found.plan and found.plan.revision != status.revision:
            document["commit_in_force"] = json_value(status.commit)
        return document_answer(request, document, preview.preview_lines(found))

    async def _answer(self, handler: Handler, request: web.Request) -> web.Response:
        """Answer with ``handler``. A POST needs a sender with a name, and a body in JSON."""
        values: dict[str, object] = {**request.match_info}
        if request.method == "POST":
            values["by"] = await self._name_of_caller(request)
            try:
                values["sent"] = await sent_json(request)
            except ValueError as error:
                return text_answer(f"This request is not valid: {error}\n", 400)
        view = hidden_notes.view_for(await self.find_caller(request), self.control.view())

        def answer() -> web.Response:
            document, lines = handler(view, **values)
            only = request.query.get("only")
            if only == "lines":
                document = None
            if only == "document" or "as" not in request.query:
                lines = ()
            return document_answer(request, document, made(lines), view)

        try:
            if request.method == "GET" and request.path.startswith(journal_threads.PATHS):
                return await journal_threads.run(answer)
            return answer()
        except NoAnswerError as error:
            return text_answer(error.text or health.why_not_ready(view), error.code)

    async def _manifests_in(self, sent: object) -> SourceTree:
        """Return the manifests that a request contains or names.

        Raises:
            ValueError: if it does neither.
            PortError: if it names a revision, and the manifests do not come from git.
        """
        match sent:
            case {"revision": str() as revision}:
                return await self.control.manifests_at(revision)
            case _:
                return transfer.parse_tree(sent)

    async def _name_of_caller(self, request: web.Request) -> str:
        """Return the name of the sender.

        Raises:
            HTTPForbidden: if the sender has no name.
        """
        caller = await self.find_caller(request)
        if isinstance(caller, Caller) and caller.name:
            return caller.name
        raise web.HTTPForbidden(
            text="This requires a token with the name of a person or program (`qlop token`)."
            " The commands need no token, because they use the Unix socket."
        )


async def _sent_in_time(request: web.Request) -> object:
    """Return the JSON document in a request for a plan.

    Raises:
        HTTPException: if it is invalid, or arrives too slowly.
    """
    try:
        async with asyncio.timeout(BODY_S):
            return await sent_json(request)
    except TimeoutError:
        text = f"The manifests did not arrive within {BODY_S:.0f} s.\n"
        raise web.HTTPRequestTimeout(text=text) from None
    except (ValueError, ConnectionError) as error:
        raise web.HTTPBadRequest(text=f"The request is not valid JSON: {error}\n") from None
