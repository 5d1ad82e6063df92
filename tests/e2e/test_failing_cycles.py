"""A daemon whose cycles fail says so, and works again when they succeed."""

from pathlib import Path

import pytest

from tests.e2e.served import managed_vm, run_daemon, serve_site, service, spec, wait_until

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # real processes, sockets and files
    pytest.mark.timeout(180),
]

BUG = """
from qlop.planner import planner

def plan(source, correct=planner.plan):
    if "trigger" in source.desired.guests:
        raise ZeroDivisionError
    return correct(source)

planner.plan = plan
"""
"""No known input makes a cycle fail, so the planner of this daemon gets a bug."""


def test_daemon_is_not_ready_while_its_cycles_fail(tmp_path: Path) -> None:
    steady, failed = service("steady", onBoot="true"), 'qlop_cycles_total{outcome="failed"}'
    with serve_site(tmp_path, spec(managed_vm("steady", 10_010, onboot="1")), speed=10) as site:
        site.declare(steady)
        with run_daemon(site, bug=BUG) as daemon:
            wait_until(daemon.is_converged, why=daemon.log)
            assert daemon.get("/readyz") == (200, "ok\n")

            site.declare(steady, service("trigger"))
            wait_until(lambda: daemon.metric(failed) > 0, why=daemon.log)
            reason = "the last cycle has failed with ZeroDivisionError; see the log"
            status, text = daemon.get("/readyz")
            assert (status, reason in text) == (503, True), text
            assert daemon.get("/cluster-ok")[0] == 503
            assert daemon.get("/healthz") == (200, "ok\n")

            site.declare(steady)
            wait_until(lambda: daemon.get("/readyz") == (200, "ok\n"), why=daemon.log)
            assert "ZeroDivisionError" in daemon.log()
