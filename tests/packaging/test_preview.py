"""The first upgrade step in the changelog shows the plan, and needs no installation."""

import shutil
from collections.abc import Callable
from pathlib import Path

import pytest

from deb.interpreter import assemble
from pvesim.cluster_spec import DEFAULT_TOKEN
from qlop.adapters.system import known_addresses
from tests.e2e import served
from tests.guides.blocks import ROOT
from tests.packaging.machine import Machine
from tests.upgrades import WRITTEN_BY
from tests.upgrades.preview import preview_scripts, stored_files

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # builds the package
    pytest.mark.timeout(900),
]
STATE = WRITTEN_BY / "0e424060" / "silenced" / "state"
IN_JAKARTA = "policy: {timezone: Asia/Jakarta, "
OFFLINE = (
    "PATH=$PATH:/srv/python/bin\nexport PIP_NO_INDEX=1 PIP_FIND_LINKS=/root/wheels PIP_COMPILE=0\n"
)


def test_package_and_wheel_plan_before_their_installation(
    machine: Machine, node: Callable[[list[str]], str], package: Path
) -> None:
    write_site(machine, node(["cat /etc/pve/pve-root-ca.pem"]))
    shutil.copy(next(package.parent.glob("*.whl")), machine.path("/root/dist"))
    for folder in (ROOT / "requirements", ROOT / ".venv" / "wheels"):
        shutil.copytree(folder, machine.path(f"/root/{folder.name}"))
    assemble(ROOT / ".venv/python-packages", machine.path("/srv/python"), Path("/srv/python"))
    machine.run("test ! -e /usr/lib/qlop")
    guests = node(["cat /etc/pve/*.conf"])

    for script in preview_scripts():
        plan = machine.run(OFFLINE + script, code=2)

        assert "create VM new (10000)" in plan
        files = stored_files(machine.path("/var/lib/qlop"))
        del files[known_addresses.FILE_NAME]  # It is new, and the old version does not read it.
        assert files == stored_files(STATE)
        assert node(["cat /etc/pve/*.conf"]) == guests


def write_site(machine: Machine, ca: str) -> None:
    """Give the machine the files of 1.6.0. The plan needs a CA of the system, and a time zone."""
    token_id, _, secret = DEFAULT_TOKEN.partition("=")
    machine.run("mkdir -p /etc/qlop/desired-state /etc/ssl/certs")
    machine.path("/etc/ssl/certs/pve.pem").write_text(ca)
    machine.run("openssl rehash /etc/ssl/certs")
    files = {
        "api-token": secret,
        "qlop.yaml": f"api: {{endpoints: ['https://pve1:8006'], token_id: '{token_id}'}}\n"
        "journal: /var/lib/qlop/journal.db\n",
        "desired-state/cluster.yaml": served.PREAMBLE.replace("policy: {", IN_JAKARTA),
        "desired-state/new.yaml": served.service("new"),
    }
    for name, text in files.items():
        machine.path(f"/etc/qlop/{name}").write_text(text)
    machine.run("chmod 600 /etc/qlop/api-token")
    shutil.copytree(STATE, machine.path("/var/lib/qlop"))
