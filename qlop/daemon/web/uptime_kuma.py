"""Tell Uptime Kuma whether something is down, and that qlop runs.

Uptime Kuma sends a message only when the state of a monitor changes. A monitor that shows an outage
stays down if qlop dies, so each of the two questions has its own monitor.
Both monitors need 0 retries. Otherwise an alarm may say "No heartbeat" and not name the guests.
"""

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
SAME_MONITOR = "both URLs belong to the same monitor; add a second one"

log = structlog.get_logger(__name__)


class UptimeKuma:
    """Pushes to both monitors. Their URLs are secrets, so no error text contains them."""

    def __init__(
        self,
        settings: UptimeKumaSettings,
        view: Callable[[], View],
        is_token_expected: Callable[[], bool] = bool,
    ) -> None:
        self._settings = settings
        self._view = view
        self._is_token_expected = is_token_expected
        self._errors: dict[str, str] = {}
        """Why the last push has failed, by the setting of its URL. Empty after a success."""

    def findings(self) -> tuple[Finding, ...]:
        """Return a warning for each monitor whose last push has failed."""
        return tuple(
            Finding.warning(
                "uptime-kuma",
                f"The push to Uptime Kuma has failed: {error}",
                hint=f"Check {setting}, and that the monitor is not paused. qlop tries again.",
            )
            for setting, error in self._errors.items()
            if error
        )

    async def run(self) -> None:
        """Push at each interval. Returns at once if no URL is set."""
        while self._settings.url is not None or self._settings.alive_url is not None:
            await progress.rest(asyncio.sleep(self._settings.interval.total_seconds()))
            await self.push()

    async def push(self) -> None:
        """Push once. A standby sends nothing, because it would hide that no daemon is active."""
        view = self._view()
        if view.status is None:
            return
        await self._push_alive(view)
        if self._is_token_expected() and not (view.status.is_read or view.status.has_lost_quorum):
            return  # The monitor keeps its state until its heartbeat is over.
        await self._push_outages(view)

    async def _push_alive(self, view: View) -> None:
        """Say that qlop runs. A daemon whose cycles hang is silent, like a dead one."""
        url = self._settings.alive_url
        if url is None or health.why_not_alive(view):
            return
        if is_same_monitor(url, self._settings.url):
            error = SAME_MONITOR  # Each push would end the alarm of an outage.
        else:
            error = await send(url, self._settings.ca_file, {"status": "up", "msg": "OK"})
        self._note("uptime_kuma.alive_url", error)

    async def _push_outages(self, view: View) -> None:
        url = self._settings.url
        if url is None:
            return
        problems = health.cluster_problems(
            view, at_most=PROBLEMS_SENT, follows_silences=self._settings.follow_silences
        )
        query = {"status": "down" if problems else "up", "msg": " ".join(problems) or "OK"}
        self._note("uptime_kuma.url", await send(url, self._settings.ca_file, query))

    def _note(self, setting: str, error: str) -> None:
        if error and error != self._errors.get(setting):
            log.warning("push to Uptime Kuma failed", setting=setting, error=error)
        self._errors[setting] = error


def is_same_monitor(url: SecretStr, other: SecretStr | None) -> bool:
    """Return whether two URLs differ at most in their query."""
    return other is not None and _address(url) == _address(other)


async def send(url: SecretStr, ca_file: Path | None, query: dict[str, str]) -> str:
    """Return why the request has failed, empty if it has succeeded."""
    try:
        context = await asyncio.to_thread(client_context, ca_file)
    except OSError:
        return f"uptime_kuma.ca_file {ca_file} is not a readable certificate"
    try:
        answer = await HTTP.send("GET", _address(url), tls=context, query=query)
    except http_client.UntrustedError:
        return "its certificate is not trusted; set uptime_kuma.ca_file"
    except http_client.InvalidRequestError:
        return "the URL is invalid; write https://HOST/api/push/TOKEN"
    except http_client.HttpError:
        return "the server does not answer"
    return _refusal(answer.status, answer.body)


def _address(url: SecretStr) -> str:
    # The URL that Uptime Kuma shows ends with "?status=up&msg=OK&ping=".
    return url.get_secret_value().partition("?")[0]


def _refusal(status: int, body: bytes) -> str:
    """Return what is wrong with an answer. For a wrong path, Uptime Kuma returns its start page."""
    if status != HTTPStatus.OK:
        return f"the server answers with the status {status}"
    with suppress(ValueError, RecursionError):
        answer = json.loads(body)
        if isinstance(answer, dict) and answer.get("ok") is True:
            return ""
    return "the URL is not that of a push monitor"
