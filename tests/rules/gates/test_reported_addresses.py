"""An address that a running guest reports is taken for new guests and new addresses."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.cycle.planner.planner import plan
from qlop.cycle.safety.audit import audit
from qlop.model.guest.guest import Power
from qlop.model.observed.address_report import AddressReport, CardAddress
from qlop.model.observed.usage import Usage
from qlop.model.plan.preview import Preview, refused
from qlop.model.verdict import Hold
from tests import builders as b
from tests.cycle.planner import planning
from tests.rules.gates.test_address_conflicts import MAC, NEW, OLD, guest, want

ERP_MAC = "BC:24:11:00:00:04"


def erp(power=Power.RUNNING, **card):
    nics = [b.nic(mac=ERP_MAC, **{"tag": "20", **card})]
    config = b.config(None, options={"agent": {"enabled": "1"}}, nics=nics)
    return b.guest(104, name="erp", power=power, config=config)


def reported(mac=ERP_MAC, age=timedelta()):
    addresses = (CardAddress(address="10.0.20.11", mac=mac),)
    return Usage(addresses={104: AddressReport(addresses=addresses, at=b.NOW - age)})


def source_of(portal, other, usage, *, has_run=False, desired=None):
    observed = replace(b.observed(portal, other), usage=usage)
    source = b.plan_input(b.desired(desired or want()), observed)
    known = {one.vmid: replace(one, has_run=has_run) for one in plan(source).seen.guests}
    return replace(source, history=replace(source.history, last_known=known))


def test_first_start_is_held_until_the_other_guest_reports_another_address():
    found = plan(source_of(NEW, erp(), reported()))

    assert "start" not in planning.verbs(found, "portal")
    assert planning.held(found, "portal").reason is Hold.ADDRESS_IN_USE
    assert 104 in found.questions.addresses
    assert found.reconsider_at is not None


@pytest.mark.parametrize(
    ("other", "usage"),
    [
        pytest.param(erp(tag="30"), reported(), id="other-vlan"),
        pytest.param(erp(link_down="1"), reported(), id="disconnected"),
        pytest.param(erp(Power.STOPPED), reported(), id="stopped"),
        pytest.param(erp(), reported(mac="02:42:AC:11:00:01"), id="docker"),
        pytest.param(erp(), reported(age=timedelta(hours=3)), id="old-report"),
        pytest.param(erp(), Usage(), id="silent-agent"),
        pytest.param(erp(tag="30"), Usage(unasked=frozenset({104})), id="unasked-elsewhere"),
    ],
)
def test_first_start_is_not_held(other, usage):
    assert "start" in planning.verbs(plan(source_of(NEW, other, usage)), "portal")


def test_first_start_waits_for_a_neighbour_that_was_not_asked():
    found = plan(source_of(NEW, erp(), Usage(unasked=frozenset({104}))))

    assert planning.held(found, "portal").reason is Hold.CONFIG_UNREAD
    assert found.questions.addresses == {104}


@pytest.mark.parametrize("usage", [reported(), Usage(unasked=frozenset({104}))])
def test_guest_that_ran_before_starts_and_asks_nobody(usage):
    found = plan(source_of(NEW, erp(), usage, has_run=True))

    assert "start" in planning.verbs(found, "portal")
    assert not found.questions.addresses


@pytest.mark.parametrize("power", [Power.RUNNING, Power.STOPPED])
def test_guest_that_ran_before_keeps_its_old_address(power):
    portal = guest("portal", 10001, power, MAC, "10.0.20.12/24")

    found = plan(source_of(portal, erp(), reported(), has_run=True))

    writes = [one.action.set for one in found.actions if hasattr(one.action, "set")]
    assert not any("ipconfig0" in one for one in writes)
    assert ("start" in planning.verbs(found, "portal")) == (power is Power.STOPPED)
    if power is Power.RUNNING:
        assert planning.held(found, "portal").reason is Hold.ADDRESS_IN_USE


def test_commit_that_cures_a_conflict_is_not_refused():
    source = source_of(NEW, OLD, Usage(), desired=want(ip="10.0.20.12/24"))

    found = plan(source)

    assert "start" not in planning.verbs(found, "portal")
    assert [one.action.set for one in found.awaiting_approval] == [
        {"ipconfig0": "ip=10.0.20.12/24"}
    ]
    assert refused(Preview(plan=found, is_seen_whole=True)) == []
    assert not audit(source, found)
