"""The outage of a guest has the cause and the remedy that fit what qlop has seen."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.model.features.oversight import TroubledGuest, WatchReport
from qlop.model.guest.checks_file import ChecksEntry
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.guest.health import CheckState, Condition, health_of
from qlop.model.guest.trouble import Trouble
from qlop.model.messages.finding import Origin
from qlop.model.orders.orders import Scope, ScopeKind, Suspend
from qlop.model.status.guest_outage import outage_of, with_failed_checks
from qlop.model.status.outage import Cause
from qlop.model.verdict import Held, Hold
from tests import builders as b
from tests.reporting.problems.statuses import MAIL, NODES, STATUS, WEB

SINCE = b.NOW - timedelta(minutes=5)
NO_ANSWER = CheckState(
    check="tcp :25", condition=Condition.UNHEALTHY, since=SINCE, message="timeout"
)
SILENT = health_of((NO_ANSWER,))
REFUSING = health_of((replace(NO_ANSWER, is_refused=True, message="refused"),))
MAIL_FAILS = replace(STATUS, other_unhealthy=frozenset({MAIL.vmid}))
STOPPED = replace(WEB, power=Power.STOPPED)
BUG = Held(reason=Hold.BUG, message="A bug keeps qlop from planning the guest.")


def troubled(trouble, guest=MAIL, **values):
    return TroubledGuest(
        vmid=guest.vmid,
        name=guest.name,
        kind=GuestKind.VM,
        node=guest.node,
        trouble=trouble,
        since=SINCE,
        **values,
    )


def with_pve1_offline(status=STATUS, **values):
    return replace(status, nodes=(replace(NODES[0], online=False, **values), *NODES[1:]))


def outage_of_mail(status, trouble, **values):
    return outage_of(status, "mail (101)", None, troubled(trouble, **values))


def failed_checks_of_mail(status=MAIL_FAILS, health=REFUSING, guest=MAIL, trouble=None):
    return with_failed_checks(status, "mail (101)", guest, health, trouble)


def test_unmanaged_guest_with_a_failed_check_is_unhealthy_since_that_failure():
    outage = failed_checks_of_mail()

    assert outage.cause is Cause.UNHEALTHY
    assert outage.detail == "tcp :25: refused"
    assert outage.since == SINCE
    assert "`qlop explain 101`" in outage.remedy


def test_failed_check_of_an_unmanaged_guest_names_its_line_in_the_file():
    entry = ChecksEntry(vmid=MAIL.vmid, position=0, origin=Origin(file="checks.yaml", line=7))
    status = replace(MAIL_FAILS, listed_checks={MAIL.vmid: entry})

    assert "remove its check from checks.yaml:7" in failed_checks_of_mail(status).remedy


def test_guest_in_a_lost_network_is_not_called_unhealthy():
    assert failed_checks_of_mail(health=replace(SILENT, lost_network="vmbr1")) is None
    assert failed_checks_of_mail(health=SILENT).cause is Cause.UNHEALTHY


def test_guest_on_an_offline_node_is_not_called_unhealthy():
    assert failed_checks_of_mail(with_pve1_offline(MAIL_FAILS)) is None


@pytest.mark.parametrize(
    ("power", "trouble", "is_unhealthy"),
    [
        pytest.param(Power.RUNNING, None, True, id="running"),
        pytest.param(Power.STOPPED, None, False, id="stopped"),
        pytest.param(Power.UNKNOWN, None, True, id="last-seen-running"),
        pytest.param(Power.UNKNOWN, troubled(Trouble.HUNG), True, id="last-seen-hanging"),
        pytest.param(Power.UNKNOWN, troubled(Trouble.CRASHED), False, id="last-seen-crashed"),
    ],
)
def test_checks_judge_only_a_guest_that_was_last_seen_running(power, trouble, is_unhealthy):
    outage = failed_checks_of_mail(guest=replace(MAIL, power=power), trouble=trouble)

    assert (outage is not None) is is_unhealthy


@pytest.mark.parametrize(("health", "is_reset"), [(SILENT, True), (REFUSING, False)])
def test_reset_is_not_advised_for_a_vm_that_refuses_its_check(health, is_reset):
    outage = failed_checks_of_mail(health=health, trouble=troubled(Trouble.HUNG))

    assert ("qm reset 101" in outage.remedy) is is_reset


def test_vm_that_reacts_to_its_checks_only_needs_its_agent_started():
    outage = outage_of_mail(replace(STATUS, other_health={MAIL.vmid: REFUSING}), Trouble.HUNG)

    assert "Start its guest agent" in outage.remedy
    assert "reset" not in outage.remedy


@pytest.mark.parametrize(("lock", "is_offered"), [("", True), ("backup", False)])
def test_reset_by_qlop_is_offered_for_a_hung_vm_without_a_lock(lock, is_offered):
    outage = outage_of(STATUS, "web", WEB, troubled(Trouble.HUNG, WEB, lock=lock))

    assert outage.cause is Cause.HUNG
    assert ("qlop restart web --reset" in outage.remedy) is is_offered


def test_hung_vm_says_why_its_health_is_unknown():
    health = replace(SILENT, condition=Condition.UNKNOWN, message="no address", checks=())

    outage = outage_of(STATUS, "web", replace(WEB, health=health), troubled(Trouble.HUNG, WEB))

    assert outage.detail.endswith("Its health is unknown: no address")


def test_guest_may_still_run_on_a_node_that_has_only_left_the_cluster():
    outside = with_pve1_offline(hides_guests=True)

    assert outage_of_mail(outside, Trouble.AFTER_NODE) is None
    assert outage_of_mail(outside, Trouble.CRASHED).cause is Cause.NOT_RUNNING
    assert outage_of_mail(with_pve1_offline(), Trouble.AFTER_NODE).cause is Cause.ON_OFFLINE_NODE


def test_guest_waits_for_the_repair_of_a_node_that_has_booted_outside_the_cluster():
    status = with_pve1_offline(hides_guests=True, was_off=True)

    outage = outage_of_mail(status, Trouble.AFTER_NODE)

    assert outage.cause is Cause.NOT_RUNNING
    assert outage.remedy == "Repair node pve1 first."


@pytest.mark.parametrize(
    ("trouble", "is_down"), [(Trouble.UNEXPLAINED, False), (Trouble.CRASHED, True)]
)
def test_change_by_qlop_explains_a_stop_but_no_crash(trouble, is_down):
    guest = replace(STOPPED, is_interrupted=True)

    assert (outage_of(STATUS, "web", guest, troubled(trouble, WEB)) is not None) is is_down


@pytest.mark.parametrize(
    ("off_until", "is_down"), [(None, True), (b.NOW + timedelta(hours=1), False)]
)
def test_stop_of_a_hung_vm_ends_its_outage_only_under_a_suspension(off_until, is_down):
    guest = replace(STOPPED, is_in_service=False, is_left_off=True, off_until=off_until)

    outage = outage_of(STATUS, "web", guest, troubled(Trouble.STOPPED_IN_OUTAGE, WEB))

    assert (outage is not None) is is_down


@pytest.mark.parametrize(("was_wished", "is_down"), [(False, True), (True, False)])
def test_manifest_lets_a_crashed_guest_stay_off_only_if_it_has_managed_it(was_wished, is_down):
    guest = replace(STOPPED, is_in_service=False)
    crash = troubled(Trouble.CRASHED, WEB, was_wished=was_wished)

    assert (outage_of(STATUS, "web", guest, crash) is not None) is is_down


@pytest.mark.parametrize(
    ("status", "remedy"),
    [
        pytest.param(STATUS, "qlop failback pve1", id="node-is-back"),
        pytest.param(with_pve1_offline(), "Bring node pve1 back", id="node-is-offline"),
    ],
)
def test_guest_without_its_disks_is_led_back_to_them(status, remedy):
    moved = troubled(Trouble.START_FAILED, replace(MAIL, node=b.PVE2), disks_on=b.PVE1)

    outage = outage_of(status, "mail (101)", None, moved)

    assert outage.detail == "Its configuration is on pve2, but its disks are on pve1."
    assert remedy in outage.remedy


def test_restore_by_qlop_is_not_advised_while_a_bug_stops_all_changes():
    status = with_pve1_offline()

    usual = outage_of_mail(status, Trouble.AFTER_NODE)
    with_bug = outage_of_mail(replace(status, lacks_plan_since=SINCE), Trouble.AFTER_NODE)

    assert "qlop restore --node pve1" in usual.remedy
    assert "qlop restore" not in with_bug.remedy
    assert "bug-in-qlop.md" in with_bug.remedy


@pytest.mark.parametrize("lacks_plan_since", [None, SINCE])
def test_guest_that_pve_ha_recovers_needs_no_action(lacks_plan_since):
    seen = WatchReport(ha_recovers=frozenset({MAIL.vmid}))
    status = replace(with_pve1_offline(), watched=seen, lacks_plan_since=lacks_plan_since)

    assert outage_of_mail(status, Trouble.AFTER_NODE).remedy.startswith("No action needed")


def test_stopped_guest_that_a_bug_holds_must_be_started_in_pve():
    outage = outage_of(STATUS, "web", replace(STOPPED, verdict=BUG), None)

    assert outage.detail == "Because of a bug, qlop does not start the guest."
    assert outage.remedy == "Start the guest in PVE."


def test_deleted_guest_that_a_bug_holds_must_be_restored_and_not_started():
    deleted = replace(WEB, power=None, was_deleted=True, verdict=BUG)

    outage = outage_of(STATUS, "web", deleted, None)

    assert outage.cause is Cause.MISSING
    assert "start" not in f"{outage.detail} {outage.remedy}".lower()
    assert "restore its backup in PVE" in outage.remedy


@pytest.mark.parametrize(("suspended", "must_ask"), [("web", True), ("wiki", False)])
def test_suspended_guest_that_a_bug_holds_names_the_person_to_ask(suspended, must_ask):
    scope = Scope(kind=ScopeKind.GUEST, name=suspended)
    order = Suspend(id="s1", at=SINCE, by="ani", reason="", until=None, scope=scope)

    outage = outage_of(
        replace(STATUS, orders=(order,)), "web", replace(STOPPED, verdict=BUG), None
    )

    assert ("ani has suspended the guest" in outage.detail) is must_ask


def test_unhealthy_guest_that_a_bug_holds_shows_its_failed_check():
    status = replace(STATUS, unhealthy=frozenset({"web"}))

    outage = outage_of(status, "web", replace(WEB, verdict=BUG, health=REFUSING), None)

    assert outage.detail == "tcp :25: refused"
    assert outage.remedy == "Look for the cause in the console of the guest."


def test_guest_that_a_bug_holds_on_an_offline_node_names_the_steps_in_pve():
    outage = outage_of(with_pve1_offline(), "web", replace(WEB, verdict=BUG), None)

    assert outage.remedy.startswith("Bring node pve1 back.")
    assert "bug-in-qlop.md" in outage.remedy
