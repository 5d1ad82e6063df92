"""What qlop promises and advises about a dead node does no harm."""

import json
from dataclasses import replace
from datetime import datetime

import pytest

from pvesim.storage import volumes
from tests.inherited.site import adopted, part
from tests.simulated import pasted_block

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

HOUR_S = 3600


def test_promised_loss_of_a_guest_in_ha_is_what_the_failover_loses(tmp_path):
    with adopted(tmp_path, "erp-db", "erp-app") as site:
        rule = "--rule erp --type node-affinity --resources vm:103 --nodes pve2,pve3 --strict 1"
        site.as_root(f"pvesh create /cluster/ha/rules {rule}")
        site.as_root("pvesr disable 103-0", "pve3")
        site.stop_daemon()
        site.sleep_through(2 * HOUR_S)
        site.as_root("pvesh create /nodes/pve3/vzdump --vmid 103 --storage nas", wait_s=60)
        site.as_root("pvesh create /nodes/pve2/vzdump --vmid 104 --storage nas", wait_s=60)
        site.start_daemon()
        site.wait(120)
        losses = json.loads(site.type("qlop status --json"))["risks"]["losses"]
        text = " ".join(site.type("qlop status").split())

        died_at = site.now().timestamp()
        site.do("node pve3 down", wait_s=300)

        (failover,) = site.cluster.world.truth.failovers
        (promise,) = [loss for loss in losses if loss["name"] == "erp-db"]
        assert promise["loses"] == "since-replica"
        copied_at = datetime.fromisoformat(promise["since"]).timestamp()
        assert died_at - copied_at == pytest.approx(failover.lost_s, abs=60)
        assert "At worst, erp-db loses the data since the last replica, 2h" in text


def test_nobody_is_told_to_restore_a_guest_that_its_node_would_start_again(tmp_path):
    with adopted(tmp_path, "erp-app", "wiki") as site:
        site.type("qlop release wiki")
        site.manifest("wiki").unlink()
        site.push("Leave the wiki alone")
        site.wait(120)

        site.do("node pve3 down", wait_s=300)

        assert site.told("two copies")
        assert site.told("qlop restore --node pve3")
        assert not site.told("If it is dead, restore the guest in PVE")


def test_older_replica_does_not_overwrite_a_newer_one(tmp_path):
    (lis,) = part("lis").guests
    spec = replace(part("lis"), guests=(replace(lis, replicated_to=("pve1", "pve3")),))
    with adopted(tmp_path, spec=spec) as site:
        site.stop_daemon()  # So qlop does not learn the times of the replicas.
        site.as_root("pvesh set /cluster/replication/106-0 --schedule sat")
        site.do("guest 106 write /srv/results new", wait_s=HOUR_S)
        site.do("node pve2 down", wait_s=120)

        asked = " ".join(site.type("qlop restore --node pve2 --dry-run").split())
        assert "does not know the time of its replica on pve1 and pve3" in asked
        plan = site.type(
            "qlop restore --node pve2 --node-is-off --no-wait --from-replica lis@pve1"
        )
        assert pasted_block.paste(site.cluster, pasted_block.block_in(plan)).status == 0
        site.start_daemon()
        site.sleep_through(20 * 60)

        assert site.guest("lis").is_running
        replica = volumes.find(site.cluster.world, "tank:vm-106-disk-0", "pve3")
        assert replica.software.files["/srv/results"].strip() == b"new"


def test_guest_that_a_person_has_started_is_not_left_out(tmp_path):
    (lis,) = part("lis").guests
    with adopted(
        tmp_path, spec=replace(part("lis"), guests=(replace(lis, running=False),))
    ) as site:
        site.in_gui("lis", "POST", "/status/start")
        site.wait(90)
        site.do("node pve2 down", wait_s=120)

        plan = site.type("qlop restore --node pve2 --node-is-off --no-wait")
        assert "on purpose" not in plan
        assert pasted_block.paste(site.cluster, pasted_block.block_in(plan)).status == 0
        assert "`power: running`" in " ".join(plan.split())
        site.add("lis", "power: running")
        site.wait(90)

        assert (site.guest("lis").node, site.guest("lis").is_running) == ("pve1", True)


def test_empty_volume_is_given_to_the_root_of_its_container(tmp_path):
    (proxy,) = part("proxy").guests
    config = {**proxy.config, "unprivileged": "1", "mp0": "tank:1,mp=/cache,replicate=0"}
    with adopted(
        tmp_path, spec=replace(part("proxy"), guests=(replace(proxy, config=config),))
    ) as site:
        volume = site.guest("proxy").config["mp0"].partition(",")[0]
        site.do("node pve2 down", wait_s=120)

        plan = site.type("qlop restore --node pve2 --node-is-off --no-wait --from-replica proxy")
        result = pasted_block.paste(site.cluster, pasted_block.block_in(plan))

        node = site.guest("proxy").node
        assert f"over SSH on {node}: chown 100000:100000 $(pvesm path {volume})" in result.output
