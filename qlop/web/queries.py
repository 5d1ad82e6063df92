"""Answer the requests of commands, probes and Prometheus that only read."""

import asyncio
from dataclasses import dataclass

from aiohttp import web

from qlop.features.backups.show import backups
from qlop.features.dumps.show import dumps
from qlop.features.gateways.show import vpn, waf
from qlop.features.healing.show import healing
from qlop.features.load_tests.show import report as load_report
from qlop.features.restore_tests.show import restore_report
from qlop.model.active_orders import fold, in_force
from qlop.model.guest_names import AmbiguousNameError
from qlop.model.ids import ServiceName
from qlop.model.renames import with_new_names
from qlop.ports import PortError
from qlop.render import (
    commit_report,
    event,
    explain,
    history,
    order_progress,
    plan,
    status,
    subject_names,
)
from qlop.render.page import fleet
from qlop.text import line
from qlop.text.json_value import Plain, json_value
from qlop.text.time_zone import in_zone
from qlop.web import (
    health,
)
from qlop.web.bodies import document_answer, orders_answer, text_answer
from qlop.web.view import Control

METRICS_TYPE = "text/plain; version=0.0.4; charset=utf-8"


@dataclass(frozen=True, slots=True, kw_only=True)
class Queries:
    """The handlers of requests that only read."""

    control: Control

    def routes(self) -> list[web.RouteDef]:
        """Return the routes with their handlers."""
        return [
            web.get("/healthz", self._healthz),
            web.get("/readyz", self._readyz),
            web.get("/metrics", self._metrics),
            web.get("/status", self._status),
            web.get("/time-zone", self._time_zone),
            web.get("/names/{name}", self._name),
            web.get("/backups", self._backups),
            web.get("/plan", self._plan),
            web.get("/explain/{name}", self._explain),
            web.get("/dumps", self._dumps),
            web.get("/dumps/{name}", self._dumps),
            web.get("/dump-tasks/{number}", self._dump_task),
            web.get("/events", self._events),
            web.get("/orders", self._orders),
            web.get("/orders/{id}", self._order),
            web.get("/history", self._history),
            web.get("/history/{name}", self._history),
            web.get("/commits/{id}", self._commit),
            web.get("/load-tests/{name}", self._load_test),
            web.get("/restore-tests", self._restore_tests),
            web.get("/{kind:vpn|waf}", self._gateways),
            web.get("/fleet", self._fleet),
            web.get("/healing", self._healing),
        ]

    async def _time_zone(self, request: web.Request) -> web.Response:
        zone = self.control.view().zone
        return document_answer(request, {"zone": zone}, [line.line(zone or "unknown")])

    async def _name(self, request: web.Request) -> web.Response:
        try:
            found = self.control.view().named(request.match_info["name"])
        except AmbiguousNameError as error:
            return document_answer(request, {"error": str(error)}, [line.line(str(error))])
        return document_answer(request, json_value(found), [line.line(found.name)])

    async def _healthz(self, _: web.Request) -> web.Response:
        return _verdict(health.why_not_alive(self.control.view()))

    async def _readyz(self, _: web.Request) -> web.Response:
        return _verdict(health.why_not_ready(self.control.view()))

    async def _metrics(self, _: web.Request) -> web.Response:
        body = await asyncio.to_thread(self.control.view().metrics)
        return web.Response(body=body, headers={"Content-Type": METRICS_TYPE})

    async def _status(self, request: web.Request) -> web.Response:
        view = self.control.view()
        if view.status is None:
            return text_answer(health.why_not_ready(view), 503)
        lines = status.status_lines(
            view.status, now=view.now, stale_after=health.stale_after(view)
        )
        return document_answer(request, status.status_document(view.status), lines)

    async def _backups(self, request: web.Request) -> web.Response:
        view = self.control.view()
        if view.status is None:
            return text_answer("no cycle has finished yet", 503)
        lines = backups.backup_lines(view.status, now=view.now)
        return document_answer(request, backups.backup_document(view.status), lines)

    async def _plan(self, request: web.Request) -> web.Response:
        found = self.control.view().plan
        if found is None:
            return text_answer("no plan yet", 503)
        return document_answer(request, plan.plan_document(found), plan.plan_lines(found))

    async def _explain(self, request: web.Request) -> web.Response:
        view = self.control.view()
        if view.source is None or view.plan is None:
            return text_answer("no plan yet", 503)
        named = view.named(request.match_info["name"])
        name = named.name
        found = explain.explain(name, given=view.source, plan=view.plan, records=view.records())
        if not found:
            hint = subject_names.hint(name, subject_names.known_names(view.source, view.plan))
            return text_answer(f"no guest, service or VMID {line.printable(name)}; {hint}\n", 404)
        lines = subject_names.note_lines(named)
        for explanation in found:
            lines += [*explain.explanation_lines(explanation, now=view.now), line.line()]
        documents: list[Plain] = list(map(explain.explanation_document, found))
        return document_answer(request, documents, lines[:-1])

    async def _dumps(self, request: web.Request) -> web.Response:
        name, view = request.match_info.get("name"), self.control.view()
        found = [one for one in view.dumps if name in {None, one.name}]
        if name is not None and not found:
            hint = subject_names.hint(name, tuple(one.name for one in view.dumps))
            return text_answer(f"No DatabaseDump is called {line.printable(name)}; {hint}\n", 404)
        return document_answer(
            request, dumps.dumps_document(found), dumps.dumps_lines(found, view.now)
        )

    async def _dump_task(self, request: web.Request) -> web.Response:
        found = self.control.dump_task(request.match_info["number"])
        if found is None:
            return text_answer(
                "The daemon was restarted. `qlop dumps` shows which dumps exist.\n", 404
            )
        return document_answer(request, dumps.task_document(found), [line.line(found.doing)])

    async def _events(self, request: web.Request) -> web.Response:
        view = self.control.view()
        documents: list[Plain] = list(map(event.event_document, view.events))
        zone = view.zone or "UTC"
        lines = [in_zone([event.event_line(one)], zone, one.at)[0] for one in view.events]
        return document_answer(request, documents, lines)

    async def _orders(self, request: web.Request) -> web.Response:
        view = self.control.view()
        try:
            active = [*in_force(fold(view.orders()), view.now)]
        except PortError as error:
            return text_answer(f"The orders of people can't be read: {error}", 503)
        return orders_answer(request, active, book=view.order_book())

    async def _order(self, request: web.Request) -> web.Response:
        view, wanted = self.control.view(), request.match_info["id"]
        try:
            orders = view.orders()
        except PortError as error:
            return text_answer(f"The orders of people can't be read: {error}", 503)
        order = next((one for one in with_new_names(orders) if one.id == wanted), None)
        if not isinstance(order, order_progress.Followed):
            return text_answer("No restore, restore test or backup has this id.\n", 404)
        if view.status is None:
            return text_answer(health.why_not_ready(view), 503)
        found = order_progress.REVOKED
        if order in fold(orders):
            found = order_progress.progress(order, view.source, view.status, view.records)
        return document_answer(request, json_value(found), [line.line(found.message)])

    async def _history(self, request: web.Request) -> web.Response:
        view, typed = self.control.view(), request.match_info.get("name")
        named = view.named(typed) if typed is not None else None
        name = named.name if named is not None else None
        actions = history.entries(view.records(), name)
        try:
            orders = view.orders()
        except PortError:  # The status has the reason.
            orders = ()
        entries = history.with_orders(actions, orders, name)
        documents: list[Plain] = [*history.history_document(entries)]
        lines = subject_names.note_lines(named) + history.history_lines(entries, now=view.now)
        return document_answer(request, documents, lines)

    async def _commit(self, request: web.Request) -> web.Response:
        view, wanted = self.control.view(), request.match_info["id"]
        found = commit_report.report(view.records(), wanted, view.status)
        if found is None:
            text = f"Commit {line.printable(wanted)} was never in force.\n"
            return text_answer(text, 404)
        document = commit_report.report_document(found)
        return document_answer(request, document, commit_report.report_lines(found))

    async def _load_test(self, request: web.Request) -> web.Response:
        view = self.control.view()
        name = ServiceName(view.named(request.match_info["name"]).name)
        if view.source is None or view.plan is None:
            return text_answer("The daemon has made no plan yet. See `qlop status`.\n", 503)
        service = view.source.desired.services.get(name)
        if service is None or service.load_test is None or not service.guests:
            return text_answer(f"No service {name} with a loadTest was found.\n", 404)
        found = view.source.history.load_tests.get(name, ()), view.plan.load_tests.due.get(name)
        ordered = view.source.orders.load_tests.get(name)
        document = load_report.report_document(*found) | {"order": ordered.id if ordered else None}
        return document_answer(request, document, load_report.report_lines(name, *found))

    async def _restore_tests(self, request: web.Request) -> web.Response:
        view = self.control.view()
        found = restore_report.report(view.records(), view.dumps)
        document = restore_report.report_document(found)
        return document_answer(request, document, restore_report.report_lines(found))

    async def _gateways(self, request: web.Request) -> web.Response:
        view, kind = self.control.view(), request.match_info["kind"]
        if view.status is None:
            return text_answer(health.why_not_ready(view), 503)
        found = [one for one in view.status.gateways if one.kind.value == kind]
        if kind == "waf":
            return document_answer(
                request, waf.document(found), [*waf.lines(found, view.status.zone)]
            )
        lines = vpn.lines(found, view.now, view.status.zone)
        return document_answer(request, vpn.document(found, view.now), [*lines])

    async def _healing(self, request: web.Request) -> web.Response:
        found = healing.reports(self.control.view().records())
        return document_answer(
            request, [*healing.report_document(found)], healing.report_lines(found)
        )

    async def _fleet(self, request: web.Request) -> web.Response:
        view = self.control.view()
        if view.fleet is None:
            return text_answer("This daemon is not active, or not part of a fleet.\n", 404)
        rows, problem = fleet.cluster_rows(view.fleet, view.now), view.fleet.problem
        document = json_value({"clusters": rows, "problem": problem})
        return document_answer(request, document, fleet.fleet_lines(rows, problem))


def _verdict(reason: str) -> web.Response:
    return text_answer(f"{line.printable(reason)}\n", 503) if reason else text_answer("ok\n", 200)
