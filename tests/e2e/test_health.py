"""Health checks and metrics are true without an API, and with a full disk."""

import resource
from collections.abc import Iterator
from pathlib import Path

import pytest

from pvesim.cluster import Cluster
from pvesim.cluster_spec import DEFAULT_TOKEN
from pvesim.core.faults import Effect, Fault
from pvesim.http.server import SimServer
from qlop.model.history.folds.fold import fold
from tests.e2e.served import (
    PREAMBLE,
    TIMEOUT_S,
    Daemon,
    Site,
    free_port,
    managed_vm,
    run_daemon,
    serve_site,
    service,
    spec,
    wait_until,
)

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # real processes, sockets and files
    pytest.mark.timeout(180),
]

STEADY = service("steady", onBoot="true")
STEADY_GUEST = managed_vm("steady", 10_010, onboot="1")
CHANGED = STEADY.replace("onBoot: true", "onBoot: false")
UNLIMITED = (resource.RLIM_INFINITY, resource.RLIM_INFINITY)


@pytest.fixture
def site(tmp_path: Path) -> Iterator[Site]:
    # Ten times as fast: PVE reports a lost node only after seven seconds.
    with serve_site(tmp_path, spec(STEADY_GUEST), speed=10) as found:
        found.declare(STEADY)
        yield found


def test_daemon_is_not_ready_without_an_api_and_starts_when_it_answers(
    tmp_path: Path,
) -> None:
    desired = tmp_path / "desired"
    desired.mkdir()
    (desired / "all.yaml").write_text(PREAMBLE + STEADY)
    port = free_port()
    cluster = Cluster(spec(STEADY_GUEST), now=Site.now())
    server = SimServer(cluster, ports={"pve1": port}, directory=tmp_path)
    token_id, _, secret = DEFAULT_TOKEN.partition("=")
    settings = {
        "QLOP_API_ENDPOINTS": f"https://127.0.0.1:{port}",
        "QLOP_API_TOKEN_ID": token_id,
        "QLOP_API_TOKEN_SECRET": secret,
        "QLOP_API_FINGERPRINTS": server.fingerprint,
        "QLOP_DESIRED_STATE": str(desired),
        "QLOP_JOURNAL": str(tmp_path / "journal.sqlite3"),
    }
    with run_daemon(settings) as daemon:
        wait_until(lambda: daemon.get("/status")[0] == 200, why=daemon.log)
        status, reason = daemon.get("/readyz")
        assert status == 503
        assert "never observed the cluster" in reason
        assert "refused" in reason
        assert daemon.get("/healthz") == (200, "ok\n")
        assert daemon.metric("qlop_last_observation_timestamp_seconds") == 0
        assert daemon.metric(f'qlop_api_endpoint_up{{endpoint="127.0.0.1:{port}"}}') == 0
        assert daemon.metric("qlop_stalled") == 1

        with server.in_background():
            wait_until(daemon.is_converged, why=daemon.log)
            assert daemon.get("/readyz") == (200, "ok\n")
            assert daemon.metric(f'qlop_api_endpoint_up{{endpoint="127.0.0.1:{port}"}}') == 1

            cluster.arm(Fault(effect=Effect.REFUSE, times=None))
            wait_until(lambda: daemon.metric("qlop_stalled") == 1, why=daemon.log)
            observed_at = daemon.metric("qlop_last_observation_timestamp_seconds")
            daemon.await_cycles()
            assert 0 < daemon.metric("qlop_last_observation_timestamp_seconds") == observed_at
            assert daemon.metric(f'qlop_api_endpoint_up{{endpoint="127.0.0.1:{port}"}}') == 0
            assert daemon.get("/healthz") == (200, "ok\n")
            daemon.kill()


def limit_files(daemon: Daemon, limit: tuple[int, int]) -> None:
    """Limit the size of files that the daemon writes. This has the effect of a full disk."""
    resource.prlimit(daemon.pid, resource.RLIMIT_FSIZE, limit)


def test_full_disk_of_the_journal_starts_no_action_and_repeats_none(site: Site) -> None:
    site.confirm_missing()
    with run_daemon(site, is_forked=False) as daemon:
        wait_until(daemon.is_converged, why=daemon.log)
        limit_files(daemon, (1, resource.RLIM_INFINITY))
        site.declare(CHANGED)
        wait_until(lambda: daemon.get("/readyz")[0] == 503, why=daemon.log)
        daemon.await_cycles()
        assert "the journal can't be written" in daemon.get("/readyz")[1]
        assert daemon.get("/healthz")[0] == 200
        assert daemon.metric("qlop_journal_failing") == 1
        assert site.cluster.changes == []

        limit_files(daemon, UNLIMITED)
        wait_until(lambda: site.cluster.changes, why=daemon.log)
        wait_until(daemon.is_converged, why=daemon.log)
        wait_until(lambda: daemon.metric("qlop_journal_failing") == 0, why=daemon.log)
        assert daemon.get("/readyz") == (200, "ok\n")
        assert len(site.cluster.changes) == 1
        assert fold(site.records()).inflight == {}

        # Now the disk fills while a task runs.
        earlier = len(site.actions())
        site.cluster.is_late = lambda request: "/tasks/UPID" in request.path
        site.declare(CHANGED, service("web"))
        wait_until(lambda: len(site.actions()) == earlier + 2, why=daemon.log)
        limit_files(daemon, (1, resource.RLIM_INFINITY))
        site.cluster.is_late = lambda _: False
        # The request that hangs has a timeout. The next one is answered.
        wait_until(lambda: daemon.metric("qlop_journal_failing") == 1, why=daemon.log)
        assert len(site.actions()) == earlier + 2
        daemon.kill()
    with run_daemon(site) as second:
        wait_until(second.is_converged, why=second.log)
    assert len(site.cluster.changes) == 2
    assert fold(site.records()).inflight == {}


def test_daemon_ends_with_a_message_if_the_disk_is_full_at_the_start(site: Site) -> None:
    site.journal.parent.mkdir()
    with run_daemon(site, QLOP_JOURNAL="/dev/full/journal.sqlite3") as daemon:
        assert daemon.process.wait(TIMEOUT_S) == 1
    assert "/dev/full" in daemon.log()
    assert site.cluster.changes == []


def test_metrics_count_actions_calls_and_nodes(site: Site) -> None:
    site.declare(CHANGED)
    with run_daemon(site) as daemon:
        wait_until(daemon.is_converged, why=daemon.log)
        wait_until(lambda: daemon.metric("qlop_guests_ready") == 1, why=daemon.log)
        configured = daemon.metric('qlop_actions_total{ending="succeeded",verb="configure"}')
        metrics = daemon.get("/metrics")[1]
        assert configured == 1
        assert 'route="/nodes/{node}/qemu/{vmid}/config",status="200"' in metrics
        assert daemon.metric("qlop_actions_inflight") == 0
        assert daemon.metric("qlop_cluster_quorate") == 1
        assert daemon.metric('qlop_node_online{node="pve1"}') == 1
        site.do("node pve3 down")
        wait_until(lambda: daemon.metric('qlop_node_online{node="pve3"}') == 0, why=daemon.log)
        site.do("quorum lose")
        wait_until(lambda: daemon.metric("qlop_cluster_quorate") == 0, why=daemon.log)
        assert daemon.metric("qlop_stalled") == 1


def test_deleted_journal_stops_all_actions(site: Site) -> None:
    with run_daemon(site) as daemon:
        wait_until(daemon.is_converged, why=daemon.log)
        site.journal.unlink()
        site.declare(CHANGED)
        wait_until(lambda: daemon.metric("qlop_journal_failing") == 1, why=daemon.log)
        wait_until(lambda: daemon.get("/readyz")[0] == 503, why=daemon.log)
        assert "was deleted while qlop was running" in daemon.get("/readyz")[1]
        assert site.cluster.changes == []
