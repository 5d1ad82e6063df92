"""Answer the requests of monitoring systems: whether something is down, and what to scrape."""

from collections.abc import Callable

from aiohttp import web

from qlop.render.scrape_targets import targets_document
from qlop.web import health
from qlop.web.view import View

PROBLEMS_SHOWN = 50


def routes(view: Callable[[], View]) -> list[web.RouteDef]:
    """Return the routes ``/cluster-ok`` and ``/targets``."""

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

    return [web.get("/cluster-ok", cluster_ok), web.get("/targets", targets)]
