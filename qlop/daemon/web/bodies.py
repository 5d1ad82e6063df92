"""Convert between values and the bodies of HTTP messages."""

import json
from collections.abc import Callable, Sequence

from aiohttp import web

from qlop.adapters.journal import order_json
from qlop.model.orders.orders import Order
from qlop.model.status.view import Control, View
from qlop.model.text import line
from qlop.model.text.ansi import ansi
from qlop.model.text.json_value import Plain
from qlop.model.text.line import Line, in_zone
from qlop.model.text.route import Answer, made
from qlop.reporting.descriptions import order

CONTROL: web.AppKey[Control] = web.AppKey("control")

BODY_VALUES_MAX = 500_000
"""The maximum number of values in a body. They may need thirty times the memory of the text."""


async def sent_json(request: web.Request) -> object:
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


def orders_answer(orders: Sequence[Order], **more: Plain) -> Answer:
    """Return a list of orders, with ``more`` keys in its document."""
    document: Plain = {
        **more,
        "orders": list(map(order.order_document, orders)),
        "records": list(map(order_json.encode, orders)),
    }
    return document, [line.line(order.order_text(given)) for given in orders]


def document_answer(
    request: web.Request,
    document: Plain | Callable[[], Plain],
    lines: Sequence[Line],
    view: View | None = None,
) -> web.Response:
    """Return the document, its text or both, as the parameter ``as`` says.

    The text has its times in the time zone of the site. While that is unknown, it has UTC, or the
    parameter ``needs-zone`` refuses it. Another thread must pass the ``view``.
    """
    if "as" in request.query and (view := view or request.app[CONTROL].view()).zone is not None:
        lines = in_zone(lines, view.zone, view.now)
    elif "needs-zone" in request.query:
        return text_answer("The time zone of the site is not known yet.\n", 409)
    match request.query.get("as", "json"):
        case "json":
            return web.json_response(made(document))
        case "text":
            return text_answer(line.plain(lines), 200)
        case "ansi":
            return text_answer(ansi(lines), 200)
        case "lines":
            return web.json_response({"document": made(document), "lines": line.document(lines)})
        case _:
            return text_answer("as=json, as=text, as=ansi or as=lines\n", 400)


def text_answer(text: str, code: int) -> web.Response:
    """Return plain text with the HTTP status ``code``."""
    return web.Response(text=text, status=code, content_type="text/plain")
