"""Follow the guide with a real daemon, a real gateway, and two devices with real WireGuard."""

import json
import re
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import pytest
import segno

from pvesim.real.machine import Machine
from qlop.model.features.gateways import LIST_PATH
from qlop.model.secrets.masking import Masker
from tests.e2e.served import Daemon, run_daemon
from tests.features.gateways.examples import VPN, audit_trail, wait_until
from tests.guides.guide import Guide
from tests.guides.shell import Shell
from tests.real_guests.real_site import RealSite, real_site

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(400)]

SERVER, GATEWAY = "10.10.20.10", "10.10.40.5"
REPORT = "/var/lib/qlop-guest/vpn.json"


@dataclass(frozen=True, slots=True, kw_only=True)
class Devices:
    phone: Machine
    laptop: Machine
    manifest: Path
    lines_of_laptop: str
    private_keys: list[str]


@pytest.mark.guide("firewall.md#vpn")
def test_peers_have_access_only_while_the_manifest_says_so(guide: Guide, tmp_path: Path) -> None:
    with real_site(tmp_path, speed=20) as real, audit_trail(tmp_path / "log") as trail:
        real.site.environment["QLOP_LOG_AUDIT_SOCKET"] = str(tmp_path / "log")
        shell = Shell(directory=tmp_path, environment=real.site.environment)
        devices = set_up(real, guide, shell)
        phone, laptop = devices.phone, devices.laptop
        with run_daemon(real.site, QLOP_INTERVAL="2s") as daemon:
            wait_until(lambda: daemon.metric('qlop_vpn_peers{guest="vpn"}') == 2, why=daemon.log)
            gateway = real.guest("vpn")
            backup = gateway.sh(f"cat {LIST_PATH}")
            devices.private_keys.append(gateway.sh("wg show qlop-vpn private-key").strip())
            for device in (phone, laptop):
                device.sh("wg-quick up /root/site.conf")
                wait_until(partial(reaches, device, SERVER))
            # The owner of a device can change its routes.
            laptop.sh("wg set site peer $(wg show site peers) allowed-ips 10.0.0.0/8")
            for other in ("10.10.20.11", "10.10.90.1"):
                laptop.sh(f"ip route add {other} dev site")
                assert not reaches(laptop, other)
            wait_until(lambda: states(daemon) == ["connected"] * 2, why=daemon.log)
            assert re.search(r"sari-phone +10.10.90.2 +connected .* 203.0.113.9", guide.run(shell))

            sessions = gateway.sh("wg show qlop-vpn latest-handshakes").splitlines()
            devices.manifest.write_text(
                devices.manifest.read_text().replace(devices.lines_of_laptop, "")
            )
            wait_until(lambda: len(admitted(gateway)) == 1, why=daemon.log)
            assert gateway.sh("wg show qlop-vpn latest-handshakes").strip() in sessions
            assert not reaches(laptop, SERVER)
            wait_until(lambda: reaches(phone, SERVER))
            wait_until(daemon.is_converged)
            shown, remaining = daemon.log(), admitted(gateway)

        restore(gateway, backup)
        assert admitted(gateway) == []
        with run_daemon(real.site, QLOP_INTERVAL="2s") as daemon:
            wait_until(lambda: admitted(gateway), why=daemon.log)
            assert admitted(gateway) == remaining
            wait_until(lambda: "vpn-access-ended" in str(trail))

        gateway.sh(f'sed -i "s/ -$/ $(date +%s)/" {LIST_PATH}')  # The end comes, without qlop.
        wait_until(lambda: not admitted(gateway))
        shown += f"{trail} {real.site.records()}"

    events = [
        (one["event"], one.get("client")) for one in trail if one.get("peer") == "budi-laptop"
    ]
    assert events == [
        ("vpn-access-started", None),
        ("vpn-connected", "203.0.113.7"),
        ("vpn-access-ended", None),
    ]
    assert not Masker(devices.private_keys).is_in(shown.encode())


def set_up(real: RealSite, guide: Guide, shell: Shell) -> Devices:
    """Write the manifest, and configure two devices."""
    site, add = real.site, real.network.add_machine
    add("server", f"{SERVER}/24").sh("ip address add 10.10.20.11/24 dev eth0")
    phone, laptop = add("phone", "203.0.113.9/24"), add("laptop", "203.0.113.7/24")
    site.declare()
    shell.path("desired-state").symlink_to(site.desired)
    shell.run(
        "mkdir desired-state/secrets; age-keygen -o key; age-keygen -y key > desired-state/secrets/recipients.txt"
    )
    site.environment["QLOP_SECRETS_KEY_FILE"] = str(shell.path("key"))
    manifest = site.desired / "vpn.yaml"
    text = VPN.partition("  key:")[0].replace("vpn.hospital.example", GATEWAY)
    text += indented(guide.run(shell, "new-key"))
    manifest.write_text(f"{text}  peers: []\n")
    text += "  peers:\n" + indented(guide.run(shell, "new-peer sari"))
    manifest.write_text(text)
    own, public = laptop.sh("wg genkey | tee /root/key; wg pubkey < /root/key").split()
    lines = indented(shell.run(re.sub(r"\S+=", public, guide.take("new-peer budi"))))
    manifest.write_text(text + lines)
    config = site.qlop("vpn", "config", "sari-phone").stdout
    assert dark_modules(guide.run(shell, "--qr")) == [
        [*row] for row in segno.make_qr(config).matrix
    ]
    phone.write("/root/site.conf", config)
    laptop.write("/root/site.conf", re.sub(r"THE-\S+", own, guide.run(shell, "config budi")))
    keys = re.findall(r"PrivateKey = (\S+)", config)
    return Devices(
        phone=phone, laptop=laptop, manifest=manifest, lines_of_laptop=lines, private_keys=keys
    )


def indented(output: str) -> str:
    return "".join(f"{line}\n" for line in output.splitlines() if line.startswith("  "))


def dark_modules(output: str) -> list[list[int]]:
    """Return what a camera sees in a QR code of white letters, without its border."""
    lines = re.findall(r"█[█▀▄ ]+█", output)
    rows = [
        [int(letter not in light) for letter in line[4:-4]]
        for line in lines
        for light in ("█▀", "█▄")
    ]
    return rows[4 : 4 + len(rows[0])]


def reaches(device: Machine, address: str) -> bool:
    assert "dev site" in device.sh(f"ip route get {address}")
    return not device.run(["timeout", "0.5", "bash", "-c", f": < /dev/tcp/{address}/22"]).status


def admitted(gateway: Machine) -> list[str]:
    return gateway.sh("wg show qlop-vpn peers").split()


def states(daemon: Daemon) -> list[str]:
    return [peer["state"] for peer in json.loads(daemon.get("/vpn")[1])[0]["peers"]]


def restore(gateway: Machine, old_list: str) -> None:
    """Start the gateway with the files of yesterday."""
    report = json.loads(gateway.sh(f"systemctl stop qlop-vpn; cat {REPORT}"))
    wait_until(lambda: not gateway.sh("wg show interfaces"))
    gateway.write(REPORT, json.dumps(report | {"at": report["at"] - 86400}))
    gateway.write(LIST_PATH, old_list)
    gateway.sh("systemctl start qlop-vpn; python3 /etc/qlop-guest/vpn.py await-start")
