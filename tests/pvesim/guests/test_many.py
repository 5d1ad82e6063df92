"""Calls for many guests: ``PVE/API2/Nodes.pm`` and ``Cluster/BulkAction/Guest.pm``."""

from typing import Any

import pytest

from pvesim import cluster_spec
from pvesim.lab import Lab
from tests.pvesim.documented import CREDENTIAL, granted

TOKEN = f"PVEAPIToken={CREDENTIAL}"
ONLY_AUDIT = {"QlopGuests": frozenset({"VM.Audit"})}


def lab_with(*running: int) -> Lab:
    """Return a cluster with guests 101 and 102. Those in ``running`` are started."""
    lab = Lab()
    for vmid in (101, 102):
        lab.clone(vmid, full=1, storage="nas", format="qcow2")
    for vmid in running:
        assert lab.do("POST", f"/nodes/pve1/qemu/{vmid}/status/start") == "OK"
    return lab


def finished(lab: Lab, path: str, **form: Any) -> tuple[str, list[str]]:
    """Return the exit status of a task, and its log."""
    upid = str(lab.must("POST", path, **form))
    return lab.exit_of(upid), lab.log_of(upid)


@pytest.mark.parametrize(
    ("form", "children"),
    [
        ({}, [("qmshutdown", "101")]),
        ({"vms": "101,102"}, [("hastop", "102"), ("qmshutdown", "101")]),
    ],
)
def test_stopall_starts_tasks_of_its_user_and_stops_ha_guests_only_by_name(
    form: dict[str, str], children: list[tuple[str, str]]
) -> None:
    lab = lab_with(101, 102)
    lab.must("POST", "/cluster/ha/resources", sid="vm:102")
    lab.later(60)
    before = len(lab.cluster.world.tasks)

    assert lab.do("POST", "/nodes/pve1/stopall", **form) == "OK"

    parent, *later = [*lab.cluster.world.tasks.values()][before:]
    assert [(one.type, one.id) for one in later if one.user == parent.user] == children


def test_migrateall_moves_all_guests_of_a_node() -> None:
    lab = lab_with(101)

    ended, log = finished(
        lab, "/nodes/pve1/migrateall", target="pve2", vms="101,102", **{"max-workers": 1}
    )

    assert ended == "OK"
    assert log == [
        "Check VM 101: precondition check passed",
        "Migrating VM 101",
        "Check VM 102: precondition check passed",
        "Migrating VM 102",
        "All jobs finished, used 2 workers in total.",
        "TASK OK",
    ]
    assert {lab.listed(vmid)["node"] for vmid in (101, 102)} == {"pve2"}
    assert lab.get("/nodes/pve2/qemu/101/status/current")["status"] == "running"


def test_migrateall_skips_running_vm_with_local_disks(lab: Lab) -> None:
    lab.clone(101)
    assert lab.do("POST", "/nodes/pve1/qemu/101/status/start") == "OK"

    ended, log = finished(
        lab, "/nodes/pve1/migrateall", target="pve2", vms=101, **{"max-workers": 1}
    )

    assert ended == "no migrations worker started..."
    assert log[0] == "Check VM 101: skip VM 101 - precondition check failed:"
    assert log[1].startswith("  Has local disks: local-lvm:")


@pytest.mark.parametrize(
    ("form", "status", "text"),
    [
        ({"target": "pve2"}, 500, "either 'max-workers' parameter or max_workers in"),
        ({"target": "pve9", "max-workers": 1}, 500, "no such cluster node 'pve9'"),
        ({"target": "pve1", "max-workers": 1}, 400, "Parameter verification failed."),
    ],
)
def test_migrateall_refuses_invalid_parameters(
    form: dict[str, Any], status: int, text: str
) -> None:
    answer = Lab().call("POST", "/nodes/pve1/migrateall", **form)

    assert answer.status == status
    assert answer.reason.startswith(text)


def test_suspendall_hibernates_running_vms() -> None:
    lab = lab_with(101)

    ended, log = finished(lab, "/nodes/pve1/suspendall", vms="101,102")

    assert ended == "OK"
    assert log[:2] == ["VM 102 not running, skipping suspension", "Suspending VM 101"]
    assert lab.get("/nodes/pve1/qemu/101/config")["lock"] == "suspended"


@pytest.mark.parametrize(
    ("path", "form", "missing"),
    [
        ("/nodes/pve1/startall", {}, "/, VM.PowerMgmt"),
        ("/nodes/pve1/stopall", {"vms": 101}, "/vms/101, VM.PowerMgmt"),
        ("/nodes/pve1/suspendall", {}, "/, VM.PowerMgmt && VM.Config.Disk"),
        ("/nodes/pve1/migrateall", {"target": "pve2"}, "/, VM.Migrate"),
        ("/cluster/bulk-action/guest/start", {"vms": 101}, "/vms/101, VM.PowerMgmt"),
        ("/cluster/bulk-action/guest/shutdown", {}, "/, VM.PowerMgmt"),
        ("/cluster/bulk-action/guest/suspend", {}, "/, VM.PowerMgmt"),
        ("/cluster/bulk-action/guest/migrate", {"target": "pve2"}, "/, VM.Migrate"),
    ],
)
def test_bulk_call_needs_privilege_on_each_guest(
    path: str, form: dict[str, Any], missing: str
) -> None:
    lab = Lab(granted(cluster_spec.hospital(), ONLY_AUDIT))

    answer = lab.call("POST", path, as_=TOKEN, **form)

    assert (answer.status, answer.reason) == (403, f"Permission check failed ({missing})")


def test_bulk_start_and_shutdown_include_all_nodes() -> None:
    lab = lab_with(101)
    lab.clone(103, node="pve2")

    started = finished(lab, "/cluster/bulk-action/guest/start", vms="101,102,103")
    lab.later(30)
    ended, log = finished(lab, "/cluster/bulk-action/guest/shutdown", vms="101,102,103")

    assert started[0] == "WARNINGS: 1"
    assert started[1][:4] == [
        "Starting guests: 101, 102, 103",
        "WARN: Skipping VM 101, already running.",
        "Starting VM 102",
        "Starting VM 103",
    ]
    assert ended == "OK"
    assert "Shutting down VM 103 (Timeout = 180 seconds)" in log
    assert lab.get("/nodes/pve2/qemu/103/status/current")["status"] == "stopped"


def test_bulk_task_fails_if_one_guest_fails() -> None:
    lab = lab_with(101)

    ended, log = finished(
        lab, "/cluster/bulk-action/guest/migrate", vms="101,102", target="pve2", online=0
    )

    assert ended == "Some guests failed to migrate 101"
    assert "WARN: 500 can't migrate running VM without --online" in log
    assert lab.listed(102)["node"] == "pve2"


def test_bulk_suspend_skips_stopped_vms() -> None:
    lab = lab_with(101)

    ended, log = finished(lab, "/cluster/bulk-action/guest/suspend", vms="101,102")

    assert ended == "WARNINGS: 1"
    assert "WARN: Skipping VM 102, not running." in log
    assert lab.get("/nodes/pve1/qemu/101/status/current")["qmpstatus"] == "paused"
