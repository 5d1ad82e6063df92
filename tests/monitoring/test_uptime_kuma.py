"""Uptime Kuma tells people of outages and of a dead qlop. A failed push is explained."""

import asyncio
import re
from dataclasses import replace
from datetime import timedelta
from pathlib import Path
from urllib.parse import parse_qs, urlsplit

import pytest
from pydantic import SecretStr

from qlop.adapters.settings.reporting import UptimeKumaSettings
from qlop.daemon.web.uptime_kuma import UptimeKuma
from qlop.model.status.view import View
from tests.daemon.web.views import VIEW
from tests.e2e.served import ROOT, serve_site, spec
from tests.inherited.site import watched
from tests.monitoring.kuma import SILENT, Monitor
from tests.monitoring.servers import receiving

pytestmark = pytest.mark.real

MONITORS = ("outages", "alive")
Pushes = dict[str, tuple[str, ...]]


def pushed(server: str, view: View = VIEW) -> str:
    """Push once, and return the warnings."""
    kuma = UptimeKuma(UptimeKumaSettings(url=SecretStr(f"{server}/api/push/hush")), lambda: view)
    asyncio.run(kuma.push())
    assert "hush" not in str(kuma.findings())
    return "".join(finding.message for finding in kuma.findings())


@pytest.mark.parametrize(
    ("server", "status", "reason"),
    [
        ("http://127.0.0.1:{}", 404, "status 404"),
        ("http://127.0.0.1:{}", 200, "not that of a push monitor"),
        ("http://127.0.0.1:1", 200, "does not answer"),
        ("kuma.example.org", 200, "URL is invalid"),
        ("ftp://127.0.0.1", 200, "URL is invalid"),
    ],
)
def test_failed_push_has_a_reason(server: str, status: int, reason: str) -> None:
    with receiving(b"<html>") as kuma:
        kuma.status = status

        assert reason in pushed(server.format(kuma.port))


@pytest.mark.slow  # creates a certificate
def test_certificate_is_verified(tmp_path: Path) -> None:
    with serve_site(tmp_path, spec()) as site:
        server = site.environment["QLOP_API_ENDPOINTS"].replace(",", " ").split()[0]

        assert "certificate is not trusted" in pushed(server)


def pushes(view: View) -> Pushes:
    """Return the status and the text that each of both monitors gets."""
    with receiving(b'{"ok":true}') as kuma:
        url, alive_url = (SecretStr(f"http://127.0.0.1:{kuma.port}/{name}") for name in MONITORS)
        settings = UptimeKumaSettings(url=url, alive_url=alive_url)
        asyncio.run(UptimeKuma(settings, lambda: view).push())
    found = {}
    for path, _ in kuma.requests:
        query = parse_qs(urlsplit(path).query)
        found[urlsplit(path).path[1:]] = (*query["status"], *query["msg"])
    return found


def told(timer_s: int, *periods: tuple[Pushes, int]) -> dict[str, list[str]]:
    """Return the messages of monitors with the settings of the manual. A period has its seconds."""
    manual = (ROOT / "docs" / "monitoring.md").read_text()
    ((heartbeat, retries),) = re.findall(r"heartbeat of (\d+) seconds and (\d+) retries", manual)
    monitors = {
        name: Monitor(heartbeat_s=int(heartbeat), retries_max=int(retries), check_at=timer_s)
        for name in MONITORS
    }
    timeline = []
    for sent, seconds in periods:
        timeline += [sent] * seconds
    for second, sent in enumerate(timeline):
        for name, monitor in monitors.items():
            if name in sent and second % UptimeKumaSettings().interval.seconds == 0:
                monitor.push(second, *sent[name])
            monitor.tick(second)
    return {name: monitor.messages for name, monitor in monitors.items()}


@pytest.mark.slow  # a daemon
def test_people_hear_of_a_guest_and_then_of_the_end_of_qlop(tmp_path: Path) -> None:
    with watched(tmp_path, "mail") as site:
        working = site.view()
        site.do("guest 110 crash", wait_s=120)
        with_outage = site.view()
    hanging = replace(with_outage, now=with_outage.now + timedelta(hours=1))
    good, bad, hung = map(pushes, (working, with_outage, hanging))
    outage = "Guest mail (110) is not running."

    for timer_s in range(1, 61):
        restart = told(timer_s, (good, 300), ({}, 120), (good, 300))
        assert restart == {"outages": [], "alive": []}
        assert told(timer_s, (good, 300), (bad, 900)) == {"outages": [outage], "alive": []}
        for end in ({}, hung):
            messages = told(timer_s, (good, 300), (bad, 300), (end, 400))
            assert messages == {"outages": [outage], "alive": [SILENT]}


def test_standby_sends_nothing() -> None:
    assert pushes(replace(VIEW, status=None)) == {}


def test_one_monitor_does_not_get_both_pushes() -> None:
    with receiving(b'{"ok":true}') as server:
        url = f"http://127.0.0.1:{server.port}/api/push/hush"
        settings = UptimeKumaSettings(url=SecretStr(url), alive_url=SecretStr(f"{url}?status=up"))
        kuma = UptimeKuma(settings, lambda: VIEW)
        asyncio.run(kuma.push())

    (finding,) = kuma.findings()
    assert ("the same monitor" in finding.message, len(server.requests)) == (True, 1)
