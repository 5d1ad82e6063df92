"""Unknown types and invalid entries in PVE's lists do not stop the daemon."""

from dataclasses import replace
from pathlib import Path

import pytest

from pvesim.messages import SimRequest, SimResponse
from qlop.ports import Json
from tests.e2e.served import managed_vm, run_daemon, serve_site, service, spec, wait_until

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # real processes, sockets and files
    pytest.mark.timeout(180),
]


def with_odd_entries(request: SimRequest, response: SimResponse) -> SimResponse:
    """Return PVE's lists with a guest of an unknown type and an invalid entry."""
    if request.path not in {"/cluster/resources", "/cluster/log", "/cluster/tasks"}:
        return response
    rows = response.value()
    assert isinstance(rows, list)
    for row in rows:
        if isinstance(row, dict) and row.get("vmid") == 10_011:
            row["type"] = "oci"
    invalid: Json = {"uid": [], "upid": {}, "msg": None}
    return replace(response, data=[*rows, invalid], encoded=None)


def test_guest_of_an_unknown_type_is_not_changed_and_others_are_managed(tmp_path: Path) -> None:
    guests = (managed_vm("changed", 10_010, onboot="0"), managed_vm("new-type", 10_011))
    with serve_site(tmp_path, spec(*guests), speed=10) as site:
        site.cluster.answer = with_odd_entries
        site.declare(service("changed", onBoot="true"), service("new-type"))
        with run_daemon(site) as daemon:
            wait_until(
                lambda: site.cluster.world.guests[10_010].config.get("onboot") == "1",
                why=daemon.log,
            )
            wait_until(
                lambda: daemon.metric("qlop_observation_skipped_entries") == 3, why=daemon.log
            )
            assert "unknown type 'oci'" in daemon.get("/status")[1]
            assert daemon.metric('qlop_cycles_total{outcome="failed"}') == 0
            assert site.cluster.routes() == ["PUT /nodes/pve1/qemu/10010/config"]

            site.cluster.answer = lambda _, response: response
            wait_until(daemon.is_converged, why=daemon.log)
