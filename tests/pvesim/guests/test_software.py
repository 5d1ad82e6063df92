"""Guests run services that hang, fail and are restarted, and their disks carry these along."""

from dataclasses import replace

import pytest

from pvesim import cluster_spec
from pvesim.cluster_spec import GuestSpec
from pvesim.guests.applications import guest_at, serves
from pvesim.lab import Lab
from pvesim.messages import ScriptError
from pvesim.schema.params import ARRAY_SEPARATOR

GUEST = "/nodes/pve1/qemu/101"
COUNTERS = ("netin", "netout", "diskread", "diskwrite")


@pytest.fixture
def lab() -> Lab:
    one = Lab()
    one.clone(101, name="simrs")
    one.by_hand("guest 101 unit simrs 8080")
    one.by_hand("guest 101 start")
    one.later(60)
    return one


def _run(lab: Lab, command: str, guest: str = GUEST) -> tuple[str, int]:
    """Run a command through the guest agent; return its output with errors, and exit status."""
    words = ARRAY_SEPARATOR.join(command.split())
    pid = lab.must("POST", f"{guest}/agent/exec", command=words)["pid"]
    for _ in range(100):
        said = lab.get(f"{guest}/agent/exec-status", pid=pid)
        if said["exited"]:
            return said.get("out-data", "") + said.get("err-data", ""), said["exitcode"]
        lab.later(1)
    raise AssertionError(command)


def _serves(lab: Lab, vmid: int = 101, port: int = 8080) -> bool:
    served = serves(lab.cluster.world, lab.cluster.world.guests[vmid], port)
    return served is not None and served.status == 200


def _counted(lab: Lab) -> tuple[list[int], list[int]]:
    """Return the counters of the guest's status and of the resource list."""
    current, listed = lab.get(f"{GUEST}/status/current"), lab.listed(101)
    return [current[name] for name in COUNTERS], [listed[name] for name in COUNTERS]


@pytest.mark.parametrize("named", ["http 8080", "simrs", "simrs.service"])
def test_restarting_the_unit_repairs_a_hung_application(lab: Lab, named: str) -> None:
    lab.by_hand(f"guest 101 hang-app {named}")
    hung = _serves(lab), _run(lab, "systemctl is-active simrs"), _serves(lab, port=80)

    assert _run(lab, "systemctl restart simrs") == ("", 0)

    assert hung == (False, ("active\n", 0), True)
    assert _serves(lab)


def test_restarting_the_unit_starts_a_failed_application(lab: Lab) -> None:
    lab.by_hand("guest 101 crash-app simrs")
    failed = _serves(lab), _run(lab, "systemctl is-active simrs")

    assert _run(lab, "systemctl restart simrs") == ("", 0)

    assert failed == (False, ("failed\n", 3))
    assert _serves(lab)


def test_application_that_fails_at_every_start_stays_down(lab: Lab) -> None:
    lab.by_hand("guest 101 app down")

    text, status = _run(lab, "systemctl restart simrs")

    assert text.startswith("Job for simrs.service failed because the control process exited")
    assert (status, _serves(lab)) == (1, False)


def test_hung_kernel_is_silent_and_only_a_reset_helps(lab: Lab) -> None:
    lab.by_hand("guest 101 hang")

    ping = lab.call("POST", f"{GUEST}/agent/ping")
    shutdown = lab.do("POST", f"{GUEST}/status/shutdown", timeout=10)
    still = lab.get(f"{GUEST}/status/current")["status"], _serves(lab)
    assert lab.do("POST", f"{GUEST}/status/reset") == "OK"
    lab.later(60)

    assert ping.reason == "QEMU guest agent is not running"
    assert shutdown == "VM quit/powerdown failed - got timeout"
    assert still == ("running", False)
    assert _serves(lab)


def test_counters_grow_while_a_guest_lives_and_stand_still_while_it_hangs(lab: Lab) -> None:
    before = _counted(lab)
    lab.later(60)
    living = _counted(lab)
    lab.by_hand("guest 101 hang")
    lab.later(11)
    hung = _counted(lab)
    lab.later(600)
    still = _counted(lab)
    lab.by_hand("guest 101 recover")
    lab.later(60)

    for old, new in zip(before, living, strict=True):
        assert all(more > less for less, more in zip(old, new, strict=True))
    assert hung == still
    assert still[0] < _counted(lab)[0] < [count * 2 for count in still[0]]


def test_hung_application_leaves_the_counters_running(lab: Lab) -> None:
    lab.by_hand("guest 101 hang-app")
    before, _ = _counted(lab)
    lab.later(60)

    assert all(new > old for old, new in zip(before, _counted(lab)[0], strict=True))


def test_machine_without_system_moves_no_data() -> None:
    lab = Lab()
    lab.do("POST", "/nodes/pve1/qemu", vmid=101, scsi0="nas:1")
    lab.do("POST", f"{GUEST}/status/start")
    lab.later(60)

    assert _counted(lab) == ([0] * 4, [0] * 4)


@pytest.mark.parametrize(
    ("command", "text", "status"),
    [
        ("systemctl is-active nope", "inactive\n", 3),
        ("systemctl is-active simrs cron", "active\nactive\n", 0),
        ("systemctl is-failed simrs", "active\n", 1),
        ("systemctl is-enabled simrs", "enabled\n", 0),
        ("systemctl is-system-running", "running\n", 0),
        ("systemctl restart nope", "Failed to restart nope.service: Unit nope.service not found.\n", 5),
        ("systemctl status nope", "Unit nope.service could not be found.\n", 4),
        ("systemctl show -p ActiveState --value simrs", "active\n", 0),
        ("curl -fsS http://localhost:8080/", "", 0),
    ],
)  # fmt: skip
def test_systemctl_answers_as_the_real_one(lab: Lab, command: str, text: str, status: int) -> None:
    assert _run(lab, command) == (text, status)


def test_script_finds_the_services_as_it_has_left_them(lab: Lab) -> None:
    lab.by_hand("guest 101 hang-app simrs")
    script = "systemctl restart simrs; curl -s -o /dev/null -w %{http_code} http://localhost:8080"
    words = ARRAY_SEPARATOR.join(["sh", "-c", script])

    pid = lab.must("POST", f"{GUEST}/agent/exec", command=words)["pid"]
    during = _serves(lab)
    lab.later(2)

    assert during is False
    assert lab.get(f"{GUEST}/agent/exec-status", pid=pid)["out-data"] == "200"


def test_restored_copy_runs_the_same_software(lab: Lab) -> None:
    lab.by_hand("guest 101 hang-app simrs")
    lab.by_hand("backup 101 nas")
    lab.by_hand("restore 101 as 102")
    lab.later(60)
    lab.by_hand("guest 102 start")
    lab.later(60)

    assert _run(lab, "systemctl is-active simrs", "/nodes/pve1/qemu/102") == ("active\n", 0)
    assert (_serves(lab, 101), _serves(lab, 102)) == (False, True)


def test_copy_without_link_is_not_reached_at_the_address_of_its_original(lab: Lab) -> None:
    lab.must("PUT", f"{GUEST}/config", ipconfig0="ip=10.0.0.5/24")
    lab.by_hand("guest 101 clone 100")
    lab.by_hand("guest 100 set net0=virtio=BC:24:11:00:00:01,bridge=vmbr0,link_down=1")
    lab.by_hand("guest 100 start")
    lab.by_hand("guest 101 stop")
    alone = guest_at(lab.cluster.world, "10.0.0.5")
    lab.by_hand("guest 101 start")

    assert alone is None
    assert guest_at(lab.cluster.world, "10.0.0.5") is lab.cluster.world.guests[101]


@pytest.mark.parametrize(("link_down", "addresses"), [(0, 2), (1, 0)])
def test_network_card_without_link_gets_no_address_by_dhcp(
    lab: Lab, link_down: int, addresses: int
) -> None:
    net = f"virtio=BC:24:11:00:00:01,bridge=vmbr0,link_down={link_down}"
    lab.must("PUT", f"{GUEST}/config", net0=net, delete="ipconfig0")

    cards = lab.get(f"{GUEST}/agent/network-get-interfaces")["result"]

    assert [len(card["ip-addresses"]) for card in cards if card["name"] == "eth0"] == [addresses]


def test_rollback_brings_the_software_of_the_snapshot_back(lab: Lab) -> None:
    assert lab.do("POST", f"{GUEST}/snapshot", snapname="good") == "OK"
    lab.by_hand("guest 101 app wrong")
    wrong = _serves(lab)

    assert lab.do("POST", f"{GUEST}/snapshot/good/rollback", start=1) == "OK"
    lab.later(60)

    assert (wrong, _serves(lab)) == (False, True)


def test_unknown_service_is_refused_with_the_known_ones(lab: Lab) -> None:
    with pytest.raises(ScriptError, match=r"no service 'nginx'\. Services: app\.service, simrs"):
        lab.by_hand("guest 101 hang-app nginx")


def test_guest_that_is_off_cannot_hang(lab: Lab) -> None:
    lab.by_hand("guest 101 stop")

    with pytest.raises(ScriptError, match="guest 101 is not running"):
        lab.by_hand("guest 101 hang")


def test_copy_on_an_isolated_bridge_is_not_reached() -> None:
    hospital = cluster_spec.hospital()
    nodes = tuple(
        replace(node, bridges=("vmbr0", "drill"), isolated=("drill",)) for node in hospital.nodes
    )
    lab = Lab(replace(hospital, nodes=nodes))
    lab.clone(101)
    lab.must("PUT", f"{GUEST}/config", net0="virtio,bridge=drill", ipconfig0="ip=10.0.0.5/24")
    lab.by_hand("guest 101 start")
    drilled = guest_at(lab.cluster.world, "10.0.0.5")
    lab.by_hand("guest 101 set net0=virtio=BC:24:11:00:00:01,bridge=vmbr0")

    assert drilled is None
    assert guest_at(lab.cluster.world, "10.0.0.5") is not None


def test_services_of_a_guest_can_be_given_in_the_description_of_a_cluster() -> None:
    spec = GuestSpec(
        vmid=101,
        node="pve1",
        running=True,
        config={"scsi0": "nas:4", "agent": "1"},
        services={"simrs": (8080,)},
    )
    hospital = cluster_spec.hospital()
    lab = Lab(replace(hospital, guests=(*hospital.guests, spec)))

    assert (_serves(lab), _serves(lab, port=80)) == (True, False)
    assert _run(lab, "systemctl is-active simrs") == ("active\n", 0)
