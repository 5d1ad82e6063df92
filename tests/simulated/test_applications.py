"""The guests of the site ``inherited-apps`` answer only on their ports, in their protocols."""

import asyncio
import errno
from datetime import timedelta

import pytest

from pvesim import cluster_spec
from pvesim.cluster_spec import SpecError
from pvesim.lab import Lab
from pvesim.messages import ScriptError
from qlop.model.guest.health import Answer, HttpCheck, NetworkCheck, ProtocolCheck, Reply, TcpCheck
from qlop.model.guest.protocols import Protocol
from tests.simulated.prober import OWN_ADDRESS, SimProber
from tests.simulated.test_prober import LabClock

DC, DB, APP, LIS, WIKI = (f"10.10.20.{vmid}" for vmid in (101, 103, 104, 106, 121))
MAIL = "10.10.30.110"
POSTGRES = ProtocolCheck(protocol=Protocol.POSTGRES, port=5432)
IMAPS = ProtocolCheck(protocol=Protocol.TLS, port=993, verify=False)


@pytest.fixture
def lab() -> Lab:
    return Lab(cluster_spec.site("inherited-apps"))


async def ask(lab: Lab, address: str, check: NetworkCheck) -> Answer | None:
    """Return the answer, or None if the packets are dropped."""
    try:
        async with asyncio.timeout(3600):
            return await SimProber(lab.cluster, LabClock(lab)).probe(address, check)
    except TimeoutError:
        return None


async def test_guest_listens_only_on_its_own_ports(lab: Lab) -> None:
    assert (await ask(lab, DB, POSTGRES)).reply is Reply.GOOD
    assert (await ask(lab, DB, TcpCheck(port=22))).reply is Reply.GOOD
    assert (await ask(lab, DB, TcpCheck(port=80))).errno == errno.ECONNREFUSED
    assert (await ask(lab, DC, TcpCheck(port=22))).errno == errno.ECONNREFUSED


async def test_probe_in_another_protocol_fails(lab: Lab) -> None:
    waiting = await ask(lab, DB, ProtocolCheck(protocol=Protocol.SMTP, port=5432))

    assert (await ask(lab, DB, HttpCheck(port=5432))).reply is Reply.WRONG
    assert (waiting.reply, waiting.has_connected) == (Reply.SILENT, True)


async def test_hung_service_or_container_accepts_but_a_hung_vm_drops(lab: Lab) -> None:
    for command in ("guest 103 hang-app", "guest 121 hang", "guest 104 hang"):
        lab.by_hand(command)

    assert (await ask(lab, DB, POSTGRES)).has_connected
    assert (await ask(lab, WIKI, HttpCheck(port=80))).has_connected
    assert await ask(lab, APP, TcpCheck(port=8080)) is None


async def test_rebooting_vm_is_unreachable_and_then_its_slow_service_refuses(lab: Lab) -> None:
    lab.by_hand("guest 103 slow-start 120")
    lab.by_hand("guest 103 reboot 80")
    errors = []
    for seconds in (70, 120, 20):
        lab.later(seconds)
        errors.append((await ask(lab, DB, POSTGRES)).errno)

    assert errors == [errno.EHOSTUNREACH, errno.ECONNREFUSED, None]


async def test_dropped_vlan_silences_only_its_guests(lab: Lab) -> None:
    lab.by_hand("vlan 30 drop")
    assert await ask(lab, MAIL, IMAPS) is None
    assert (await ask(lab, DB, POSTGRES)).reply is Reply.GOOD
    lab.by_hand("vlan 30 pass")
    assert (await ask(lab, MAIL, IMAPS)).reply is Reply.GOOD


async def test_certificate_is_self_signed_and_has_its_validity(lab: Lab) -> None:
    now = LabClock(lab).now()
    lab.by_hand("guest 110 certificate 10 90")

    shown = (await ask(lab, MAIL, IMAPS)).certificate
    verified = await ask(lab, MAIL, ProtocolCheck(protocol=Protocol.TLS, port=993))

    assert (shown.begins_at, shown.ends_at) == (now - timedelta(80), now + timedelta(10))
    assert verified.reply is Reply.WRONG


async def test_page_has_its_text(lab: Lab) -> None:
    check = HttpCheck(port=8080, contains="<title>erp")
    before = await ask(lab, APP, check)
    lab.by_hand("guest 104 page Maintenance")

    assert (before.reply, (await ask(lab, APP, check)).reply) == (Reply.GOOD, Reply.WRONG)


async def test_connections_are_counted_and_mariadb_blocks_after_100(lab: Lab) -> None:
    truth = lab.cluster.world.truth
    for _ in range(99):
        await ask(lab, LIS, TcpCheck(port=3306))
    assert not truth.blocked
    for address in (LIS, "192.0.2.11", "172.17.0.1"):
        await ask(lab, address, TcpCheck(port=3306))

    assert truth.blocked == {(106, OWN_ADDRESS)}
    assert truth.connections == {(106, 3306): 100}
    assert truth.other_connections == {("192.0.2.11", 3306): 1, ("172.17.0.1", 3306): 1}


@pytest.mark.parametrize(
    "path", ["pve2/qemu/104/agent/network-get-interfaces", "pve3/lxc/121/interfaces"]
)
def test_guest_reports_other_addresses(lab: Lab, path: str) -> None:
    vmid = path.split("/")[2]
    lab.by_hand(f"guest {vmid} reports docker0 172.17.0.1/16")
    lab.by_hand(f"guest {vmid} reports eth0 192.0.2.11/24")

    answer = lab.get(f"/nodes/{path}")

    rows = {row["name"]: row for row in (answer["result"] if "agent" in path else answer)}
    found = {name: {one["ip-address"] for one in rows[name]["ip-addresses"]} for name in rows}
    assert found["docker0"] == {"172.17.0.1"}
    assert found["eth0"] >= {"192.0.2.11", f"10.10.20.{vmid}"}
    assert rows["docker0"]["hardware-address"] != rows["eth0"]["hardware-address"]


@pytest.mark.parametrize(
    "command",
    [
        "guest 104 unit web 80/gopher",
        "guest 104 reboot -1",
        "guest 117 reboot 60",
        "guest 104 certificate nan",
        "guest 104 reports eth0 here",
        "vlan 30 dance",
    ],
)
def test_invalid_command_is_refused(lab: Lab, command: str) -> None:
    with pytest.raises(ScriptError):
        lab.by_hand(command)


def test_unknown_protocol_in_a_description_is_refused() -> None:
    config = {"scsi0": "local-lvm:1"}
    guest = {"vmid": 101, "node": "pve1", "config": config, "services": {"web": ["80/gopher"]}}

    with pytest.raises(SpecError, match="gopher"):
        Lab(cluster_spec.from_mapping({"base": "hospital", "guests": [guest]}))
