"""People and monitors learn of work that hangs, and slow work is no hang."""

import asyncio

import pytest

from qlop.cli import options
from qlop.cycle.controller import cycle_records
from qlop.cycle.executor.sender import Sender
from qlop.daemon.main import Daemon
from qlop.daemon.web import health, uptime_kuma
from qlop.features.backups.run.read_archives import ArchiveReader
from qlop.upkeep.lease.cluster_lease import ClusterLease
from tests.inherited.site import adopted
from tests.laws.bugs.test_hangs import in_daemon
from tests.planted_bugs import planted, waits
from tests.simulated.api import InProcessApi

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each test runs a daemon.


@pytest.fixture
def pushes(monkeypatch):
    """Return the pushes that say that qlop is alive."""
    sent = []

    async def send(_url, _ca_file, query):
        sent.append(query)
        return ""

    monkeypatch.setattr(uptime_kuma, "send", send)
    monkeypatch.setenv("QLOP_UPTIME_KUMA_ALIVE_URL", "http://127.0.0.1:1/api/push/alive")
    return sent


def test_action_that_hangs_is_told_and_not_cancelled(tmp_path):
    with adopted(tmp_path, "wiki") as site:
        with planted(Sender.carry_out, in_daemon, waits) as bug:
            site.do("guest 121 crash", wait_s=300)
            assert site.told("A bug has stopped a part of qlop: the actions on wiki")
        site.sleep_through(400)

        assert bug.strikes == 1
        assert site.guest("wiki").is_running
        assert not site.view().bugs


def test_actions_that_queue_for_a_slow_pve_are_no_hang(tmp_path, monkeypatch):
    names, answer = ("wiki", "erp-app", "unifi", "mail", "dns"), InProcessApi._answer  # noqa: SLF001

    async def slowly(api, request):
        if "/mapping/dir" not in request.path:  # The lease would end.
            await asyncio.sleep(28)
        return await answer(api, request)

    with adopted(tmp_path, *names) as site:
        for name in names:
            site.do(f"guest {site.guest(name).vmid} crash")
        monkeypatch.setattr(InProcessApi, "_answer", slowly)
        site.sleep_through(1500)

        assert site.guest("wiki").is_running
        assert not site.told("A bug")


def test_read_that_outlasts_its_cycle_and_hangs_is_told(tmp_path):
    with adopted(tmp_path, "wiki") as site:
        with planted(ArchiveReader._read, in_daemon, waits) as bug:  # noqa: SLF001
            site.stop_daemon()
            site.start_daemon()
            site.sleep_through(600)

        assert bug.strikes > 1
        assert site.told("HangError")


@pytest.mark.parametrize("function", [cycle_records.stop_overruled, ClusterLease.refresh])
def test_daemon_that_needs_a_restart_is_not_alive(tmp_path, pushes, function):
    with adopted(tmp_path, "wiki") as site:
        with planted(function, in_daemon, waits):
            site.sleep_through(200)
            pushes.clear()
            site.sleep_through(200)
            assert "hangs" in health.why_not_alive(site.view())
            assert not pushes
        site.sleep_through(120)

        assert pushes


def test_dry_run_does_not_hide_a_dead_daemon(tmp_path, pushes):
    with adopted(tmp_path, "wiki") as site:
        site.stop_daemon()
        pushes.clear()
        daemon = Daemon(options.settings_of(tmp_path / "qlop.yaml", None), act=False)
        site.exchange_daemon(daemon, site._loop.create_task(daemon.run()))  # noqa: SLF001
        site.sleep_through(100)

        assert site.view().status is not None
        assert not pushes
