"""Signals, two daemons at once, and parts of the system that hang or change."""

import os
import signal
from collections.abc import Iterator
from pathlib import Path

import psutil
import pytest

from pvesim.cluster_spec import Timing
from pvesim.core.faults import Effect, Fault, Match
from pvesim.messages import SimRequest
from tests.e2e.served import (
    POLL_S,
    Daemon,
    Site,
    managed_vm,
    run_daemon,
    serve_site,
    service,
    spec,
    wait,
    wait_until,
)

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # real processes, signals and clocks
    pytest.mark.timeout(180),
]

LONG = Timing(copy_s_per_gib=2.0)
"""A clone of the template (3 GiB) takes about six seconds."""

CLONED = "{clone: {template: 9000, full: true, storage: nas}}"
COPY = service("copy", source=CLONED, disks="", memory="2GiB")
STEADY = service("steady", onBoot="true")
STEADY_GUEST = managed_vm("steady", 10_010, onboot="1")


@pytest.fixture
def site(tmp_path: Path) -> Iterator[Site]:
    with serve_site(tmp_path, spec(STEADY_GUEST, timing=LONG)) as found:
        found.confirm_missing()
        yield found


def stop_in_time(daemon: Daemon) -> None:
    """Stop the daemon, and check that it waits for less than ten seconds. systemd allows 15.

    Only its sleep is counted, because its work takes longer on a busy machine.
    """
    process = psutil.Process(daemon.pid)
    process.terminate()
    slept_s = 0.0
    while daemon.process.poll() is None:
        if process.status() == psutil.STATUS_SLEEPING:
            slept_s += POLL_S
        assert slept_s < 10, daemon.log()
        wait(POLL_S)
    assert daemon.process.returncode == 0, daemon.log()


def test_sigterm_stops_the_daemon_but_not_running_tasks(site: Site) -> None:
    site.declare(COPY, STEADY)
    with run_daemon(site, is_forked=False) as first:
        wait_until(lambda: len(site.cluster.changes) == 1 and site.running_tasks(), why=first.log)
        task = site.running_tasks()
        stop_in_time(first)
        assert site.running_tasks() == task
    before = site.cluster.routes()
    assert "daemon stopped" in first.log()

    with run_daemon(site, words=("run", "--dry-run")) as onlooker:
        onlooker.await_cycles()
    assert site.cluster.routes() == before, "a request after the daemon has stopped"

    with run_daemon(site) as second:
        wait_until(second.is_converged, why=second.log)
    assert [route for route in site.cluster.routes() if "clone" in route] == before
    assert site.cluster.world.tasks[task[0]].exit == "OK"


def test_sigterm_does_not_wait_for_a_missing_answer(site: Site) -> None:
    site.declare(STEADY.replace("onBoot: true", "onBoot: false"))
    site.cluster.is_late = lambda request: request.method == "PUT"
    with run_daemon(site, is_forked=False) as first:
        wait_until(lambda: len(site.cluster.changes) == 1, why=first.log)
        stop_in_time(first)

    site.cluster.is_late = lambda _: False
    with run_daemon(site) as second:
        wait_until(second.is_converged, why=second.log)
    assert site.cluster.routes() == ["PUT /nodes/pve1/qemu/10010/config"]


def test_sigterm_does_not_wait_for_a_hanging_observation(site: Site) -> None:
    site.declare(STEADY)
    with run_daemon(site, is_forked=False) as daemon:
        wait_until(daemon.is_converged, why=daemon.log)
        requests: list[str] = []

        def is_late(request: SimRequest) -> bool:
            requests.append(request.path)
            return True

        site.cluster.is_late = is_late
        wait_until(lambda: requests, why=daemon.log)

        stop_in_time(daemon)


def test_daemons_start_wait_and_stop_without_a_change_and_keep_apply_out(site: Site) -> None:
    site.declare(STEADY)
    before = site.cluster.files()
    with run_daemon(site) as daemon:
        wait_until(daemon.is_converged, why=daemon.log)
        refused = site.qlop("apply")
        with run_daemon(site, is_forked=False) as standby:
            wait_until(standby.answers, why=standby.log)
            stop_in_time(standby)
        daemon.terminate()
    with run_daemon(site) as daemon:
        wait_until(daemon.is_converged, why=daemon.log)
        daemon.kill()

    assert refused.returncode == 1
    assert "another qlop is running" in refused.stderr
    assert site.cluster.files() == before
    assert site.cluster.changes == []


def test_sighup_starts_a_cycle(site: Site) -> None:
    site.declare(STEADY)
    with run_daemon(site, QLOP_INTERVAL="2m") as daemon:
        wait_until(daemon.is_converged, why=daemon.log)
        cycles = idle_cycles(daemon)

        daemon.reload()
        wait_until(
            lambda: daemon.metric('qlop_cycles_total{outcome="succeeded"}') > cycles,
            why=daemon.log,
        )
        assert daemon.process.poll() is None


@pytest.mark.cold_start
def test_hanging_manifest_reader_stops_neither_cycles_nor_sigterm(
    site: Site,
) -> None:
    """The process that reads manifests is stopped. It behaves as on a dead network mount."""
    site.declare(STEADY)
    with run_daemon(site) as daemon:
        wait_until(daemon.is_converged, why=daemon.log)
        (reader,) = daemon.children()
        os.kill(reader, signal.SIGSTOP)
        site.declare(STEADY.replace("onBoot: true", "onBoot: false"))
        daemon.reload()
        cycles = daemon.metric('qlop_cycles_total{outcome="succeeded"}')

        wait_until(lambda: daemon.metric('qlop_cycles_total{outcome="succeeded"}') > cycles + 2)
        assert daemon.get("/healthz") == (200, "ok\n")
        stop_in_time(daemon)
    assert site.cluster.changes == []


def test_symlink_to_the_root_directory_is_refused(site: Site) -> None:
    site.declare(STEADY)
    with run_daemon(site, is_forked=False) as daemon:
        wait_until(daemon.is_converged, why=daemon.log)
        (site.desired / "all").symlink_to("/")

        wait_until(lambda: "manifest-outside" in daemon.get("/status")[1], why=daemon.log)
        stop_in_time(daemon)


def test_clock_that_differs_from_the_clusters_is_reported(site: Site) -> None:
    site.declare(STEADY)
    with run_daemon(site) as daemon:
        wait_until(daemon.is_converged, why=daemon.log)
        site.cluster.world.clock_offset_s += 3600

        wait_until(lambda: daemon.metric("qlop_clock_difference_seconds") > 3500, why=daemon.log)
        assert "The clock of this machine is" in daemon.get("/status")[1]
        wait_until(lambda: "clock-differs" in daemon.log(), why=daemon.log)

        site.cluster.world.clock_offset_s -= 3600
        wait_until(lambda: daemon.metric("qlop_clock_difference_seconds") == 0, why=daemon.log)


def idle_cycles(daemon: Daemon) -> float:
    """Wait until there is no cycle for a second, and return the number of cycles."""
    counts = [-1.0]

    def is_idle() -> bool:
        counts.append(daemon.metric('qlop_cycles_total{outcome="succeeded"}'))
        wait(1)
        return counts[-1] == counts[-2]

    wait_until(is_idle, why=daemon.log)
    return counts[-1]


def test_second_daemon_takes_over_when_the_first_one_is_killed(site: Site) -> None:
    site.declare(STEADY)
    with run_daemon(site) as first:
        wait_until(first.is_converged, why=first.log)
        with run_daemon(site) as second:
            waiting = (503, "standby: waiting for the lease, which another qlop holds\n")
            wait_until(lambda: second.get("/readyz") == waiting, why=second.log)
            first.await_cycles(4)
            assert second.get("/readyz") == waiting
            assert second.get("/healthz") == (200, "ok\n")
            assert second.get("/status")[0] == 503
            site.declare(STEADY.replace("onBoot: true", "onBoot: false"))
            wait_until(lambda: len(site.cluster.changes) == 1, why=first.log)

            first.kill()
            wait_until(second.is_converged, why=second.log)
            site.declare(STEADY)
            wait_until(lambda: len(site.cluster.changes) == 2, why=second.log)
            wait_until(second.is_converged, why=second.log)
            assert second.get("/readyz") == (200, "ok\n")
            assert second.metric("qlop_leading") == 1


def test_daemon_continues_after_a_revoked_token_is_valid_again(site: Site) -> None:
    site.declare(STEADY)
    with run_daemon(site) as daemon:
        wait_until(daemon.is_converged, why=daemon.log)
        denied = Fault(
            effect=Effect.SERVER,
            match=Match(),
            times=None,
            status=401,
            text="invalid token value!",
        )
        site.cluster.arm(denied)
        site.declare(STEADY.replace("onBoot: true", "onBoot: false"))
        wait_until(lambda: "invalid token" in daemon.get("/status")[1], why=daemon.log)
        assert daemon.get("/healthz")[0] == 200
        site.cluster.disarm()
        wait_until(lambda: len(site.cluster.changes) == 1, why=daemon.log)
        wait_until(daemon.is_converged, why=daemon.log)
