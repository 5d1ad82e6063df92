"""Answer the HTTP requests of browsers, commands, probes and Prometheus."""

import asyncio
import json
import socket
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial

from aiohttp import web
from pydantic import SecretStr

from qlop.journal import order_json
from qlop.journal.json_values import RecordError
from qlop.model.active_orders import fold, in_force
from qlop.model.desired.manifest_files import SourceTree
from qlop.model.ids import ServiceName
from qlop.model.orders import Order, with_proven_user
from qlop.ports import PortError
from qlop.render import (
    commit_report,
    event,
    explain,
    history,
    order,
    plan,
    preview,
    status,
    subject_names,
)
from qlop.render.formats import line
from qlop.render.formats.json_value import Plain, json_value
from qlop.render.formats.line import Line
from qlop.render.formats.time_zone import in_zone
from qlop.render.load_tests import report as load_report
from qlop.render.page import fleet
from qlop.render.recovery import backups, dumps, healing, restore_report
from qlop.render.traffic import vpn, waf
from qlop.settings.values import Address
from qlop.sources import transfer
from qlop.web import (
    access,
    assistant,
    dump_requests,
    health,
    local_socket,
    monitoring,
    page,
    webhook,
)
from qlop.web.access import Caller, Refusal, Right
from qlop.web.tokens import Tokens
from qlop.web.view import Control

METRICS_TYPE = "text/plain; version=0.0.4; charset=utf-8"
BODY_BYTES_MAX = 16 * 1024**2
"""Enough to adopt or plan ten thousand guests with one request."""
BODY_VALUES_MAX = 500_000
"""The maximum number of values in a body. They may need thirty times the memory of the text."""
BODY_S = 10.0
"""How long a client may take to send its manifests. The next request for a plan must wait."""
USER_NAME_S = 2.0
"""How long to wait for the name of a user. Then the order has the number instead."""
_HEADERS = {
    "Cache-Control": "no-store",
    "Content-Security-Policy": page.POLICY,
    "Referrer-Policy": "no-referrer",
    "X-Content-Type-Options": "nosniff",
    "X-Frame-Options": "DENY",
}

Command = Callable[[str, str], str]
"""Receives a user's name and an argument, and returns the answer. It may raise ``PortError``."""
_Handler = Callable[[web.Request], Awaitable[web.StreamResponse]]


def network_application(
    control: Control, *, listen: Address, tokens: Tokens, webhook_secret: SecretStr | None = None
) -> web.Application:
    """Return the application for the TCP port. ``access`` decides which requests are allowed.

    Without ``webhook_secret``, the git server can't request a fetch.
    """

    async def caller(request: web.Request) -> Caller | Refusal:
        return access.decide(
            method=request.method,
            path=request.path,
            peer=request.remote or "",
            listen=listen.host,
            headers=request.headers,
            tokens=tokens.valid(),
        )

    return _application(control, caller, webhook_secret)


def local_application(
    control: Control, commands: Mapping[str, Command] | None = None
) -> web.Application:
    """Return the application for the Unix socket. Its file permissions limit the callers."""

    async def caller(request: web.Request) -> Caller | Refusal:
        assert request.transport is not None, "a request has a connection"
        if request.method == "GET":  # The name is not needed for reading.
            return Caller(right=Right.OPERATE)
        uid = local_socket.uid_of_peer(request.transport.get_extra_info("socket"))
        try:
            # The names of users may come from another server, which may not answer.
            async with asyncio.timeout(USER_NAME_S):
                name = await asyncio.to_thread(local_socket.user_name, uid)
        except TimeoutError:
            name = f"uid {uid}"
        return Caller(right=Right.OPERATE, name=f"{name}@{socket.gethostname()}")

    async def run(command: Command, request: web.Request) -> web.Response:
        sender = await caller(request)
        assert isinstance(sender, Caller), "the socket refuses nobody"
        try:
            answer = command(sender.name, str(await _sent_json(request)))
        except (PortError, ValueError) as error:
            return _text(f"{error}\n", 409)
        return _answer(request, answer, [*map(line.line, answer.splitlines())])

    app = _application(control, caller)
    for name, command in (commands or {}).items():
        app.router.add_post(f"/{name}", partial(run, command))
    return app


def _application(
    control: Control, find_caller: page.FindCaller, webhook_secret: SecretStr | None = None
) -> web.Application:
    pages = _Pages(control=control, find_caller=find_caller, webhook_secret=webhook_secret)
    app = web.Application(middlewares=[_guard(find_caller)], client_max_size=BODY_BYTES_MAX)
    app.add_routes(
        [
            *page.Page(control, find_caller).routes(),
            web.get("/healthz", pages.healthz),
            web.get("/readyz", pages.readyz),
            web.get("/metrics", pages.metrics),
            *monitoring.routes(control.view),
            web.get("/status", pages.status),
            web.get("/backups", pages.backups),
            web.get("/plan", pages.plan),
            web.get("/explain/{name}", pages.explain),
            web.get("/dumps", pages.dumps),
            web.get("/dumps/{name}", pages.dumps),
            web.get("/dump-tasks/{number}", pages.dump_task),
            web.get("/events", pages.events),
            web.get("/orders", pages.orders),
            web.get("/history", pages.history),
            web.get("/history/{name}", pages.history),
            web.get("/commits/{id}", pages.commit),
            web.get("/load-tests/{name}", pages.load_test),
            web.get("/restore-tests", pages.restore_tests),
            web.get("/{kind:vpn|waf}", pages.gateways),
            web.get("/fleet", pages.fleet),
            web.get("/healing", pages.healing),
            assistant.route(control, find_caller),
            web.post("/trigger", pages.post_trigger),
            web.post(webhook.PATH, pages.post_webhook),
            web.post("/orders", pages.post_orders),
            web.post("/plan", pages.post_plan),
            web.post("/dumps", pages.post_dumps),
        ]
    )
    return app


def _guard(find_caller: page.FindCaller) -> Callable[..., Awaitable[web.StreamResponse]]:
    @web.middleware
    async def guard(request: web.Request, handler: _Handler) -> web.StreamResponse:
        caller = await find_caller(request)
        response: web.StreamResponse
        if caller is Refusal.TOKEN_NEEDED and not page.is_public(request):
            response = _text("A token is required: Authorization: Bearer TOKEN\n", 401)
            # With Basic, a browser asks for the token. The page has its own form.
            scheme = "Bearer" if request.path.startswith("/page/") else "Basic"
            response.headers["WWW-Authenticate"] = f'{scheme} realm="qlop", charset="UTF-8"'
        elif caller is Refusal.FORBIDDEN:
            response = _text("Access without a token is possible from this machine only.", 403)
        elif (
            isinstance(caller, Caller)
            and request.method not in {"GET", "HEAD"}
            and caller.right is not Right.OPERATE
        ):
            response = _text(f"The token of {caller.name} has the right `read` only.\n", 403)
        else:
            try:
                response = await handler(request)
            except web.HTTPException as error:
                response = error
        response.headers.update(_HEADERS)
        if isinstance(response, web.HTTPException):
            raise response
        return response

    return guard


@dataclass(frozen=True, slots=True, kw_only=True)
class _Pages:
    control: Control
    find_caller: page.FindCaller
    webhook_secret: SecretStr | None
    planning: asyncio.Lock = field(default_factory=asyncio.Lock)
    """Held during a preview, so that only the manifests of one request are in memory."""

    def _local(self, lines: Sequence[Line]) -> Sequence[Line]:
        view = self.control.view()
        return in_zone(lines, view.status.zone, view.now) if view.status is not None else lines

    async def healthz(self, _: web.Request) -> web.Response:
        return _verdict(health.why_not_alive(self.control.view()))

    async def readyz(self, _: web.Request) -> web.Response:
        return _verdict(health.why_not_ready(self.control.view()))

    async def metrics(self, _: web.Request) -> web.Response:
        body = await asyncio.to_thread(self.control.view().metrics)
        return web.Response(body=body, headers={"Content-Type": METRICS_TYPE})

    async def status(self, request: web.Request) -> web.Response:
        view = self.control.view()
        if view.status is None:
            return _text(health.why_not_ready(view), 503)
        lines = status.status_lines(
            view.status, now=view.now, stale_after=health.stale_after(view)
        )
        return _answer(request, status.status_document(view.status), lines)

    async def backups(self, request: web.Request) -> web.Response:
        view = self.control.view()
        if view.status is None:
            return _text("no cycle has finished yet", 503)
        lines = backups.backup_lines(view.status, now=view.now)
        return _answer(request, backups.backup_document(view.status), lines)

    async def plan(self, request: web.Request) -> web.Response:
        found = self.control.view().plan
        if found is None:
            return _text("no plan yet", 503)
        return _answer(request, plan.plan_document(found), self._local(plan.plan_lines(found)))

    async def explain(self, request: web.Request) -> web.Response:
        view = self.control.view()
        if view.source is None or view.plan is None:
            return _text("no plan yet", 503)
        name = request.match_info["name"]
        found = explain.explain(name, given=view.source, plan=view.plan, records=view.records())
        if not found:
            hint = subject_names.hint(name, subject_names.known_names(view.source, view.plan))
            return _text(f"no guest, service or VMID {line.printable(name)}; {hint}\n", 404)
        lines: list[Line] = []
        for explanation in found:
            lines += [*explain.explanation_lines(explanation, now=view.now), line.line()]
        documents: list[Plain] = list(map(explain.explanation_document, found))
        return _answer(request, documents, self._local(lines[:-1]))

    async def dumps(self, request: web.Request) -> web.Response:
        name, view = request.match_info.get("name"), self.control.view()
        found = [one for one in view.dumps if name in {None, one.name}]
        if name is not None and not found:
            hint = subject_names.hint(name, tuple(one.name for one in view.dumps))
            return _text(f"No DatabaseDump is called {line.printable(name)}; {hint}\n", 404)
        return _answer(request, dumps.dumps_document(found), dumps.dumps_lines(found, view.now))

    async def dump_task(self, request: web.Request) -> web.Response:
        found = self.control.dump_task(request.match_info["number"])
        if found is None:
            return _text("The daemon was restarted. `qlop dumps` shows which dumps exist.\n", 404)
        return _answer(request, dumps.task_document(found), [line.line(found.doing)])

    async def post_dumps(self, request: web.Request) -> web.Response:
        """Start a dump or restore. ``dump_requests`` has the format."""
        name = await self._name_of_caller(request)
        try:
            asked = dump_requests.parse(await _sent_json(request))
        except ValueError as error:
            return _text(f"This request is not valid: {error}\n", 400)
        try:
            number = self.control.ask_dump(asked, name)
        except PortError as error:
            return _text(f"{error}\n", 409)
        return _answer(request, {"task": number}, [])

    async def events(self, request: web.Request) -> web.Response:
        found = self.control.view().events
        documents: list[Plain] = list(map(event.event_document, found))
        return _answer(request, documents, list(map(event.event_line, found)))

    async def orders(self, request: web.Request) -> web.Response:
        view = self.control.view()
        try:
            active = [*in_force(fold(view.orders()), view.now)]
        except PortError as error:
            return _text(f"The orders of people can't be read: {error}", 503)
        return _orders(request, active, book=view.order_book())

    async def history(self, request: web.Request) -> web.Response:
        name = request.match_info.get("name")
        view = self.control.view()
        actions = history.entries(view.records(), name)
        try:
            orders = view.orders()
        except PortError:  # The status has the reason.
            orders = ()
        entries = history.with_orders(actions, orders, name)
        documents: list[Plain] = [*history.history_document(entries)]
        lines = self._local(history.history_lines(entries, now=view.now))
        return _answer(request, documents, lines)

    async def commit(self, request: web.Request) -> web.Response:
        view, wanted = self.control.view(), request.match_info["id"]
        found = commit_report.report(view.records(), wanted, view.status)
        if found is None:
            text = f"Commit {line.printable(wanted)} was never in force.\n"
            return _text(text, 404)
        document = commit_report.report_document(found)
        return _answer(request, document, self._local(commit_report.report_lines(found)))

    async def load_test(self, request: web.Request) -> web.Response:
        view, name = self.control.view(), ServiceName(request.match_info["name"])
        if view.source is None or view.plan is None:
            return _text("The daemon has made no plan yet. See `qlop status`.\n", 503)
        service = view.source.desired.services.get(name)
        if service is None or service.load_test is None or not service.guests:
            return _text(f"No service {name} with a loadTest was found.\n", 404)
        found = view.source.history.load_tests.get(name, ()), view.plan.load_tests.due.get(name)
        ordered = view.source.orders.load_tests.get(name)
        document = load_report.report_document(*found) | {"order": ordered.id if ordered else None}
        return _answer(request, document, self._local(load_report.report_lines(name, *found)))

    async def restore_tests(self, request: web.Request) -> web.Response:
        view = self.control.view()
        found = restore_report.report(view.records(), view.dumps)
        document = restore_report.report_document(found)
        return _answer(request, document, restore_report.report_lines(found))

    async def gateways(self, request: web.Request) -> web.Response:
        view, kind = self.control.view(), request.match_info["kind"]
        if view.status is None:
            return _text(health.why_not_ready(view), 503)
        found = [one for one in view.status.gateways if one.kind.value == kind]
        if kind == "waf":
            return _answer(request, waf.document(found), [*waf.lines(found, view.status.zone)])
        lines = vpn.lines(found, view.now, view.status.zone)
        return _answer(request, vpn.document(found, view.now), [*lines])

    async def healing(self, request: web.Request) -> web.Response:
        found = healing.reports(self.control.view().records())
        return _answer(
            request, [*healing.report_document(found)], self._local(healing.report_lines(found))
        )

    async def fleet(self, request: web.Request) -> web.Response:
        view = self.control.view()
        if view.fleet is None:
            return _text("This daemon is not active, or not part of a fleet.\n", 404)
        rows, problem = fleet.cluster_rows(view.fleet, view.now), view.fleet.problem
        document = json_value({"clusters": rows, "problem": problem})
        return _answer(request, document, self._local(fleet.fleet_lines(rows, problem)))

    async def post_trigger(self, _: web.Request) -> web.Response:
        self.control.trigger()
        return _text("a new cycle was requested", 202)

    async def post_webhook(self, request: web.Request) -> web.Response:
        """Start a fetch, if the sender knows the secret of the webhook."""
        if self.webhook_secret is None:
            return _text("Set git.webhook_secret_file to use this webhook.\n", 404)
        if (request.content_length or 0) > webhook.BODY_BYTES_MAX:
            return _text("This request is too large.\n", 413)
        try:
            async with asyncio.timeout(BODY_S):
                body = await request.read()
        except TimeoutError:
            return _text(f"The request did not arrive within {BODY_S:.0f} s.\n", 408)
        if not webhook.is_authentic(self.webhook_secret.get_secret_value(), request.headers, body):
            return _text("The secret of the webhook is not the one in git.webhook_secret.\n", 403)
        self.control.fetch()
        return _text("The repository is being fetched.\n", 202)

    async def _name_of_caller(self, request: web.Request) -> str:
        """Return the name of the sender.

        Raises:
            HTTPForbidden: if the sender has no name.
        """
        caller = await self.find_caller(request)
        if isinstance(caller, Caller) and caller.name:
            return caller.name
        raise web.HTTPForbidden(
            text="This requires a token with the name of a person or program (`qlop"
            " token`), or the Unix socket, which the commands use."
        )

    async def post_plan(self, request: web.Request) -> web.Response:
        """Plan the manifests in the request, in the format of ``transfer``.

        With ``{"revision": "NAME"}``, plan those of a branch, tag or commit in git.
        """
        await self._name_of_caller(request)  # A plan needs much time and memory.
        async with self.planning:
            try:
                async with asyncio.timeout(BODY_S):
                    sent = await _sent_json(request)
            except TimeoutError:
                return _text(f"The manifests did not arrive within {BODY_S:.0f} s.\n", 408)
            except ValueError as error:
                return _text(f"The request is not valid JSON: {error}\n", 400)
            try:
                found = await self.control.preview(await self._manifests_in(sent))
            except ValueError as error:
                return _text(f"The request does not contain valid manifests: {error}\n", 400)
            except PortError as error:
                return _text(f"{error}\n", 409)
        old = health.why_old("observed the cluster", found.seen_at, self.control.view())
        found = replace(found, problem=found.problem or old)
        return _answer(request, preview.preview_document(found), preview.preview_lines(found))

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

    async def post_orders(self, request: web.Request) -> web.Response:
        """Store the orders in the request: ``{"orders": [RECORD, …]}`` (see ``order_json``)."""
        name = await self._name_of_caller(request)
        try:
            match await _sent_json(request):
                case {"orders": list() as records}:
                    orders = [
                        with_proven_user(order_json.decode(record), name) for record in records
                    ]
                case _:
                    raise ValueError("the list of orders is missing")  # noqa: TRY301
        except (ValueError, KeyError, TypeError, RecordError) as error:
            return _text(f"The request does not contain valid orders: {error}\n", 400)
        try:
            await self.control.give(orders)
        except PortError as error:
            return _text(f"The orders could not be written: {error}\n", 503)
        return _orders(request, orders)


async def _sent_json(request: web.Request) -> object:
    """Return the JSON document in the request.

    Raises:
        ValueError: if it is invalid, or would need too much memory.
    """
    body = await request.read()
    if sum(map(body.count, (b",", b"[", b"{"))) > BODY_VALUES_MAX:
        raise ValueError(f"more than {BODY_VALUES_MAX} values")
    try:
        sent: object = json.loads(body)
    except RecursionError:
        raise ValueError("it is nested too deeply") from None
    return sent


def _orders(request: web.Request, orders: Sequence[Order], **more: Plain) -> web.Response:
    document: Plain = {
        **more,
        "orders": list(map(order.order_document, orders)),
        "records": list(map(order_json.encode, orders)),
    }
    return _answer(request, document, [line.line(order.order_text(given)) for given in orders])


def _verdict(reason: str) -> web.Response:
    return _text(f"{line.printable(reason)}\n", 503) if reason else _text("ok\n", 200)


def _answer(request: web.Request, document: Plain, lines: Sequence[Line]) -> web.Response:
    match request.query.get("as", "json"):
        case "json":
            return web.json_response(document)
        case "text":
            return _text(line.plain(lines), 200)
        case "lines":
            return web.json_response({"document": document, "lines": line.document(lines)})
        case _:
            return _text("as=json, as=text or as=lines\n", 400)


def _text(text: str, code: int) -> web.Response:
    return web.Response(text=text, status=code, content_type="text/plain")
