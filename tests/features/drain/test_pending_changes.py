"""A move with a restart applies the pending changes of a guest, so a person must know them."""

import re
from dataclasses import replace

import pytest

from qlop.model.features.drain import GuestMove, MaintenanceStep, MoveState
from qlop.model.guest.guest import MigrationMode
from tests.laws.recovery.clinic import Clinic

pytestmark = pytest.mark.slow  # runs commands

CONTAINER = """---
apiVersion: qlop/v1
kind: Service
metadata: {name: db}
spec:
  type: container
  source: {archive: debian-13}
  memory: 1GiB
  rootfs: {storage: local-lvm, size: 2GiB}
  networks: [{bridge: vmbr0, address: dhcp}]
  placement: {preferred: [pve2]}
  container: {tty: 2}
  changes: {writeAhead: true}
"""


@pytest.fixture
def site(tmp_path):
    site = Clinic(tmp_path, CONTAINER)
    site.edit("tty: 2", "tty: 3"), site.wait(120), site.qlop("apply", 3)
    return site


def test_question_names_the_changes_that_the_move_applies(site):
    site.qlop("drain pve2 --no-wait", None)
    asked = site.qlop("apply", 3) + site.qlop("status", None)

    assert "The restart also applies pending changes of container.tty" in asked
    site.call("POST", "/nodes/pve2/lxc/10000/migrate", target="pve3", restart="1"), site.wait(60)
    assert [(one.node, one.config["tty"]) for one in site.guests()] == [("pve3", "3")]


@pytest.mark.parametrize("cause", ["drain", "placement"])
@pytest.mark.parametrize("state", ["waits", "refused", "by hand"])
def test_policy_for_moves_does_not_approve_other_changes(site, cause, state):
    if state != "waits":
        site.qlop("approve db --refuse")
    if state == "by hand":
        site.call("PUT", "/nodes/pve2/lxc/10000/config", tty="4")
        site.edit("container: {tty: 3}", "")
    site.edit("writeAhead: true", "writeAhead: true, fields: {placement: do}")
    if cause == "drain":
        site.qlop("drain pve2 --no-wait", None)
    else:
        site.edit("preferred: [pve2]", "nodes: [pve3]")

    asked = site.qlop("apply", None) + site.qlop("status", None)

    assert [(one.node, one.config.get("tty", "2")) for one in site.guests()] == [("pve2", "2")]
    assert "pending changes of container.tty" in asked


def test_plan_of_a_maintenance_names_the_changes(site):
    assert "pending changes are applied: db (tty)" in site.qlop("maintain pve2 --dry-run", None)


@pytest.mark.parametrize(
    ("target", "pending", "is_approved"),
    [
        ("pve3", "tty=3", True),
        ("pve3", "tty=4", False),
        ("pve2", "", True),
        ("pve2", "tty=3", False),
    ],
)
def test_maintenance_approves_only_the_changes_in_its_plan(target, pending, is_approved):
    shown = GuestMove(
        name="db",
        vmid=10000,
        is_managed=True,
        state=MoveState.BLOCKED,
        mode=MigrationMode.RESTART,
        pending_digest="tty=3",
    )
    step = MaintenanceStep(
        node="pve2", guests=(shown,), expected_s=0, runs_qlop=False, obstacles=(), without_spare=()
    )

    assert step.has_shown(replace(shown, target=target, pending_digest=pending)) == is_approved


@pytest.mark.parametrize("value", ["3", "4"])
def test_approval_of_a_move_covers_only_the_changes_that_it_named(site, value):
    site.qlop("drain pve2 --no-wait", None)
    asked = re.search(r"(\w{8}) migrate db", site.qlop("plan", None))
    site.qlop(f"approve {asked[1]}")
    site.edit("tty: 3", f"tty: {value}"), site.wait(120), site.qlop("apply", None)

    assert [one.node == "pve2" for one in site.guests()] == [value != "3"]


def test_history_of_an_ordered_restart_names_the_changes_that_it_applied(site):
    site.qlop("restart db --yes --wait")

    assert "also applies pending changes of container.tty" in site.qlop("history db --json")
