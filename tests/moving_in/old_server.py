"""A physical server with a small application and its database."""

import subprocess
import urllib.error
import urllib.request
from collections.abc import Mapping
from ipaddress import IPv4Interface
from pathlib import Path

from pvesim.real.machine import Machine
from pvesim.real.network import Card, Network
from qlop.adapters.settings.connections import GuestSshSettings
from tests.e2e.served import wait_until

OLD, NEW, SPARE = "10.10.20.5", "10.10.20.6", "10.10.20.7"
SAME_ON_BOTH = ("/usr/[!b]*", "/etc/ssl", "/etc/alternatives", "/var/lib/pvesim*")
"""To compare these files would take most of the time."""

_APPLICATION = """\
import os, socket
server = socket.create_server(("", 80))
while True:
    with server.accept()[0] as user:
        name, asked = socket.gethostname(), user.recv(4096)
        if b"/admit" in asked:
            os.system(f"echo {name} >> /srv/simrs/admissions")
        is_broken = os.path.exists(f"/srv/simrs/broken-{name}-{user.getsockname()[0]}")
        user.sendall(f"HTTP/1.0 {500 if is_broken else 200} X\\r\\n\\r\\n{name}".encode())
"""


class Server:
    """A machine that is not in PVE, and that can lose its power."""

    def __init__(self, network: Network, name: str, address: str) -> None:
        card = Card(
            port=name, address=IPv4Interface(f"{address}/24"), mac=f"02:00:00:00:00:0{address[-1]}"
        )
        self._network, self._boot = network, (name, network.disks.create(), [card])
        self.machine = network.boot(*self._boot)

    def restart(self) -> None:
        self._network.power_off(self.machine)
        self.machine = self._network.boot(*self._boot)
        self.machine.sh("true")


def add_unit(machine: Machine, name: str, lines: str) -> None:
    machine.write(f"/etc/systemd/system/{name}.service", f"[Service]\n{lines}\n")
    machine.sh(f"systemctl enable --now {name}")


def add_application(machine: Machine) -> None:
    machine.write("/opt/simrs.py", _APPLICATION)
    add_unit(machine, "simrs", "ExecStart=/usr/bin/python3 -IS /opt/simrs.py\nRestart=on-failure")
    add_unit(machine, "cron", "ExecStart=/bin/sleep infinity")


def add_postgresql(machine: Machine) -> None:
    programs = max(Path("/usr/lib/postgresql").glob("*/bin"))
    machine.sh(
        f"install -d -o postgres /srv/pg; runuser -u postgres -- {programs}/initdb -N /srv/pg"
    )
    add_unit(
        machine,
        "postgresql",
        f"User=postgres\nType=notify\nKillMode=mixed\nExecStart={programs}/postgres -D /srv/pg",
    )


def add_mariadb(machine: Machine) -> None:
    machine.write(
        "/etc/my.cnf",
        "[server]\ndatadir=/srv/db\ninnodb-log-file-size=8M\nskip-networking\nskip-name-resolve\n",
    )
    machine.sh(
        "rm -rf /etc/mysql; id mysql || useradd -r mysql; mariadb-install-db --user=mysql --skip-test-db"
    )
    add_unit(
        machine,
        "mariadb",
        "User=mysql\nType=notify\nRuntimeDirectory=mysqld\nExecStart=/usr/sbin/mariadbd",
    )


def psql(machine: Machine, script: str, database: str = "postgres") -> str:
    return machine.sh(
        f"runuser -u postgres -- psql -XAtq -vON_ERROR_STOP=1 {database}", stdin=script.encode()
    )


def ssh_settings(folder: Path, machines: Mapping[str, Machine]) -> GuestSshSettings:
    """Return the settings with which root can log in to these machines, by address."""
    key, known = folder / "guest-key", folder / "known-hosts"
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key], check=True)
    for machine in machines.values():
        machine.authorize("root", key.with_suffix(".pub").read_text())
    known.write_text("".join(f"{at} {one.host_key}\n" for at, one in machines.items()))
    return GuestSshSettings(key_file=key, known_hosts=known)


def answer(address: str, path: str = "/") -> str:
    """Return the name of the machine that serves a user, empty if none does."""
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(
            f"http://{address}{path}", timeout=1
        ) as page:
            return str(page.read().decode())
    except urllib.error.HTTPError as error:
        error.close()
        return ""
    except OSError:
        return ""


def await_answer(address: str, name: str) -> None:
    wait_until(lambda: answer(address) == name, why=lambda: answer(address))


def is_active(machine: Machine, unit: str) -> bool:
    return machine.run(["systemctl", "is-active", unit]).status == 0


def state(machine: Machine) -> str:
    """Return the addresses, routes, settings and application files of a machine."""
    return machine.sh(
        "ip -br -4 address; ip route; ls /var/lib; find /etc /srv/simrs /opt"
        " -type d -print -o -printf '%p %s %T@ %U %m\\n' | sort"
    )
