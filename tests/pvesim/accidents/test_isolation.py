"""A node without links to the others answers with old data, and has no quorum."""

from pvesim.lab import Lab

LEASE = "/cluster/mapping/dir/lease"
HERE = "node=pve1,path=/etc/pve"


def _ask(lab: Lab, node: str, path: str, **form: str) -> tuple[int, str]:
    """Call the proxy of a node. Return the status, and the description or the reason."""
    response = lab.at(node, "PUT" if form else "GET", path, **form)
    value = response.value()
    description = value.get("description", "") if isinstance(value, dict) else ""
    return response.status, str(description or response.reason)


def test_isolated_node_shows_old_mapping_and_refuses_changes(lab: Lab) -> None:
    lab.must("POST", "/cluster/mapping/dir", id="lease", map=HERE, description="epoch=1")
    lab.by_hand("node pve3 isolate")
    lab.later(9)

    lab.must("PUT", LEASE, map=HERE, description="epoch=2")

    assert _ask(lab, "pve1", LEASE) == (200, "epoch=2")
    assert _ask(lab, "pve3", LEASE) == (200, "epoch=1")
    assert _ask(lab, "pve3", LEASE, map=HERE, description="epoch=3") == (
        500,
        "update directory mapping failed: cfs-lock 'file-mapping_directory_cfg' error: no quorum!",
    )
    lab.by_hand("node pve3 rejoin")
    assert _ask(lab, "pve3", LEASE) == (200, "epoch=2")


def test_isolated_node_accepts_revoked_token_and_stops_guests(lab: Lab) -> None:
    lab.clone(node="pve3")
    lab.do("POST", "/nodes/pve3/qemu/101/status/start")
    lab.by_hand("node pve3 isolate")
    lab.later(9)
    lab.by_hand("token root@pam!qlop revoke")

    assert lab.at("pve1", "GET", "/version").status == 401
    assert lab.at("pve3", "POST", "/nodes/pve3/qemu/101/status/stop").status == 200
    lab.later(5)
    refused = lab.at("pve3", "POST", "/nodes/pve3/qemu/101/status/start")
    assert refused.reason == "cluster not ready - no quorum?"

    lab.by_hand("node pve3 rejoin")
    assert lab.at("pve3", "GET", "/version").status == 401
    assert not lab.cluster.world.guests[101].is_running


def test_process_stays_on_isolated_node_when_guest_is_moved(lab: Lab) -> None:
    lab.clone(node="pve3")
    lab.do("POST", "/nodes/pve3/qemu/101/status/start")
    lab.by_hand("node pve3 isolate")
    lab.later(9)

    lab.by_hand("guest 101 move pve1")
    lab.by_hand("node pve3 rejoin")

    assert lab.get("/nodes/pve1/qemu/101/status/current")["status"] == "stopped"
    lab.by_hand("guest 101 move pve3")
    assert lab.get("/nodes/pve3/qemu/101/status/current")["status"] == "running"


def test_isolated_node_is_offline_for_other_nodes(lab: Lab) -> None:
    lab.by_hand("node pve3 isolate")
    lab.later(9)

    rows = {row["name"]: row for row in lab.get("/cluster/status")}
    assert (rows["hospital"]["quorate"], rows["pve3"]["online"]) == (1, 0)
    timed_out = lab.call("GET", "/nodes/pve3/qemu")
    assert (timed_out.status, timed_out.reason) == (595, "Connection timed out")


def test_delete_without_quorum_deletes_only_local_disks(lab: Lab) -> None:
    guest = lab.clone(full=1, storage="nas")
    lab.must("PUT", f"{guest}/config", scsi1="local-lvm:1")
    lab.by_hand("quorum lose")

    exit_text = lab.do("DELETE", guest)

    assert "Permission denied" in exit_text
    config = lab.get(f"{guest}/config")
    volumes = {volid for volid, _ in lab.cluster.world.volumes}
    assert config["scsi0"].partition(",")[0] in volumes
    assert config["scsi1"].partition(",")[0] not in volumes


def test_start_is_refused_a_second_after_the_quorum_is_lost(lab: Lab) -> None:
    lab.clone(node="pve1")
    for node in ("pve2", "pve3"):
        lab.by_hand(f"node {node} down")
    lab.later(8)
    assert lab.get("/cluster/status")[0]["quorate"] == 0

    assert lab.do("POST", "/nodes/pve1/qemu/101/status/start") == "OK"

    lab.later(1)
    refused = lab.call("POST", "/nodes/pve1/qemu/101/status/start")
    assert refused.reason == "cluster not ready - no quorum?"
