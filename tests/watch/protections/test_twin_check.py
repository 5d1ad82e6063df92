"""Copies of a guest are a fault only if they meet in one network, now or after a start."""

from dataclasses import replace

import pytest

from qlop.model.guest.guest import GuestKind, Power
from qlop.model.history.records import History
from qlop.model.observed.address_report import AddressReport, CardAddress
from qlop.model.observed.last_known import KnownGuest, KnownHardware
from qlop.model.observed.offline_node import OfflineNode
from qlop.model.observed.state import ObservedTask
from qlop.model.observed.usage import Usage
from qlop.model.plan.twins import Twins, choice_text
from qlop.model.reading import Known, Unknown
from qlop.watch.protections.plan.checks.twins import TwinCheck
from qlop.watch.protections.show import in_daemon
from tests import builders as b
from tests.watch.protections.cluster_look import (
    MINUTE,
    STATUS,
    ClusterLook,
    ago,
    cluster,
    commands,
)

MAC = "BC:24:11:00:00:01"
UNIQUE = "BC:24:11:00:00:02"
ADDRESS = "192.0.2.5"
UNMANAGED = replace(STATUS, subjects=())


def copy(*, mac=MAC, address="", onboot="0", nic=None, name="db", **changes):
    options = {"onboot": onboot}
    if address:
        options["ipconfig0"] = {"ip": f"{address}/24"}
    config = b.config(options=options, nics=[b.nic(mac=mac, **(nic or {}))])
    return b.guest(200, name=name, node=b.PVE2, config=config, **changes)


def restore(minutes_ago=1, exit_status="OK", verb="qmrestore"):
    return ObservedTask(
        upid="u1",
        node=b.PVE2,
        verb=verb,
        vmid=200,
        user="ann@pve",
        started_at=ago(minutes_ago),
        exit_status=exit_status,
    )


def journal(*, starts_at_boot=True, is_exact=True):
    """qlop knows the original, whose node has failed half an hour ago."""
    known = KnownGuest(
        vmid=100,
        kind=GuestKind.VM,
        name="db",
        node=b.PVE1,
        replica=None,
        claims=((MAC, "vmbr0", ""), (ADDRESS, "vmbr0", "")),
        hardware=KnownHardware(starts_at_boot=starts_at_boot),
    )
    outage = OfflineNode(node=b.PVE1, since=ago(30), is_exact=is_exact)
    return History(last_known={100: known}, offline_nodes={b.PVE1: outage})


ORIGINAL = replace(copy(address=ADDRESS), vmid=100, node=b.PVE1)


@pytest.mark.parametrize(
    ("other", "title", "is_outage"),
    [
        (copy(), "run with the same MAC address", True),
        (copy(mac=UNIQUE, address=ADDRESS), "run with the same IP address", True),
        (copy(power=Power.STOPPED, onboot="1"), "will run twice when pve2 boots", False),
        (copy(power=Power.STOPPED, ha_state="started"), "when PVE HA starts it", False),
    ],
)
def test_only_copies_that_both_run_are_an_outage(other, title, is_outage):
    site = ClusterLook(TwinCheck())
    observed = cluster(ORIGINAL, other, tasks=(restore(),))
    site.faults(observed)
    assert bool(site.report.broken) == is_outage

    site.faults(observed, after=5 * MINUTE)
    (problem,) = in_daemon.problems(replace(STATUS, protections=site.report))

    assert (problem.code, problem.subject, problem.fails_probe) == ("twin", "db", is_outage)
    assert title in problem.title
    assert "100 on pve1 and 200 on pve2" in problem.message


@pytest.mark.parametrize(
    "other",
    [
        pytest.param(copy(nic={"link_down": "1"}), id="disconnected"),
        pytest.param(copy(nic={"bridge": "vmbr1"}), id="other-bridge"),
        pytest.param(copy(nic={"tag": "7"}), id="other-vlan"),
        pytest.param(copy(mac=UNIQUE), id="namesake-of-a-living-guest"),
        pytest.param(copy(power=Power.STOPPED), id="stays-off"),
        pytest.param(copy(power=Power.STOPPED, onboot="1", ha_state="stopped"), id="off-in-ha"),
        pytest.param(copy(lock="backup"), id="may-run-only-for-its-backup"),
        pytest.param(copy(lock="create", onboot="1"), id="restore-still-runs"),
    ],
)
def test_harmless_copy_is_no_twin(other):
    assert ClusterLook(TwinCheck()).faults(cluster(ORIGINAL, other, tasks=(restore(),))) == []


@pytest.mark.parametrize(
    ("other", "stop"),
    [
        (copy(), "qm set 200 --onboot 0 && qm shutdown 200"),
        (copy(kind=GuestKind.CONTAINER), "pct set 200 --onboot 0 && pct shutdown 200"),
        (
            copy(ha_state="started"),
            "qm set 200 --onboot 0 && ha-manager set vm:200 --state stopped",
        ),
        (copy(power=Power.STOPPED, onboot="1"), "qm set 200 --onboot 0"),
    ],
)
def test_remedy_keeps_either_guest_off_for_good(other, stop):
    (fault,) = ClusterLook(TwinCheck()).faults(cluster(ORIGINAL, other))

    assert commands(fault.remedy) == [
        stop,
        "qlop release db",
        "qm set 100 --onboot 0 && qm shutdown 100",
    ]


@pytest.mark.parametrize(
    ("other", "tasks", "history", "states"),
    [
        (copy(), (), journal(), ["mac"]),
        (copy(), (), journal(starts_at_boot=False), ["works"]),
        (copy(mac=UNIQUE, address=ADDRESS), (), journal(), ["address"]),
        (copy(mac=UNIQUE), (), journal(), ["works"]),
        (copy(mac=UNIQUE), (restore(),), journal(), ["name"]),
        (copy(mac=UNIQUE, name="mail"), (restore(),), journal(), ["works"]),
        (
            copy(mac=UNIQUE, kind=GuestKind.CONTAINER),
            (restore(verb="vzrestore"),),
            journal(),
            ["works"],
        ),
        (copy(mac=UNIQUE), (restore(60),), journal(), ["works"]),
        (copy(mac=UNIQUE), (restore(60),), journal(is_exact=False), ["name"]),
        (copy(), (restore(),), History(), ["unknown", "unread"]),
        (copy(), (), History(), ["unread"]),
    ],
)
def test_original_on_an_offline_node_is_judged_by_the_journal(other, tasks, history, states):
    observed = cluster(ORIGINAL, other, offline=b.PVE1, tasks=tasks)

    assert ClusterLook(TwinCheck(), history=history).states(observed) == states


@pytest.mark.parametrize(("mac", "flag"), [(MAC, ""), (UNIQUE, " --from-backup 100")])
def test_warning_against_the_boot_is_sent_at_once(mac, flag):
    site = ClusterLook(TwinCheck(), history=journal(), status=UNMANAGED)

    (fault,) = site.faults(cluster(ORIGINAL, copy(mac=mac), offline=b.PVE1, tasks=(restore(),)))

    assert site.report.broken
    assert fault.remedy.startswith("Do not boot pve1")
    assert commands(fault.remedy)[0] == f"qlop restore --node pve1{flag}"


def test_suspicion_outlasts_the_task_and_the_boot_until_the_copy_is_renamed():
    site = ClusterLook(TwinCheck(), history=journal())
    site.faults(cluster(ORIGINAL, copy(mac=UNIQUE), offline=b.PVE1, tasks=(restore(),)))

    (fault,) = site.faults(cluster(ORIGINAL, copy(mac=UNIQUE)))

    assert (fault.cause, fault.is_outage) == ("name", False)
    assert site.states(cluster(ORIGINAL, copy(mac=UNIQUE, name="test"))) == ["works"]


@pytest.mark.parametrize(
    ("later", "is_open", "is_resolved"),
    [
        pytest.param(cluster(ORIGINAL), False, True, id="deleted"),
        pytest.param(cluster(ORIGINAL, copy(mac=UNIQUE)), False, True, id="new-mac"),
        pytest.param(cluster(ORIGINAL, copy(lock="backup")), True, False, id="in-backup"),
        pytest.param(cluster(ORIGINAL, copy(power=Power.UNKNOWN)), True, False, id="unseen"),
        pytest.param(cluster(ORIGINAL, copy(), offline=b.PVE1), False, False, id="cut-off"),
    ],
)
def test_outage_is_resolved_only_when_the_repair_is_seen(later, is_open, is_resolved):
    site = ClusterLook(TwinCheck(), history=journal(starts_at_boot=False))
    site.faults(cluster(ORIGINAL, copy()))

    site.faults(later, after=MINUTE)

    assert (bool(site.report.broken), bool(site.report.mended)) == (is_open, is_resolved)


@pytest.mark.parametrize(
    ("name", "tasks", "older_tasks", "expects_copy", "is_doubtful"),
    [
        ("db", (), Known(()), False, False),
        ("db", (), Known(()), True, True),
        ("db", (), Unknown("timeout"), False, True),
        ("db", (), Known((restore(),)), False, True),
        ("db", (), Known((restore(3 * 24 * 60),)), False, False),
        ("mail", (restore(),), Known(()), False, False),
        ("mail", (restore(),), Known(()), True, True),
        ("mail", (restore(exit_status=""),), Known(()), False, True),
        ("mail", (restore(exit_status="", verb="vzrestore"),), Known(()), False, False),
    ],
)
def test_sign_of_a_copy_needs_the_word_of_a_person(
    name, tasks, older_tasks, expects_copy, is_doubtful
):
    other = copy(mac=UNIQUE, name=name)
    observed = cluster(
        ORIGINAL, other, offline=b.PVE1, tasks=tasks, guest_tasks={200: older_tasks}
    )
    twins = Twins(b.plan_input(b.desired(), observed, journal()))

    doubt = twins.doubt(
        observed.guests[100], ago(30), (), lambda _: None, expects_copy=expects_copy
    )

    assert commands(doubt) == (["--not-replaced 100"] if is_doubtful else [])
    assert ("200" in doubt) == is_doubtful


def test_only_a_managed_guest_must_hand_its_name_to_the_twin():
    assert commands(choice_text(copy())) == []
    assert commands(choice_text(copy(), "db")) == [
        "qlop release db",
        "qlop claim db 200",
        "vmid: 200",
    ]


@pytest.mark.parametrize(
    ("ours", "theirs", "nic", "are_copies"),
    [
        pytest.param([ADDRESS], [ADDRESS, "2001:db8::2"], {}, True, id="same-address"),
        pytest.param([ADDRESS], [ADDRESS], {"tag": "99"}, False, id="other-vlan"),
        pytest.param([ADDRESS], [ADDRESS], {"link_down": "1"}, False, id="link-down"),
        pytest.param(["192.0.2.1", ADDRESS], ["192.0.2.2", ADDRESS], {}, False, id="floating"),
    ],
)
def test_guests_that_report_one_address_are_copies(ours, theirs, nic, are_copies):
    reports = {
        vmid: AddressReport(
            addresses=tuple(CardAddress(address=one, mac=mac) for one in addresses), at=b.NOW
        )
        for vmid, mac, addresses in ((100, MAC, ours), (200, UNIQUE, theirs))
    }
    guests = replace(copy(), vmid=100), copy(mac=UNIQUE, name="staging", nic=nic)
    observed = replace(b.observed(*guests), usage=Usage(addresses=reports))

    found = Twins(b.plan_input(b.desired(), observed)).in_one_network()

    assert [one.shared for one in found] == ([ADDRESS] if are_copies else [])
