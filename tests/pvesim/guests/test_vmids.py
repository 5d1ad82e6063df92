"""PVE identifies a guest by its VMID alone, so the next guest gets what a deleted one leaves."""

from pvesim.lab import Lab


def _create(lab: Lab, name: str) -> None:
    assert lab.do("POST", "/nodes/pve2/qemu", vmid=101, name=name, memory=512) == "OK"


def test_reused_vmid_shows_status_of_deleted_guest(lab: Lab) -> None:
    guest = lab.clone(name="gone")
    lab.do("POST", f"{guest}/status/start")
    lab.later(15)
    lab.by_hand("guest 101 destroy")

    _create(lab, "newcomer")
    row = lab.listed(101)
    assert (row["node"], row["name"], row["status"]) == ("pve2", "gone", "running")

    lab.later(11)
    row = lab.listed(101)
    assert (row["name"], row["status"]) == ("newcomer", "stopped")


def test_status_of_deleted_guest_is_forgotten_after_five_minutes(lab: Lab) -> None:
    lab.clone(name="gone")
    lab.later(15)
    lab.by_hand("guest 101 destroy")
    lab.later(301)

    _create(lab, "newcomer")

    assert lab.listed(101)["status"] == "unknown"


def test_process_stays_on_its_node_when_config_file_moves(lab: Lab, guest: str) -> None:
    lab.do("POST", f"{guest}/status/start")

    lab.by_hand("guest 101 move pve2")

    there = "/nodes/pve2/qemu/101"
    assert lab.call("GET", f"{guest}/status/current").status == 500
    assert lab.get(f"{there}/status/current")["status"] == "stopped"
    assert lab.do("POST", f"{there}/status/stop") == "OK"
    lab.by_hand("guest 101 move pve1")
    assert lab.get(f"{guest}/status/current")["status"] == "running"


def test_new_guest_takes_over_process_of_deleted_config_file(lab: Lab, guest: str) -> None:
    lab.do("POST", f"{guest}/status/start")
    lab.by_hand("guest 101 forget")
    assert lab.get("/cluster/nextid", vmid=101) == "101"

    assert lab.do("POST", "/nodes/pve1/qemu", vmid=101, name="impostor") == "OK"

    status = lab.get(f"{guest}/status/current")
    assert (status["name"], status["status"]) == ("impostor", "running")


def test_backups_of_deleted_guest_are_listed_for_next_guest(lab: Lab, guest: str) -> None:
    assert lab.do("POST", "/nodes/pve1/vzdump", vmid=101, storage="nas") == "OK"
    assert lab.do("DELETE", guest, purge=1) == "OK"
    _create(lab, "newcomer")

    found = lab.get("/nodes/pve2/storage/nas/content", content="backup", vmid=101)

    assert [row["vmid"] for row in found] == [101]


def test_permissions_on_guest_are_deleted_with_it(lab: Lab, guest: str) -> None:
    lab.must("POST", "/access/users", userid="anna@pve")
    lab.must("PUT", "/access/acl", path="/vms/101", users="anna@pve", roles="PVEVMUser")

    lab.do("DELETE", guest)

    assert lab.get("/access/acl") == []


def _job(lab: Lab, vmids: str) -> None:
    lab.must(
        "POST",
        "/cluster/backup",
        id="nightly",
        schedule="02:00",
        storage="nas",
        vmid=vmids,
        enabled=0,
    )


def test_backup_job_includes_next_guest_with_same_vmid(lab: Lab, guest: str) -> None:
    _job(lab, "101")
    lab.do("DELETE", guest)
    volumes = "/cluster/backup/nightly/included_volumes"
    assert lab.get(volumes)["children"] == [{"id": 101, "type": "unknown", "leaf": 1}]

    _create(lab, "newcomer")

    assert lab.get(volumes)["children"][0]["name"] == "newcomer"


def test_purge_removes_guest_from_backup_jobs(lab: Lab) -> None:
    first, second = lab.clone(101), lab.clone(102)
    _job(lab, "101,102")

    lab.do("DELETE", first, purge=1)
    assert lab.get("/cluster/backup/nightly")["vmid"] == "102"

    lab.do("DELETE", second, purge=1)
    assert lab.call("GET", "/cluster/backup/nightly").errors == {"id": "No such job 'nightly'"}


def test_time_series_exists_after_guest_is_deleted(lab: Lab, guest: str) -> None:
    lab.do("POST", f"{guest}/status/start")
    lab.later(600)

    rows = lab.get(f"{guest}/rrddata", timeframe="hour")
    assert [row["time"] for row in rows if "cpu" in row] == [
        rows[-1]["time"] - 60 * n for n in range(8, -1, -1)
    ]

    lab.by_hand("guest 101 destroy")
    assert all(row.keys() == {"time"} for row in lab.get(f"{guest}/rrddata", timeframe="hour"))
    assert lab.call("GET", "/nodes/pve1/qemu/102/rrddata", timeframe="hour").status == 500
