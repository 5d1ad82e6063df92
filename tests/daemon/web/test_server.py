"""The pages and requests of the server, over HTTP on 127.0.0.1."""

import asyncio
import json
from collections.abc import Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Never

import aiohttp
import pytest
from pydantic import SecretStr

from qlop.adapters.settings.values import Address
from qlop.daemon.web import health, monitoring, server
from qlop.daemon.web.listening import Port, listening
from qlop.daemon.web.tokens import Tokens
from qlop.daemon.wiring import features
from qlop.model.status.view import View
from qlop.model.text import line
from qlop.ports import ErrorKind, PortError
from qlop.reporting.render.status import status
from tests.daemon.web.views import VIEW, Obedient
from tests.reporting.render import worlds

pytestmark = pytest.mark.real

TOKEN = {"Authorization": "Bearer hush"}


@dataclass(frozen=True, kw_only=True)
class Answer:
    status: int
    text: str
    headers: Mapping[str, str]


def ask(
    path: str,
    view: View = VIEW,
    *,
    method: str = "GET",
    headers: Mapping[str, str] = TOKEN,
    control: Obedient | None = None,
    body: object = None,
) -> Answer:
    listen = Address(host="127.0.0.1", port=0)
    tokens = Tokens(directory=Path("/nowhere"), common=SecretStr("hush"), now=float)
    app = server.network_application(
        control or Obedient(seen=view), features.ROUTES, listen=listen, tokens=tokens
    )

    async def run() -> Answer:
        async with (
            listening(Port(address=listen), app) as listener,
            aiohttp.ClientSession(base_url=f"http://127.0.0.1:{listener.port}") as session,
            session.request(method, path, headers=headers, json=body) as response,
        ):
            return Answer(
                status=response.status,
                text=await response.text(),
                headers=dict(response.headers),
            )

    return asyncio.run(run())


@pytest.mark.parametrize(
    ("path", "expected"),
    [
        ("/", "static/main.js"),
        ("/page/overview", '"converged":[1,4]'),
        ("/healthz", "ok\n"),
        ("/readyz", "ok\n"),
        ("/metrics", "qlop_up 1\n"),
        ("/status", '"ready": 1'),
        ("/status?as=text", "NEEDS YOU"),
        ("/status/since/2026-02-27?as=text", "SAFE?"),
        ("/backups?as=text", "No manifest declares backups"),
        ("/plan", '"fingerprint": "'),
        ("/status/all?as=text", "Guests"),
        ("/plan?as=text", "Plan: 1 guest to create"),
        ("/explain/web-1?as=text", "What will change"),
        ("/history", '"ending": "failed"'),
        ("/orders", '"book": "1:2/orders.sqlite3"'),
        ("/dumps", '"name": "lis"'),
        ("/dumps/pacs?as=text", "The next dump does not fit"),
        ("/dump-tasks/7", '"has_ended": true'),
        ("/events", '"kind": "node-lost"'),
        ("/events?as=text", "node pve2 is offline"),
        ("/history/web-1?as=text", "attempt 2: running for"),
    ],
)
def test_page_has_its_content_and_headers(path: str, expected: str) -> None:
    answer = ask(path)

    assert answer.status == 200
    assert expected in answer.text
    assert answer.headers["Cache-Control"] == "no-store"
    assert answer.headers["Content-Security-Policy"].startswith("default-src 'none'")


def test_metrics_have_the_content_type_of_prometheus() -> None:
    assert ask("/metrics").headers["Content-Type"] == monitoring.METRICS_TYPE


def test_lines_have_their_colors() -> None:
    answer = json.loads(ask("/status?as=lines").text)

    expected = status.status_lines(
        worlds.STATUS, now=VIEW.now, stale_after=health.stale_after(VIEW)
    )
    assert line.parse(answer["lines"]) == tuple(expected)
    assert answer["document"]["wanted"] == 4


@pytest.mark.parametrize("path", ["/status", "/plan", "/explain/web"])
def test_page_is_unavailable_before_the_first_cycle(path: str) -> None:
    empty = replace(VIEW, status=None, plan=None, inputs=None)

    assert ask(path, empty).status == 503


def test_reason_is_shown_if_the_daemon_is_not_ready() -> None:
    answer = ask("/readyz", replace(VIEW, journal_error="No space left on device"))

    assert (answer.status, answer.text) == (
        503,
        "the journal can't be written: No space left on device\n",
    )


def test_unknown_name_is_answered_with_known_names() -> None:
    answer = ask("/explain/nix")

    assert answer.status == 404
    assert "known: apm, db, old, spk, web, web-1" in answer.text


def test_dump_without_a_manifest_is_not_found() -> None:
    answer = ask("/dumps/lab")

    assert answer.status == 404
    assert answer.text == "No DatabaseDump is called lab; known: lis, old-lis, pacs, radiology\n"
    assert ask("/dump-tasks/8").status == 404


def test_only_a_post_request_triggers_a_cycle() -> None:
    control = Obedient()

    assert ask("/trigger", control=control).status == 405
    assert control.triggers == 0
    assert ask("/trigger", method="POST", control=control).status == 202
    assert control.triggers == 1


def test_request_without_a_token_is_refused() -> None:
    control = Obedient()
    refused = ask("/trigger", method="POST", headers={}, control=control)

    assert (refused.status, control.triggers) == (401, 0)
    assert "WWW-Authenticate" in refused.headers


@pytest.mark.parametrize("path", ["/orders", "/plan", "/dumps"])
def test_orders_plans_and_dumps_need_a_token_with_a_name(path: str) -> None:
    control = Obedient()
    answer = ask(path, method="POST", control=control, body={"orders": []})

    assert (answer.status, control.given, control.trees) == (403, [], [])
    assert control.dump_requests == []
    assert "qlop token" in answer.text


def test_daemon_is_not_ready_while_orders_can_not_be_read() -> None:
    def refuse() -> Never:
        raise PortError(ErrorKind.DENIED, "orders.sqlite3: not yours")

    broken = replace(VIEW, orders=refuse, active_orders=refuse)

    assert ask("/readyz", broken).status == 503
    assert "orders.sqlite3: not yours" in ask("/readyz", broken).text
    assert ask("/orders", broken).status == 503
    assert ask("/history", broken).status == 200


def test_unknown_page_is_404_with_the_same_headers() -> None:
    answer = ask("/etc/passwd")

    assert answer.status == 404
    assert answer.headers["X-Content-Type-Options"] == "nosniff"
    assert ask("/plan?as=pdf").status == 400


def test_cluster_is_not_ok_if_the_status_is_old_or_missing() -> None:
    for view in (replace(VIEW, status=None), replace(VIEW, now=VIEW.now + VIEW.interval * 100)):
        answer = ask("/cluster-ok", view, headers={})

        assert answer.status == 503
        assert answer.text.startswith("The state of the cluster is unknown")


def test_targets_require_a_token_and_a_known_cluster() -> None:
    assert ask("/targets").text == "[]"
    assert ask("/targets", headers={}).status == 401
    assert ask("/targets", replace(VIEW, status=None)).status == 503


@pytest.mark.parametrize("path", ["/history", "/explain/web-1"])
def test_times_are_in_the_zone_of_the_site(path: str) -> None:
    assert VIEW.status is not None
    view = replace(VIEW, status=replace(VIEW.status, zone="Asia/Jakarta"))

    text = ask(f"{path}?as=text", view).text

    assert " WIB" in text
    assert " UTC" not in text
