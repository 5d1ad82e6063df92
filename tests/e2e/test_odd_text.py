"""Odd text in notes, commits, requests and orders does not stop the daemon."""

import json
import socket
from dataclasses import replace
from pathlib import Path

import pytest

from pvesim.cluster_spec import GuestSpec
from tests.e2e.served import (
    PREAMBLE,
    managed_vm,
    run_daemon,
    serve_site,
    service,
    spec,
    wait_until,
)
from tests.sources import git_server
from tests.time_limits import TIMEOUT_S

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # real processes, sockets and git
    pytest.mark.timeout(180),
]

NOTES = (
    "qlop/v1 cluster=a service=b index=1 vmid=500 until=0001-01-01T00:00+23:00 witness=y",
    f"service=x index={'9' * 5000} vmid=1",
    f"qlop/v1 cluster=a service=b index={'9' * 5000} vmid=502 witness=y",
    "qlop/v1 cluster=hospital service=c index=1 vmid=1 until=9999-12-31T23:59Z witness=y",
)


def status_for(port: int, request: bytes, header: bytes) -> int:
    with socket.create_connection(("127.0.0.1", port), timeout=TIMEOUT_S) as client:
        client.sendall(b"%b HTTP/1.1\r\nHost: localhost\r\n%b\r\n\r\n" % (request, header))
        return int(client.recv(100).split()[1])


def test_daemon_works_with_odd_text_everywhere(tmp_path: Path) -> None:
    others = [
        GuestSpec(vmid=vmid, node="pve2", config={"description": notes})
        for vmid, notes in enumerate(NOTES, start=500)
    ]
    stopped = replace(managed_vm("ward", 10_010), running=False)
    clone, subject = git_server.clone(tmp_path / "people"), "a" * 100_000
    clone.push({"all.YAML": PREAMBLE + service("ward", power="running") + service("new")}, subject)
    with serve_site(tmp_path, spec(stopped, *others), speed=10) as site:
        site.confirm_missing()
        secrets = {"QLOP_WEB_TOKEN": "a long token", "QLOP_GIT_WEBHOOK_SECRET": "a long secret"}
        with run_daemon(site, QLOP_GIT_URL=str(clone.origin), **secrets) as daemon:
            guests = site.cluster.world.guests
            wait_until(lambda: guests[10_010].is_running and 10_000 in guests, why=daemon.log)
            assert daemon.get("/readyz") == (200, "ok\n")

            for header in (b"Authorization: Bearer \xff", b"Authorization: Basic \xff"):
                assert status_for(daemon.port, b"GET /status", header) == 401
            for header in (b"X-Gitlab-Token: \xff", b"X-Gitea-Signature: \xff"):
                assert status_for(daemon.port, b"POST /webhook/git", header) == 403

            assert (
                site.qlop("suspend", "--all", "--for", "1h", "--reason", "caf\udce9").returncode
                == 0
            )
            wait_until(lambda: "caf\ufffd" in site.qlop("status").stdout, why=daemon.log)
            found = json.loads(site.qlop("status", "--json").stdout)
            assert found["commit"]["subject"] == f"{subject[:200]}…"
            assert daemon.metric('qlop_cycles_total{outcome="failed"}') == 0
