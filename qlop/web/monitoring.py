"""Answer the requests of monitoring systems: what is down, the metrics, what to scrape."""

import asyncio
from collections.abc import Callable

from aiohttp import web

from qlop.model.view import View
from qlop.render.scrape_targets import targets_document
from qlop.text.line import printable
from qlop.web import health

PROBLEMS_SHOWN = 50
METRICS_TYPE = "text/plain; version=0.0.4; charset=utf-8"


def routes(view: Callable[[], View]) -> list[web.RouteDef]:
    """Return the routes with their handlers."""

    async def healthz(_: web.Request) -> web.Response:
        return _verdict(health.why_not_alive(view()))

    async def readyz(_: web.Request) -> web.Response:
        return _verdict(health.why_not_ready(view()))

    async def metrics(_: web.Request) -> web.Response:
        body = await asyncio.to_thread(view().metrics)
        return web.Response(body=body, headers={"Content-Type": METRICS_TYPE})

    async def cluster_ok(_: web.Request) -> web.Response:
        problems = health.cluster_problems(view(), at_most=PROBLEMS_SHOWN)
        text = "\n".join(problems or ["ok"])
        return web.Response(text=f"{text}\n", status=503 if problems else 200)

    async def targets(_: web.Request) -> web.Response:
        status = view().status
        if status is None or status.reconciled_at != status.at:
            # After an error Prometheus keeps its list. An empty list would delete all targets.
            return web.Response(text="The state of the cluster is unknown.\n", status=503)
        return web.json_response(targets_document(status))

    return [
        web.get("/healthz", healthz),
        web.get("/readyz", readyz),
        web.get("/metrics", metrics),
        web.get("/cluster-ok", cluster_ok),
        web.get("/targets", targets),
    ]


def _verdict(reason: str) -> web.Response:
    return web.Response(text=f"{printable(reason) or 'ok'}\n", status=503 if reason else 200)
