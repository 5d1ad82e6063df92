"""Serve the web page: its files, the data of its views, and the orders of its buttons."""

import asyncio
import json
from base64 import b64encode
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import asdict, replace
from datetime import timedelta
from hashlib import sha256
from pathlib import Path

from aiohttp import web

from qlop.daemon.web import (
    bug_query,
    dialogs,
    health,
    hidden_notes,
    history_query,
    journal_threads,
    page_orders,
)
from qlop.daemon.web.authorization import Caller, Refusal, Right
from qlop.model.desired.patch import Wishes
from qlop.model.history.by_hand import HandState
from qlop.model.history.commits import CommitActive
from qlop.model.history.selection import WITHOUT_BACKUPS
from qlop.model.ids import OrderId, ServiceName
from qlop.model.messages.command_error import CommandError
from qlop.model.observed.usage import PERIODS
from qlop.model.orders.orders import Approve, Head
from qlop.model.plan.preview import Foresight
from qlop.model.reading import Known, Unknown
from qlop.model.status.dialog import Dialog, Item
from qlop.model.status.guest_names import AmbiguousNameError
from qlop.model.status.guest_record import GuestRecord, GuestRecords
from qlop.model.status.status import SubjectStatus
from qlop.model.status.view import Control, View
from qlop.model.text import line
from qlop.model.text.json_value import Plain, json_value
from qlop.model.text.labelled import labelled
from qlop.model.text.stops_all import STOPS_ALL
from qlop.ports import PortError
from qlop.reporting.descriptions.request import held_by
from qlop.reporting.render import commit_report, event, history, plan
from qlop.reporting.render.foresight import hold_document
from qlop.reporting.render.handbook.style import STYLE
from qlop.reporting.render.offer import offer_document
from qlop.reporting.render.page import answers, approvals, commits, guests, overview, services
from qlop.reporting.render.page.labels import with_labels
from qlop.reporting.render.shown_parts import ShownParts, not_checked_text
from qlop.reporting.render.status import fleet
from qlop.reporting.render.status.situation import Fields, Situation, situation_of
from qlop.version import full_version

STATIC = Path(__file__).parent / "static"
POLICY = (
    "default-src 'none'; script-src 'self'; img-src 'self'; connect-src 'self';"
    f" style-src 'self' 'sha256-{b64encode(sha256(STYLE.encode()).digest()).decode()}';"
    " base-uri 'none'; form-action 'none'; frame-ancestors 'none';"
    " require-trusted-types-for 'script'"
)
"""The browser runs only the page's own files, asks only this daemon, and turns no text into HTML.

The page opens the handbook from its memory, so this policy must allow the handbook's style.
"""
PLAN_LINES_SHOWN = 200
COMMITS_SHOWN = 10
FORM_BYTES_MAX = 4096
_RECENT_SPANS = (timedelta(weeks=1), timedelta(weeks=4))
"""A guest with nightly work has all its last changes in one of these spans, so no more is read."""
PLOTS_S = 6.0
"""How long to wait for PVE's statistics. The page waits a little longer."""

_PAGE = "the page"
_TYPES = {
    ".html": "text/html",
    ".js": "text/javascript",
    ".css": "text/css",
    ".svg": "image/svg+xml",
}

FindCaller = Callable[[web.Request], Awaitable[Caller | Refusal]]


def is_public(request: web.Request) -> bool:
    """Return whether a request is needed for the sign-in form. Its answer has no cluster data."""
    return (request.match_info.route.name or "").startswith("public.")


class Page:
    """Answers the requests of the page."""

    def __init__(self, control: Control, find_caller: FindCaller) -> None:
        self._control = control
        self._find_caller = find_caller
        # Read once, so that the files still fit this process after an upgrade has replaced them.
        self._files = {
            path.relative_to(STATIC).as_posix(): path.read_bytes()
            for path in sorted(STATIC.rglob("*"))
            if path.suffix in _TYPES
        }
        self._digest = sha256(b"".join(self._files.values())).hexdigest()[:16]
        self._plotting = asyncio.Lock()
        """One call at a time, so that viewers can't use up the connections of the cycles."""
        self._foreseeing = asyncio.Lock()

    def routes(self) -> list[web.RouteDef]:
        """Return the routes. Those below ``/page`` may change with each version."""
        return [
            web.get("/", self._file, name="public.index"),
            web.get("/static/{name:.+}", self._file, name="public.file"),
            web.get("/page/caller", self._caller, name="public.caller"),
            web.get(
                "/page/{view:overview|guest|services|service|plan|events|fleet|commits|storage}",
                self._view,
            ),
            web.get("/page/reports", self._reports),
            web.get("/page/changes", self._changes),
            web.get("/page/patch", self._patch),
            web.get("/page/plots", self._plots),
            web.get("/page/restore", self._restore),
            web.get("/page/{part:report|handbook}", self._handbook),
            web.post("/page/fuses", self._fuses),
            web.post("/page/dialog", self._dialog),
            web.post("/page/orders", self._give),
        ]

    async def _file(self, request: web.Request) -> web.Response:
        name = request.match_info.get("name", "index.html")
        if name not in self._files:
            raise web.HTTPNotFound
        kind = _TYPES[Path(name).suffix]
        return web.Response(body=self._files[name], content_type=kind, charset="utf-8")

    async def _caller(self, request: web.Request) -> web.Response:
        return web.json_response(_caller_fields(await self._find_caller(request)))

    async def _view(self, request: web.Request) -> web.Response:
        caller = await self._find_caller(request)
        view = hidden_notes.view_for(caller, self._control.view())
        hangs = bool(health.why_not_alive(view))
        situation = situation_of(
            view.status,
            view.inputs,
            now=view.now,
            is_old=hangs,
            has_failed_cycle=bug_query.cycles_fail(view),
            place=_PAGE,
        )
        situation = replace(situation, has_open_lists="whole" in request.query)
        parts = situation.parts
        name = request.match_info["view"]
        content: Fields = parts.make(
            f"view {name}", lambda: _VIEWS[name](view, situation, request.query), {}
        )
        if name == "guest":
            content["patch"] = parts.make(
                "patch", lambda: _patch_offer(view, request.query, caller), None
            )
        headline = parts.make("headline", lambda: overview.headline(situation), None)
        site = {
            **(headline or overview.unknown_headline(situation)),
            "not_checked": situation.not_checked,
            "not_shown": [*dict.fromkeys(parts.failed)],
            "cluster": view.inputs.desired.cluster.name if view.inputs is not None else "",
            "version": full_version(),
            "has_status": view.status is not None,
            "has_fleet": view.fleet is not None,
            "hangs": hangs,
            "problem": health.why_not_ready(view),
            "planned": len(view.plan.actions) + len(view.plan.awaiting_approval)
            if view.plan
            else 0,
        }
        return answer(
            view, site=site, content=content, caller=_caller_fields(caller), files=self._digest
        )

    async def _changes(self, request: web.Request) -> web.Response:
        view = hidden_notes.view_for(await self._find_caller(request), self._control.view())
        guest = _record_in(view, request.query)
        if guest is None:
            raise web.HTTPNotFound
        changes, problem = await _from_journal("changes", lambda: _last_changes(view, guest))
        return answer(view, changes=changes, problem=problem)

    async def _reports(self, _: web.Request) -> web.Response:
        view = self._control.view()
        reports, problem = await _from_journal("commits", lambda: _last_reports(view))
        return answer(view, reports=reports, read_at=view.now, problem=problem)

    async def _patch(self, request: web.Request) -> web.Response:
        """Answer with the edit that keeps the changes by hand. It has lines of the manifests."""
        if not hidden_notes.may_read(await self._find_caller(request)):
            raise web.HTTPForbidden(text="A patch requires a token that may operate.")
        view = self._control.view()
        guest = _guest_in(view, request.query)
        if guest is None:
            raise web.HTTPNotFound
        wishes = wishes_of_button(view, guest.name, undone="undone" in request.query)
        return web.json_response(
            offer_document(await self._control.edits.keep(guest.name, wishes, None))
        )

    async def _plots(self, request: web.Request) -> web.Response:
        view, period = self._control.view(), request.query.get("period", "")
        guest = _record_in(view, request.query)
        if period not in PERIODS:
            raise web.HTTPNotFound
        observed = view.inputs.observed.guests if view.inputs is not None else {}
        if guest is None or guest.vmid is None or guest.vmid not in observed:
            return answer(view, series=None, problem="qlop does not see this guest now.")
        try:
            async with asyncio.timeout(PLOTS_S), self._plotting:
                found = await self._control.usage_series(observed[guest.vmid], period)
        except TimeoutError:
            found = Unknown(f"PVE did not answer within {PLOTS_S:.0f} s.")
        if not isinstance(found, Known):
            return answer(view, series=None, problem=found.reason)
        response = answer(view, series=found.value, problem="")
        response.enable_compression()
        return response

    async def _restore(self, request: web.Request) -> web.Response:
        """Answer with the backup that a restore would use. No order is stored."""
        view = self._control.view()
        head = Head(id=OrderId(""), at=view.now, by="", reason="", until=view.now)
        try:
            found = page_orders.offered_restore(self._control, request.query.get("name", ""), head)
        except ValueError as error:
            return answer(view, problem=str(error))
        return answer(
            view, volume=found.order.volume, taken_at=found.taken_at, warnings=found.warnings
        )

    async def _handbook(self, request: web.Request) -> web.Response:
        """Answer with the monthly report, or with the handbook. That lists addresses and accounts."""
        is_whole = request.match_info["part"] == "handbook"
        if is_whole and not hidden_notes.may_read(await self._find_caller(request)):
            raise web.HTTPForbidden(text="The handbook requires a token that may operate.")
        try:
            return web.json_response({"html": await self._control.handbook(is_whole=is_whole)})
        except CommandError as error:
            raise web.HTTPConflict(text=line.printable(str(error))) from None

    async def _confirmed(self, request: web.Request) -> tuple[str, page_orders.Form, View]:
        """Return who has confirmed a dialog, its form, and the state, if qlop can act on it."""
        caller = await self._find_caller(request)
        if not isinstance(caller, Caller) or not caller.name:
            raise web.HTTPForbidden(text="Orders require a token with a name: `qlop token`.")
        form, view = await form_in(request), self._control.view()
        if view.status is None or health.why_not_alive(view):
            raise web.HTTPConflict(text=f"qlop can't take orders: {health.why_not_ready(view)}.")
        return caller.name, form, view

    async def _fuses(self, request: web.Request) -> web.Response:
        """Answer with the fuses and the hold that a dialog's approval would meet. No order is stored."""
        _, form, view = await self._confirmed(request)
        try:
            found = await self._foresight(form, view)
        except (ValueError, PortError) as error:
            raise web.HTTPConflict(text=view.local(line.printable(str(error)))) from None
        fuses = found.expected_fuses
        rows = [{"message": fuse.message, "messages": held_by(fuse)} for fuse in fuses]
        holds = [hold_document(held) for held in found.holds.values()]
        return answer(view, fuses=rows, fingerprints=page_orders.fingerprints(fuses), holds=holds)

    async def _dialog(self, request: web.Request) -> web.Response:
        """Answer with what the order of a dialog would do. No order is stored."""
        by, form, view = await self._confirmed(request)
        try:
            dialog = await dialogs.preview(self._control, form, view, by=by)
        except CommandError as error:
            dialog = Dialog(refusal=Item(text=str(error), remedy=error.remedy))
        except (ValueError, PortError) as error:
            raise web.HTTPConflict(text=view.local(line.printable(str(error)))) from None
        return answer(view, dialog=asdict(dialog))

    async def _foresight(self, form: page_orders.Form, view: View) -> Foresight:
        assert view.status is not None, "a dialog is refused without a status"
        async with self._foreseeing:
            return await asyncio.to_thread(page_orders.foresight, form, view, view.status)

    async def _give(self, request: web.Request) -> web.Response:
        by, form, view = await self._confirmed(request)
        assert view.status is not None, "a dialog is refused without a status"
        try:
            orders = page_orders.orders_of(form, self._control, view.status, by=by, now=view.now)
            page_orders.require_reason(form)
            if form.get("fuses") and form["kind"] in {"approve", "tonight"}:
                (approval,) = orders
                assert isinstance(approval, Approve), "these dialogs give one approval"
                fuses = (await self._foresight(form, view)).expected_fuses
                orders = page_orders.passing_fuses(approval, form["fuses"], fuses)
            await self._control.give(orders)
        except CommandError as error:
            raise web.HTTPConflict(text=f"{error} {error.remedy}".strip()) from None
        except ValueError as error:
            raise web.HTTPConflict(text=view.local(line.printable(str(error)))) from None
        except PortError as error:
            raise web.HTTPConflict(text=f"The order was not stored: {error}") from None
        return answer(view, orders=[order.id for order in orders])


def _caller_fields(caller: Caller | Refusal) -> Fields:
    if isinstance(caller, Refusal):
        return {"needs_token": True}
    return {"name": caller.name, "may_order": bool(caller.name) and caller.right is Right.OPERATE}


def wishes_of_button(view: View, name: str, *, undone: bool) -> Wishes:
    """Return what the button Keep means. It shows its edit first, so that may have doubtful changes."""
    watched = view.status.by_hand if view.status is not None else ()
    changes = (change for one in watched if one.name == name for change in one.open)
    return Wishes(undone=undone, everything=not all(one.is_certain for one in changes))


def _patch_offer(view: View, query: Mapping[str, str], caller: Caller | Refusal) -> Fields | None:
    """Return which patches a guest has, None if nobody has changed it in PVE."""
    guest = _guest_in(view, query)
    if guest is None or guest.vmid is None or view.inputs is None:
        return None
    watched = view.inputs.history.watched.get(guest.vmid)
    changes = watched.changes if watched is not None else ()
    states = {one.state for one in changes if not one.is_secret}
    if view.plan and any(
        edit.guest == guest.name and edit.way.keys for edit in view.plan.edits_around
    ):
        states.add(HandState.OPEN)
    if states.isdisjoint({HandState.OPEN, HandState.UNDONE}):
        return None
    return {
        "is_open": HandState.OPEN in states,
        "is_undone": HandState.UNDONE in states,
        "may_read": hidden_notes.may_read(caller),
    }


async def form_in(request: web.Request) -> page_orders.Form:
    """Return the fields of a dialog. Any other body is refused."""
    if 0 < (request.content_length or 0) <= FORM_BYTES_MAX:
        try:
            form = json.loads(await request.read())
        except ValueError, RecursionError:
            form = None
        if isinstance(form, dict) and all(isinstance(value, str) for value in form.values()):
            return form
    raise web.HTTPBadRequest(text="This request is not valid. Reload the page.")


def _record_in(view: View, query: Mapping[str, str]) -> GuestRecord | None:
    status, name = view.status, query.get("name", "")
    if status is None:
        return None
    records = GuestRecords(status)
    if declared := status.guest_named(name):
        return records.of(declared)
    for guest in records.others():
        if guest.name == name:
            return guest
    named = view.named(name)
    if declared := status.guest_named(named.name):
        return records.of(declared)
    return records.with_vmid(named.unmanaged_vmid) if named.unmanaged_vmid else None


def _guest_in(view: View, query: Mapping[str, str]) -> SubjectStatus | None:
    record = _record_in(view, query)
    return record.declared if record else None


def _filter_in(query: Mapping[str, str]) -> guests.Filter:
    first = query.get("first", "")[:9]
    return guests.Filter(
        search=query.get("search", "")[:200],
        node=query.get("node", ""),
        tag=query.get("tag", ""),
        only_problems="problems" in query,
        first=int(first) if first.isdecimal() else 0,
        sort=query.get("sort", ""),
    )


def _overview(view: View, situation: Situation, query: Mapping[str, str]) -> Fields:
    wanted = _filter_in(query)
    wanted = replace(wanted, search=_searched(view, wanted.search))
    shown = overview.overview(situation, wanted, query.get("since", ""))
    return shown | situation.parts.fields(
        {"without_manifest": lambda: answers.without_manifest(situation)}
    )


def _services(view: View, situation: Situation, query: Mapping[str, str]) -> Fields:
    found = services.service_list(view, situation, _filter_in(query), has_all="all" in query)
    return {"services": found}


def _service(view: View, situation: Situation, query: Mapping[str, str]) -> Fields:
    return services.service_view(view, situation, ServiceName(query.get("name", "")))


def _searched(view: View, text: str) -> str:
    """Return the name in the manifests if a person searches for a name in PVE, else the text."""
    try:
        return view.named(text).name if text and not text.isdecimal() else text
    except AmbiguousNameError:
        return text


def _guest(view: View, situation: Situation, query: Mapping[str, str]) -> Fields:
    guest = _record_in(view, query)
    if guest is None:
        return {}
    times = [event.at for event in view.events if event.subject == guest.name]
    times += [
        incident.at for incident in view.incidents() if incident.is_about(guest.name, guest.vmid)
    ]
    return {
        **guests.guest_view(view, situation, guest),
        **situation.parts.fields({"items": lambda: overview.items_of(situation, guest.name)}),
        "last_event": max(times, default=None),
    }


def _plan(view: View, situation: Situation, _: Mapping[str, str]) -> Fields:
    return situation.parts.fields(
        {
            "approvals": lambda: approvals.approval_rows(
                situation, situation.status.awaiting_approval
            ),
            "orders": lambda: approvals.order_rows(situation, situation.status.listed_orders),
            "lines": lambda: situation.folded(
                line.document(_plan_lines(view)), limit=PLAN_LINES_SHOWN
            ),
        }
    )


def _plan_lines(view: View) -> list[line.Line]:
    if bug_query.cycles_fail(view):
        return [line.line(line.Span(f"{STOPS_ALL}.", line.Tone.BAD))]
    return (
        labelled(plan.lines_with_nights(view.plan, view.status), view.labels) if view.plan else []
    )


def _events(view: View, situation: Situation, query: Mapping[str, str]) -> Fields:
    wanted = _filter_in(query)
    rows = [{**event.event_document(one), "tone": event.tone_of(one)} for one in view.events]
    found = [
        row
        for source, row in reversed([*zip(view.events, rows, strict=True)])
        if query.get("kind", "") in {"", row["title"]}
        and (not wanted.only_problems or row["tone"] in {line.Tone.BAD, line.Tone.WARN})
        and wanted.finds(
            row["subject"], situation.labels.of(source.subject), row["title"], row["message"]
        )
    ]
    return {
        "events": wanted.page_of(found, dict),
        "kinds": {row["title"] for row in rows},
        "oldest_at": view.events[0].at if view.events else None,
    }


def _fleet(view: View, _situation: Situation, _: Mapping[str, str]) -> Fields:
    if view.fleet is None:
        return {"clusters": [], "problem": ""}
    return {"clusters": fleet.cluster_rows(view.fleet, view.now), "problem": view.fleet.problem}


def _commits(_view: View, _situation: Situation, _: Mapping[str, str]) -> Fields:
    """Return nothing, because a view is polled. ``/page/reports`` reads the journal."""
    return {}


def _storage(_view: View, _situation: Situation, query: Mapping[str, str]) -> Fields:
    """Return only the name, for the same reason. ``/page/storages`` reads the storage."""
    return {"name": query.get("name", "")}


async def _from_journal(name: str, read: Callable[[], list[Fields]]) -> tuple[list[Fields], str]:
    """Return the rows of a part that reads the journal, or none and the reason."""
    try:
        rows = await journal_threads.run(lambda: ShownParts(_PAGE).make(name, read, None))
    except PortError as error:
        return [], str(error)
    return ([], not_checked_text([name])) if rows is None else (rows, "")


def _last_changes(view: View, guest: GuestRecord) -> list[Fields]:
    orders = guests.orders_for(view.orders(), guest)
    name = guest.name if guest.declared else str(guest.vmid)
    without_orders = replace(view, orders=tuple)  # The page has those of its node too.
    actions: list[history.Entry] = []
    for since in (*(view.now - span for span in _RECENT_SPANS), None):
        if len(actions) < guests.CHANGES_SHOWN:
            actions = history_query.entries(without_orders, name, since)
    return guests.change_rows(history.with_orders(actions, orders), view.labels)


def _last_reports(view: View) -> list[Fields]:
    """Return the reports of the last commits, newest first."""
    records = view.records(WITHOUT_BACKUPS)
    starts = {
        record.commit.id: index
        for index, record in enumerate(records)
        if isinstance(record, CommitActive)
    }
    newest = sorted(starts, key=starts.__getitem__, reverse=True)[:COMMITS_SHOWN]
    found = (commit_report.report(records[starts[one] :], one, view.status) for one in newest)
    return [commits.report_row(report) for report in found if report is not None]


_VIEWS: Mapping[str, Callable[[View, Situation, Mapping[str, str]], Fields]] = {
    "overview": _overview,
    "guest": _guest,
    "services": _services,
    "service": _service,
    "plan": _plan,
    "events": _events,
    "fleet": _fleet,
    "commits": _commits,
    "storage": _storage,
}


def answer(view: View, **fields: object) -> web.Response:
    """Return the fields as JSON. Texts get the site's time zone, and lose control characters."""

    def shown(value: Plain) -> Plain:
        match value:
            case str():
                return view.local(line.Span(value).text)
            case list():
                return [*map(shown, value)]
            case dict():
                return {key: shown(item) for key, item in value.items()}
            case _:
                return value

    document = with_labels(json_value(fields), view.labels)
    return web.json_response(text=json.dumps(shown(document), separators=(",", ":")))
