"""The daemon works although another program takes its port or opens many connections."""

import contextlib
import resource
import socket
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.e2e.served import (
    Site,
    managed_vm,
    run_daemon,
    serve_site,
    service,
    spec,
    wait_until,
)

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # the daemon runs as a process, in real time
    pytest.mark.timeout(180),
]

STEADY = service("web")
CHANGED = service("web", memory="1GiB")
IDLE_CONNECTIONS = 1010
LOG_BYTES_MAX = 100_000


@pytest.fixture(name="site")
def site_with_web(tmp_path: Path) -> Iterator[Site]:
    with serve_site(tmp_path, spec(managed_vm("web", 10000))) as found:
        found.declare(STEADY)
        found.confirm_missing()
        yield found


def test_daemon_works_while_another_program_has_its_port(site: Site) -> None:
    with socket.create_server(("127.0.0.1", 0)) as other:
        port = other.getsockname()[1]
        with run_daemon(site, QLOP_WEB_LISTEN=f"127.0.0.1:{port}") as daemon:
            wait_until(lambda: "guests" in site.qlop("status").stdout, why=daemon.log)
            site.declare(CHANGED)
            wait_until(lambda: len(site.cluster.changes) == 1, why=daemon.log)
            output = " ".join(site.qlop("status").stdout.split())
            assert f"can't listen at web.listen 127.0.0.1:{port}: address already in use" in output
            assert daemon.log().count("can't listen") == 1

            other.close()
            daemon.port = port
            wait_until(daemon.is_converged, why=daemon.log)
            wait_until(lambda: "can't listen" not in site.qlop("status").stdout, why=daemon.log)


def test_daemon_works_with_a_thousand_idle_connections(site: Site) -> None:
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(hard, 4 * IDLE_CONNECTIONS), hard))
    try:
        with (
            run_daemon(site, is_forked=False, QLOP_LOG_LEVEL="info") as daemon,
            contextlib.ExitStack() as idle,
        ):
            resource.prlimit(daemon.pid, resource.RLIMIT_NOFILE, (soft, hard))
            wait_until(daemon.is_converged, why=daemon.log)
            for _ in range(IDLE_CONNECTIONS):
                idle.enter_context(socket.create_connection(("127.0.0.1", daemon.port)))
            site.declare(CHANGED)
            wait_until(lambda: len(site.cluster.changes) == 1, why=daemon.log)
            assert daemon.get("/healthz") == (200, "ok\n")
            assert site.qlop("status").returncode == 0
            daemon.await_cycles()
            assert len(daemon.log()) < LOG_BYTES_MAX
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


def test_order_has_its_effect_in_the_daemon_at_once(site: Site) -> None:
    with run_daemon(site) as daemon:
        wait_until(daemon.is_converged, why=daemon.log)
        frozen = site.qlop("suspend", "--all", "--for", "1h", "--reason", "accreditation")
        site.declare(CHANGED)
        wait_until(lambda: "frozen" in site.qlop("status").stdout, why=daemon.log)
        assert site.cluster.changes == []
        assert site.qlop("revoke", "freeze").returncode == 0
        wait_until(lambda: len(site.cluster.changes) == 1, why=daemon.log)
        assert "accreditation" in site.qlop("history").stdout
    assert frozen.returncode == 0
    assert "No daemon answers" not in frozen.stderr


def test_plan_of_the_daemon_is_the_same_as_a_fresh_one(site: Site) -> None:
    with run_daemon(site) as daemon:
        wait_until(daemon.is_converged, why=daemon.log)
        assert site.qlop("suspend", "--all", "--for", "1h").returncode == 0
        assert site.qlop("plan").returncode == 0
        branch = site.home / "branch"
        branch.mkdir()
        text = (site.desired / "all.yaml").read_text()
        (branch / "all.yaml").write_text(text.replace("memory: 512MiB", "memory: 1GiB"))
        from_daemon = site.qlop("plan", str(branch))
        fresh = site.qlop("plan", str(branch), "--fresh")
    assert "Planned from the state that the daemon read" in from_daemon.stderr
    assert from_daemon.stdout == fresh.stdout
    assert "web" in from_daemon.stdout
