"""Where PVE refuses the preview of a pruning, the logs of the tasks show the backups."""

from dataclasses import replace

import pytest

from tests.watch.risks.office import DAY_S, PBS, Office, names_in, spec_of, vm
from tests.watch.risks.test_report import nightly

pytestmark = pytest.mark.slow  # runs commands on a simulated cluster

BY_HAND = "pvesh create /nodes/pve1/vzdump --vmid 100"


def office_of(root, *guests, version="9.3.1"):
    spec = spec_of([vm(100, "erp"), *guests], PBS)
    nodes = tuple(replace(node, version=version) for node in spec.nodes)
    return Office(root, replace(spec, nodes=nodes))


def refuse(office, route):
    office.do(f"fault 5xx 'route=GET {route}' status=403 times=all text=refused")


@pytest.mark.parametrize(("version", "is_logged"), [("9.2.11", False), ("9.3.1", True)])
def test_logs_are_used_only_after_a_refusal(tmp_path, version, is_logged):
    office = office_of(tmp_path, version=version)
    office.root_runs(f"{BY_HAND} --storage nas")

    report = office.report()

    assert (report["backed_up"], "nas" in report["from_task_logs"]) == (1, is_logged)


@pytest.mark.parametrize(("default", "other"), [("nas", "pbs"), ("pbs", "nas")])
def test_log_without_a_storage_counts_only_for_the_default_one(tmp_path, default, other):
    office = office_of(tmp_path)
    office.do(f"vzdump conf pve1 storage={default}")
    office.root_runs(BY_HAND, nightly(other, "100"))

    report = office.report()
    assert (report["backed_up"], report["unopened"]) == (1, [default])
    assert names_in(report, "job-without-backup") == ["erp"]

    refuse(office, "*/vzdump/defaults")
    assert office.names("backup-unknown") == ["erp"]


@pytest.mark.parametrize(("unread", "kind"), [(0, "no-recent-backup"), (-1, "backup-unknown")])
def test_unread_log_matters_only_if_it_is_of_a_run_in_question(tmp_path, unread, kind):
    office = office_of(tmp_path)
    office.world.guests[100].config["lock"] = "snapshot"
    office.root_runs(nightly("nas", "100"))
    office.wait(4 * DAY_S)
    tasks = [task for task in office.world.tasks.values() if task.type == "vzdump"]

    refuse(office, f"*/{tasks[unread].upid}/log")

    assert office.names(kind) == ["erp"]


def test_dead_node_hides_only_the_backups_of_guests_that_may_have_been_there(tmp_path):
    office = office_of(tmp_path, vm(101, "moved", "pve3"))
    office.wait(9 * DAY_S)
    for node, call in (
        ("pve3", "status/stop"),
        ("pve3", "migrate --target pve1"),
        ("pve1", "status/start"),
    ):
        office.root_runs(f"pvesh create /nodes/{node}/qemu/101/{call}")
        office.wait(600)
    office.do("node pve3 down")
    office.wait(120)

    report = office.report()

    assert office.world.guests[101].node == "pve1"
    assert names_in(report, "backup-unknown") == ["moved"]
    assert names_in(report, "no-recent-backup") == ["erp"]

    office.do("node pve3 up")
    office.wait(300)
    refuse(office, "/nodes/pve1/tasks")
    assert office.names("backup-unknown") == ["erp", "moved"]


def test_logs_that_take_too_long_are_unknown(tmp_path):
    office = office_of(tmp_path)
    office.root_runs(f"{BY_HAND} --storage nas")

    office.do("fault slow route=*/tasks/*/log seconds=7 times=all")

    assert office.names("backup-unknown") == ["erp"]


def test_backup_of_a_stopped_guest_is_found_behind_newer_logs(tmp_path):
    office = office_of(tmp_path, vm(101, "old", running=False))
    office.root_runs("pvesh create /nodes/pve1/vzdump --vmid 101 --storage pbs")
    office.root_runs(*[f"{BY_HAND} --storage nas"] * 4)

    assert office.report()["unopened"] == ["nas", "pbs"]
