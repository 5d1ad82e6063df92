"""A write that gives a VM a new cloud-init instance also turns the upgrade of packages off."""

from dataclasses import replace

import pytest

from qlop.cycle.planner import planner
from qlop.cycle.safety.audit import audit
from qlop.model.history.instances import INSTANCES, LastWrite
from qlop.model.history.records import History
from qlop.model.plan.sent_action import as_sent
from tests import builders as b

DNS = {"nameserver": "10.0.0.1"}
DRIVE = replace(b.disk("ide2"), volume="local-lvm:vm-110-cloudinit", properties={"media": "cdrom"})


def source(wanted, present=None, *, drives=(DRIVE,), history=None):
    options = {"name": "web", **(present or {})}
    have = b.config(
        b.mark(), options=options, disks=[b.disk(), *drives], nics=[b.nic(bridge="vmbr0")]
    )
    want = b.desired_guest(options={"name": "web", **wanted})
    return b.plan_input(b.desired(want), b.observed(b.guest(config=have)), history)


@pytest.mark.parametrize(
    ("given", "sent"),
    [
        pytest.param(source(DNS), "0", id="name-server"),
        pytest.param(source({"name": "www"}), "0", id="name"),
        pytest.param(source({"onboot": "1"}), None, id="same-instance"),
        pytest.param(source({**DNS, "ciupgrade": "1"}), None, id="manifest-asks-for-it"),
        pytest.param(source(DNS, {"ciupgrade": "0"}), None, id="off-already"),
        pytest.param(source(DNS, drives=()), None, id="no-drive"),
        pytest.param(source(DNS, {"ostype": "win11"}), None, id="windows"),
    ],
)
def test_upgrade_is_turned_off_only_with_a_new_instance(given, sent):
    plan = planner.plan(given)

    assert as_sent(plan.on_guests[0]).action.set.get("ciupgrade") == sent
    assert "ciupgrade" not in plan.on_guests[0].action.set, "no approval depends on it"
    assert not audit(given, plan)


def test_revert_before_a_boot_brings_the_instance_back():
    first = planner.plan(source(DNS)).on_guests[0]
    last = LastWrite(instances=INSTANCES.get(first), at=b.NOW, node=first.action.node)
    history = History(instances={b.WEB_VMID: last})

    revert = planner.plan(source({"nameserver": ""}, {**DNS, "ciupgrade": "0"}, history=history))

    assert as_sent(revert.on_guests[0]).action.delete == ("nameserver", "ciupgrade")


def test_audit_refuses_to_overrule_the_manifest():
    findings = audit(source({**DNS, "ciupgrade": "1"}), planner.plan(source(DNS)))

    assert [finding.code for finding in findings] == ["audit-upgrade"]
