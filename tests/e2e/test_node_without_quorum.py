"""Commands and a starting daemon use the next endpoint if the first one has no quorum."""

from dataclasses import replace
from pathlib import Path

import pytest

from tests.e2e.served import (
    lose_node,
    managed_vm,
    run_daemon,
    serve_site,
    service,
    spec,
    wait_until,
)

pytestmark = [pytest.mark.real, pytest.mark.slow]  # starts processes


def test_first_endpoint_is_cut_off(tmp_path: Path) -> None:
    cluster = spec(replace(managed_vm("web", 10001), node="pve3", running=True))
    with serve_site(tmp_path, cluster, speed=30) as site:
        site.confirm_missing()
        site.declare(service("web", power="running"))
        lose_node(site.server, "node pve1 isolate")

        assert "The cluster has a quorum." in site.qlop("doctor").stdout
        assert "quorum" not in site.qlop("plan").stdout
        with run_daemon(site) as daemon:
            wait_until(lambda: "pve1 is offline" in site.qlop("status").stdout)
            backup = site.qlop("backup", "web", "--storage", "nas")

        assert backup.returncode == 0, backup
        assert "no quorum" not in daemon.log()
