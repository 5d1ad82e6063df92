"""Real guests follow their simulated VMs, and leave the host alone."""

import contextlib
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from pvesim.cluster_spec import GuestSpec
from pvesim.lab import Lab
from pvesim.real.guests import RealGuests
from pvesim.real.network import Network, closed_network
from tests.e2e.served import spec, wait_until

pytestmark = [pytest.mark.real, pytest.mark.slow]

CONFIG = {
    "name": "web",
    "agent": "1",
    "scsi0": "nas:1,format=qcow2",
    "net0": "virtio,bridge=vmbr0",
    "ipconfig0": "ip=10.10.20.11/24,gw=10.10.20.1",
}
UNIT = """\
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=sh -c 'echo start >>/srv/%i'
ExecStop=sh -c 'echo stop >>/srv/%i'
"""


@pytest.fixture
def network() -> Iterator[Network]:
    with closed_network() as network:
        yield network


def test_guest_follows_migration_shutdown_power_cut_and_rollback(network: Network) -> None:
    lab = Lab(spec(GuestSpec(vmid=100, node="pve1", running=True, config=CONFIG)))
    first, at = "/nodes/pve1/qemu/100", "/nodes/pve2/qemu/100"

    def events_after(*calls: str) -> list[str]:
        for call in calls:
            assert lab.do("POST", f"{at}/{call}") == "OK"
        lab.later(20)
        pid = lab.must("POST", f"{at}/agent/exec", command="true")["pid"]
        wait_until(lambda: lab.get(f"{at}/agent/exec-status", pid=pid)["exited"])
        return str(lab.get(f"{at}/agent/file-read", file="/srv/events")["content"]).split()

    with contextlib.closing(
        RealGuests(lab.cluster.world, network, lambda one: one.vmid == 100)
    ) as guests:
        lab.must(
            "POST",
            f"{first}/agent/file-write",
            file="/etc/systemd/system/a@.service",
            content=UNIT,
        )
        web = guests.machine("web")
        assert web is not None
        web.sh("systemctl enable --now a@events")
        assert lab.do("POST", f"{first}/migrate", target="pve2", online=1) == "OK"
        assert lab.do("POST", f"{at}/snapshot", snapname="early") == "OK"

        assert events_after() == ["start"]
        assert events_after("status/shutdown", "status/start") == ["start", "stop", "start"]
        assert events_after("status/stop", "status/start") == ["start", "stop", "start", "start"]
        assert events_after("snapshot/early/rollback", "status/start") == ["start", "start"]


def test_debian_unit_is_started_reloaded_and_restarted(network: Network) -> None:
    machine = network.add_machine("balancer", "10.10.20.5/24")
    show = "systemctl show --value -p MainPID haproxy"

    assert machine.run(["dpkg", "-s", "haproxy"]).status == 1
    assert machine.run(["apt-get", "install", "no-such-package"]).status == 100
    machine.sh("apt-get install haproxy; dpkg -s haproxy; systemctl reload haproxy")
    first = machine.sh(show)
    machine.sh("systemctl kill -s KILL haproxy")
    wait_until(lambda: machine.sh(show) not in {first, "0\n"})
    machine.sh("systemctl start haproxy; echo nonsense >/etc/haproxy/haproxy.cfg")
    assert machine.run(["systemctl", "reload", "haproxy"]).status == 1
    assert machine.sh("systemctl is-active haproxy") == "active\n"
    assert machine.run(["systemctl", "restart", "haproxy"]).status == 1
    assert "nonsense" in machine.sh("journalctl -u haproxy")


def test_machine_has_no_access_to_the_host(network: Network, tmp_path: Path) -> None:
    machine = network.add_machine("ward", "10.10.60.5/24")
    files = ["/etc/written-by-a-guest", "/usr/bin/written-by-a-guest"]

    machine.sh(f"touch {' '.join(files)}; sysctl -w net.ipv4.ip_forward=1")

    assert not any(Path(file).exists() for file in files)
    for script in (f"ls {tmp_path}", "test -w /proc/sys/vm/swappiness", "mknod /tmp/disk b 8 0"):
        assert machine.run(["sh", "-c", script]).status != 0, script
    routes = Path("/proc/thread-self/net/route").read_text().splitlines()[1:]
    assert [route.split()[0] for route in routes] == ["br0"]


def test_machines_end_when_the_simulator_is_killed() -> None:
    script = (
        "from pvesim.real.network import closed_network\n"
        "with closed_network() as network:\n"
        "    input(f\"{network.add_machine('a', '10.0.0.2/24').pid} {network.disks.pid}\\n\")"
    )
    with subprocess.Popen(
        [sys.executable, "-c", script], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    ) as process:
        assert process.stdout is not None
        roots = [Path(f"/proc/{pid}/root") for pid in process.stdout.readline().split()]
        assert [root.exists() for root in roots] == [True, True]
        process.kill()

    wait_until(lambda: not any(root.exists() for root in roots))
