"""qlop starts no guest while a running one has the address that both had at the same time."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.cycle.planner.planner import plan
from qlop.model.action.action import RollbackSnapshot
from qlop.model.desired.change_policy import RollbackMode
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.guest.impact import Impact
from qlop.model.observed.address_report import AddressReport, CardAddress
from qlop.model.observed.last_known import KnownGuest
from qlop.model.observed.usage import Load, Usage
from qlop.model.orders.active_orders import fold
from qlop.model.orders.orders import Accept
from qlop.model.plan.plan import ProposedAction
from qlop.model.plan.twins import Twins
from qlop.model.reading import Known
from qlop.model.verdict import Hold
from qlop.rules.builder.decisions import Phase
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import Proposal, on_guest, precondition_of
from qlop.rules.gates import start_gate
from tests import builders as b
from tests.cycle.planner import planning

SHARED, FLOATING, OTHER = "10.0.20.4", "10.0.20.9", "10.0.20.5"
MACS = {10001: "BC:24:11:00:00:01", 140: "BC:24:11:00:00:02"}
ON, OFF = Power.RUNNING, Power.STOPPED


def guest(vmid, name, power, *, is_managed=False, fixed="", has_agent=True, **card):
    options = {"agent": {"enabled": "1"}} if has_agent else {}
    if fixed:
        options["ipconfig0"] = {"ip": f"{fixed}/24"}
    mark = b.mark(name, vmid=vmid) if is_managed else None
    config = b.config(mark, options=options, nics=[b.nic(mac=MACS[vmid], **card)])
    return b.guest(vmid, name=name, power=power, config=config)


def erp(power=OFF, **given):
    return guest(10001, "erp", power, is_managed=True, **given)


def clone(power=ON, name="test", **given):
    return guest(140, name, power, **given)


def seen(first, ours, second, theirs, before=None, *, names=("erp",)):
    """Return the input of a cycle in which two guests have these last reports."""
    reports = {}
    for vmid, addresses in ((first.vmid, ours), (second.vmid, theirs)):
        cards = tuple(CardAddress(address=address, mac=MACS[vmid]) for address in addresses)
        if cards:
            reports[vmid] = AddressReport(addresses=cards, at=b.NOW)
    observed = replace(b.observed(first, second), usage=Usage(addresses=reports))
    inputs = b.plan_input(b.desired(*map(b.desired_guest, names)), observed)
    return replace(inputs, past_twins=Twins(before).remembered() if before else {})


TOGETHER = seen(erp(ON), [SHARED], clone(), [SHARED])
HELD = seen(erp(), [SHARED], clone(), [SHARED], TOGETHER)


def after(before=TOGETHER, *, first=None, ours=(SHARED,), second=None, theirs=(SHARED,)):
    return seen(first or erp(), ours, second or clone(), theirs, before)


def accepted(risk="twin", vmids=("10001", "140"), until=None):
    order = Accept(
        id="a1",
        at=b.NOW - timedelta(hours=2),
        by="ann",
        reason="intended",
        until=until,
        subject="erp",
        risk=risk,
        other_names=vmids,
    )
    return replace(HELD, orders=fold([order]))


def without_reports(inputs):
    """Return the input of a new daemon."""
    last = {vmid: report.addresses for vmid, report in inputs.observed.usage.addresses.items()}
    return replace(inputs, observed=replace(inputs.observed, usage=Usage()), last_addresses=last)


WITHOUT_AGENT = erp(ON, fixed=SHARED, has_agent=False)
FIXED_OFF = replace(WITHOUT_AGENT, power=OFF)


@pytest.mark.parametrize(
    "inputs",
    [
        pytest.param(HELD, id="clone"),
        pytest.param(after(HELD), id="later-cycle"),
        pytest.param(without_reports(HELD), id="new-daemon"),
        pytest.param(after(without_reports(after(first=erp(ON)))), id="restart-while-both-ran"),
        pytest.param(after(after(second=clone(OFF))), id="clone-was-off-meanwhile"),
        pytest.param(after(second=clone(Power.UNKNOWN)), id="clone-may-run"),
        pytest.param(after(theirs=[SHARED, OTHER]), id="clone-has-a-second-address"),
        pytest.param(after(None, second=clone(name="erp")), id="name-and-address"),
        pytest.param(
            after(seen(WITHOUT_AGENT, [], clone(), [SHARED]), first=FIXED_OFF, ours=[]),
            id="fixed-address-of-a-guest-without-agent",
        ),
        pytest.param(accepted(vmids=("10001", "150")), id="other-pair-is-accepted"),
        pytest.param(after(accepted(vmids=("erp", "10001", "150"))), id="other-pair-was-accepted"),
        pytest.param(accepted(risk="stays-off"), id="other-risk-is-accepted"),
        pytest.param(accepted(until=b.NOW - timedelta(hours=1)), id="acceptance-has-ended"),
    ],
)
def test_start_is_held(inputs):
    found = plan(inputs)

    assert "start" not in planning.verbs(found, "erp")
    held = planning.held(found, "erp")
    assert held.reason is Hold.ADDRESS_IN_USE
    assert "qm shutdown 140" in held.remedy


BOTH = [SHARED, FLOATING]
APART = seen(erp(ON), [SHARED], clone(), [OTHER], TOGETHER)
WITH_FLOATING = seen(erp(ON), BOTH, clone(), [OTHER, FLOATING])
IN_BACKUP = seen(replace(WITHOUT_AGENT, lock="backup"), [], clone(), [SHARED])
STALE_FIXED = without_reports(seen(erp(ON, fixed=SHARED), [OTHER], clone(), [SHARED]))


@pytest.mark.parametrize(
    "inputs",
    [
        pytest.param(after(after(None)), id="address-that-the-other-got-later"),
        pytest.param(after(APART), id="got-it-again-after-both-ran-apart"),
        pytest.param(after(IN_BACKUP, first=FIXED_OFF, ours=[]), id="ran-only-for-its-backup"),
        pytest.param(after(STALE_FIXED, first=erp(fixed=SHARED), ours=[OTHER]), id="not-asked"),
        pytest.param(after(WITH_FLOATING, ours=BOTH, theirs=[OTHER, FLOATING]), id="floating"),
        pytest.param(
            after(seen(erp(ON), BOTH, clone(), BOTH), ours=BOTH, theirs=[OTHER, FLOATING]),
            id="only-the-floating-address-is-left",
        ),
        pytest.param(after(ours=[OTHER], theirs=[OTHER]), id="both-had-another-address"),
        pytest.param(after(second=clone(OFF)), id="stopped-copy"),
        pytest.param(after(None, second=clone(name="erp"), theirs=[OTHER]), id="name-alone"),
        pytest.param(accepted(), id="accepted-pair"),
        pytest.param(after(accepted()), id="acceptance-has-ended-with-the-stop"),
        pytest.param(after(theirs=[OTHER]), id="clone-has-another-address"),
        pytest.param(after(first=erp(fixed=OTHER)), id="guest-gets-another-address"),
        pytest.param(after(second=clone(link_down="1")), id="clone-is-disconnected"),
        pytest.param(after(second=clone(tag="99")), id="clone-in-another-vlan"),
        pytest.param(
            after(second=replace(clone(Power.UNKNOWN), node="pve9")), id="clone-on-a-dead-node"
        ),
        pytest.param(replace(HELD, past_twins={10001: HELD.past_twins[10001]}), id="reused-vmid"),
        pytest.param(replace(HELD, observed=b.observed(erp())), id="clone-was-deleted"),
    ],
)
def test_guest_starts(inputs):
    assert "start" in planning.verbs(plan(inputs), "erp")


def booting(before=None, *, first=None, theirs=(), uptime_s=40, **given):
    """Return the input of a cycle in which a clone with the owner mark of erp has just begun."""
    second = clone(**given)
    config = replace(second.config.value, mark=b.mark("erp", vmid=10001))
    inputs = seen(first or erp(), [SHARED], replace(second, config=Known(config)), theirs, before)
    load = Load(cpu=0.1, memory_used_bytes=1, memory_bytes=2, uptime_s=uptime_s)
    usage = replace(inputs.observed.usage, guests={140: load})
    return replace(inputs, observed=replace(inputs.observed, usage=usage))


BEGUN = booting(first=erp(ON))


@pytest.mark.parametrize(
    ("inputs", "reason"),
    [
        (booting(BEGUN), Hold.CONFIG_UNREAD),
        (booting(booting(BEGUN), theirs=[SHARED]), Hold.ADDRESS_IN_USE),
    ],
)
def test_start_waits_for_the_address_of_a_booting_clone(inputs, reason):
    found = plan(inputs)

    assert "start" not in planning.verbs(found, "erp")
    assert planning.held(found, "erp").reason is reason


@pytest.mark.parametrize(
    "inputs",
    [
        pytest.param(booting(BEGUN, theirs=[OTHER]), id="another-address"),
        pytest.param(booting(BEGUN, uptime_s=180), id="silent-agent"),
        pytest.param(booting(BEGUN, has_agent=False), id="no-agent"),
        pytest.param(booting(booting(first=erp(ON), tag="99"), tag="99"), id="another-vlan"),
        pytest.param(booting(booting(first=erp(ON), power=OFF)), id="started-later"),
        pytest.param(booting(seen(erp(ON), [SHARED], clone(), [])), id="no-clone"),
        pytest.param(
            booting(booting(first=erp(ON), theirs=[OTHER]), theirs=[SHARED]), id="got-it-later"
        ),
    ],
)
def test_booting_guest_holds_no_other_start(inputs):
    assert "start" in planning.verbs(plan(inputs), "erp")


def restored(inputs=HELD, *, vmid=10002, keeps_old=True, line="", backup="nas:b", **card):
    """Return the twins of a guest that qlop has restored in place of erp."""
    options = {"ipconfig0": card.pop("ipconfig0", {})}
    config = b.config(b.mark("erp", vmid=vmid, line=line), options=options, nics=[b.nic(**card)])
    new = b.guest(vmid, name="erp", power=OFF, config=config)
    guests = dict(inputs.observed.guests)
    if not keeps_old:
        del guests[10001]
        without = replace(inputs, observed=replace(inputs.observed, guests=guests))
        inputs = replace(inputs, past_twins={140: Twins(without).remembered()[140]})
    old = KnownGuest(vmid=10001, kind=GuestKind.VM, name="erp", node="pve1", replica=("erp", 1))
    known = {10001: old} if keeps_old else {}
    known[vmid] = replace(old, vmid=vmid, unstarted_backup=backup)
    usage = Usage(addresses={140: inputs.observed.usage.addresses[140]})
    observed = replace(inputs.observed, guests={**guests, vmid: new}, usage=usage)
    history = replace(inputs.history, last_known=known)
    twins = Twins(replace(inputs, observed=observed, history=history))
    return {twin.vmid for twin in twins.holding_start(new)}


@pytest.mark.parametrize(
    "given",
    [
        pytest.param({}, id="swap"),
        pytest.param({"vmid": 10001, "keeps_old": False}, id="deleted"),
        pytest.param({"keeps_old": False, "line": "0:10001,1:10002"}, id="deleted-with-new-vmid"),
        pytest.param({"ipconfig0": {"ip": f"{SHARED}/24"}}, id="fixed-address"),
        pytest.param({"ipconfig0": {"ip6": "2001:db8::4/64"}}, id="fixed-ipv6-address"),
    ],
)
def test_restored_guest_inherits_the_twin(given):
    assert restored(**given) == {140}


@pytest.mark.parametrize(
    "given",
    [
        pytest.param({"vmid": 10001, "keeps_old": False, "backup": ""}, id="new-guest"),
        pytest.param({"keeps_old": False}, id="other-guest"),
        pytest.param({"inputs": accepted()}, id="accepted-pair"),
        pytest.param({"inputs": after(theirs=[OTHER])}, id="clone-has-another-address"),
        pytest.param({"inputs": after(after(None))}, id="address-that-the-other-got-later"),
        pytest.param({"ipconfig0": {"ip": f"{OTHER}/24"}}, id="another-fixed-address"),
        pytest.param({"tag": "99"}, id="another-vlan"),
        pytest.param({"link_down": "1"}, id="disconnected"),
    ],
)
def test_restored_guest_has_no_twin(given):
    assert not restored(**given)


def test_only_the_first_of_two_stopped_twins_starts():
    second = clone(OFF, is_managed=True)

    found = plan(seen(erp(), [SHARED], second, [SHARED], TOGETHER, names=("erp", "test")))

    assert "start" in planning.verbs(found, "erp")
    assert "start" not in planning.verbs(found, "test")


@pytest.mark.parametrize(("power", "starts"), [(ON, False), (OFF, True)])
def test_cancelled_deletion_starts_no_twin(power, starts):
    inputs = seen(erp(), [SHARED], clone(power), [SHARED], TOGETHER, names=("other",))

    found = plan(replace(inputs, orders=fold([b.undelete("erp")])))

    assert any(step.action.vmid == 10001 for step in found.actions) is starts


@pytest.mark.parametrize("rollback", RollbackMode)
def test_commit_of_another_address_reaches_the_held_guest(rollback):
    options = {"ipconfig0": {"ip": f"{OTHER}/24"}}
    desired = b.desired(b.desired_guest("erp", options=options))
    service = desired.services["erp"]
    service = replace(service, rollback=replace(service.rollback, mode=rollback))
    inputs = replace(HELD, desired=replace(desired, services={"erp": service}))

    found = plan(planning.approved(inputs) if plan(inputs).awaiting_approval else inputs)

    assert "configure" in planning.verbs(found, "erp")


@pytest.mark.parametrize(
    ("power", "starts", "is_held"), [(OFF, True, True), (OFF, False, False), (ON, True, False)]
)
def test_rollback_starts_no_stopped_twin(power, starts, is_held):
    original = erp(power)
    builder = PlanBuilder(after(first=original))
    step = ProposedAction(
        action=RollbackSnapshot(**on_guest("erp", original), snapshot="before", start=starts),
        reason="its change has failed",
        impact=Impact.DATA_LOSS,
        precondition=precondition_of(original.config.value),
    )
    builder.add_actions("erp", original.vmid, ("erp", 1), Proposal(steps=(step,)))
    builder.phase = Phase.GATE

    start_gate.hold_starts(builder)

    assert ("erp" not in builder.actions) is is_held
