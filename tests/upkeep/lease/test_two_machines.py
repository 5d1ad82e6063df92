"""Real daemons with their own journals share the lease that ``qlop setup --ha`` describes."""

from dataclasses import replace
from pathlib import Path

import pytest

from pvesim.cluster_spec import GuestSpec, StorageSpec
from tests.e2e import node_shell
from tests.e2e.served import managed_vm, run_daemon, serve_site, service, spec, wait_until
from tests.guides.guide import Guide
from tests.pvesim.documented import granted
from tests.upkeep.lease.machines import lease_text, set_lease

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(300)]  # real processes


@pytest.mark.guide("standby.md#if-the-node-of-qlop-fails")
def test_printed_steps_set_up_the_lease_and_ha(tmp_path: Path, guide: Guide) -> None:
    base = granted(spec(GuestSpec(vmid=100, node="pve1", config={"scsi0": "tank:1"})))
    tank = StorageSpec(name="tank", type="zfspool", content=("images",), total_gib=100)
    with serve_site(tmp_path, replace(base, storages=(*base.storages, tank))) as site:
        site.declare()
        assert "pvesh create /cluster/mapping/dir" in site.qlop("doctor").stdout

        by_hand = guide.take("--by-hand")
        steps = site.qlop(*guide.take("--ha").split()[1:]).stdout.splitlines()
        assert node_shell.run(site.server, tmp_path, [r for r in steps if r[:5] == " " * 5]) == ""
        assert "The lease is set up: 'free'" in site.qlop("doctor").stdout
        assert site.cluster.world.ha.of(100) is None

        steps = site.qlop(*by_hand.split()[1:]).stdout.splitlines()
        output = node_shell.run(site.server, tmp_path, [row for row in steps if row[0] == " "])

        assert output == ""
        assert site.cluster.world.ha.of(100) is not None
        assert "The lease is set up: 'free'" in site.qlop("doctor").stdout


def test_only_the_holder_changes_guests(tmp_path: Path) -> None:
    with serve_site(tmp_path, spec(managed_vm("app", 10_010))) as site:
        site.declare(service("app", onBoot="true"))
        set_lease(site.cluster)
        assert site.qlop("apply").returncode == 0
        assert lease_text(site.cluster).startswith("free #")
        with run_daemon(site, is_forked=False) as first:
            wait_until(first.is_converged, why=first.log)
            with run_daemon(site, QLOP_JOURNAL=str(tmp_path / "copy" / "journal")) as copy:
                wait_until(lambda: f"process {first.pid}" in copy.get("/status")[1], why=copy.log)
                copy.terminate()
            assert f"process {first.pid}" in lease_text(site.cluster)

            site.cluster.changes.clear()
            set_lease(site.cluster, "held by another")
            site.declare(service("app", onBoot="false"))
            wait_until(lambda: "standby" in first.get("/readyz")[1], why=first.log)
            assert first.metric("qlop_leading") == 0
            freeze = site.qlop("suspend", "--all", "--for", "1h", "--reason", "test")
            assert "Send orders to the active daemon" in freeze.stderr
            first.terminate()
        assert (site.cluster.changes, lease_text(site.cluster)) == ([], "held by another")
