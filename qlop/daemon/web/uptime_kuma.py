"""Tell a push monitor of Uptime Kuma whether something is down."""

import asyncio
import json
from collections.abc import Callable
from contextlib import suppress
from http import HTTPStatus
from pathlib import Path

import structlog
from pydantic import SecretStr

from qlop.adapters.settings.reporting import UptimeKumaSettings
from qlop.adapters.system import http_client, progress
from qlop.adapters.system.tls import client_context
from qlop.daemon.web import health
from qlop.model.messages.finding import Finding
from qlop.model.status.view import View

HTTP = http_client.Client(timeout_s=10, bytes_max=4096)
PROBLEMS_SENT = 5
"""The message is part of the URL, so it must be short."""

log = structlog.get_logger(__name__)


class UptimeKuma:
    """Pushes the state of the cluster. The URL is a secret, so no error text contains it."""

    def __init__(self, settings: UptimeKumaSettings, view: Callable[[], View]) -> None:
        self._settings = settings
        self._view = view
        self._error = ""

    def findings(self) -> tuple[Finding, ...]:
        """Return a warning if the last push has failed."""
        finding = Finding.warning(
            "uptime-kuma",
            f"The push to Uptime Kuma has failed: {self._error}",
            hint="Check uptime_kuma.url, and that the monitor is not paused. qlop tries again.",
        )
        return (finding,) if self._error else ()

    async def run(self) -> None:
        """Push at each interval. Returns at once if no URL is set."""
        while self._settings.url is not None:
            await progress.rest(asyncio.sleep(self._settings.interval.total_seconds()))
            await self.push()

    async def push(self) -> None:
        """Push once. A standby sends nothing, because it would hide that no daemon is active."""
        view = self._view()
        if self._settings.url is None or view.status is None:
            return
        problems = health.cluster_problems(
            view, at_most=PROBLEMS_SENT, follows_silences=self._settings.follow_silences
        )
        query = {"status": "down" if problems else "up", "msg": " ".join(problems) or "OK"}
        error = await send(self._settings.url, self._settings.ca_file, query)
        if error and error != self._error:
            log.warning("push to Uptime Kuma failed", error=error)
        self._error = error


async def send(url: SecretStr, ca_file: Path | None, query: dict[str, str]) -> str:
    """Return why the request has failed, empty if it has succeeded."""
    try:
        context = await asyncio.to_thread(client_context, ca_file)
    except OSError:
        return f"uptime_kuma.ca_file {ca_file} is not a readable certificate"
    # The URL that Uptime Kuma shows ends with "?status=up&msg=OK&ping=".
    address = url.get_secret_value().partition("?")[0]
    try:
        answer = await HTTP.send("GET", address, tls=context, query=query)
    except http_client.UntrustedError:
        return "its certificate is not trusted; set uptime_kuma.ca_file"
    except http_client.InvalidRequestError:
        return "the URL is invalid; write https://HOST/api/push/TOKEN"
    except http_client.HttpError:
        return "the server does not answer"
    return _refusal(answer.status, answer.body)


def _refusal(status: int, body: bytes) -> str:
    """Return what is wrong with an answer. For a wrong path, Uptime Kuma returns its start page."""
    if status != HTTPStatus.OK:
        return f"the server answers with the status {status}"
    with suppress(ValueError, RecursionError):
        answer = json.loads(body)
        if isinstance(answer, dict) and answer.get("ok") is True:
            return ""
    return "the URL is not that of a push monitor"
