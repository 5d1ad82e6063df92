"""The scripts of a run in a real machine, with the real shell, Ansible and apt."""

import uuid
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from pvesim.real.machine import Machine
from pvesim.real.network import closed_network
from qlop.executor.software.run_archive import archive
from qlop.model.action.action import ProvisionGuest
from qlop.model.desired.software.provision import DesiredProvision
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.run import GuestRun, RunKind, RunState
from qlop.model.history.folds.run_fold import run_id
from qlop.model.ids import GuestName
from qlop.pve.calls import run_scripts
from qlop.pve.software.run_records import parse_records
from tests import builders as b
from tests.e2e.served import wait_until

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(300)]

START = run_scripts.upload_command(is_first=True, is_last=True)
RUN = ProvisionGuest(
    subject=GuestName("web"),
    vmid=b.WEB_VMID,
    kind=GuestKind.VM,
    node=b.PVE1,
    run=RunKind.PROVISION,
    timeout_s=120,
)
REPOSITORY = r"""
mkdir -p /srv/app/DEBIAN /srv/app/etc /srv/apt /var/lib/dpkg /var/log/apt /etc/apt
mkdir -p /var/lib/apt/lists/partial /var/cache/apt/archives/partial; : > /var/lib/dpkg/status
cd /srv; echo /etc/app.ini > app/DEBIAN/conffiles
for n in 1 2; do
  printf 'Package: app\nVersion: %s\nArchitecture: all\nMaintainer: a\nDescription: a\n' $n > app/DEBIAN/control
  echo $n > app/etc/app.ini; dpkg-deb -Znone -b app apt/$n.deb
done
dpkg -i apt/1.deb; echo mine > /etc/app.ini
{ cat app/DEBIAN/control; echo Filename: ./2.deb; echo Size: $(wc -c < apt/2.deb)
  echo SHA256: $(sha256sum < apt/2.deb | cut -c-64); } > apt/Packages
rm -rf /etc/apt/*; echo 'deb [trusted=yes] file:/srv/apt ./' > /etc/apt/sources.list
"""


@pytest.fixture
def machine() -> Iterator[Machine]:
    with closed_network() as network:
        yield network.add_machine("web", "10.10.20.11/24")


def script(text: str, digest: str = "a1") -> ProvisionGuest:
    path = "provision/web/install.sh"
    wanted = DesiredProvision(
        digest=digest, script=path, files={path: text.encode()}, variables='{"port": 80}'
    )
    return replace(RUN, basis=digest, provision=wanted)


def playbook(hosts: str, task: str) -> ProvisionGuest:
    path, text = "provision/web/site.yml", f"[{{hosts: {hosts}, gather_facts: no, roles: [app]}}]"
    files = {path: text.encode(), "provision/roles/app/tasks/main.yml": f"- {task}".encode()}
    return replace(
        RUN, basis="a1", provision=DesiredProvision(digest="a1", playbooks=(path,), files=files)
    )


def start(machine: Machine, action: ProvisionGuest, **secrets: str) -> GuestRun | int:
    """Return the first record of a run, or the exit status if the machine refuses it."""
    intended = b.intended(action=f"web/provision/{uuid.uuid4().hex}")
    if status := machine.run(START, stdin=archive(action, intended, secrets).encode()).status:
        return status
    wait_until(lambda: run_id(intended).encode() in machine.run(["cat", run_scripts.RECORDS]).out)
    return parse_records(machine.sh(f"cat {run_scripts.RECORDS}"))[action.run]


def run(machine: Machine, action: ProvisionGuest, **secrets: str) -> GuestRun:
    assert isinstance(start(machine, action, **secrets), GuestRun)
    return parse_records(machine.sh(f"flock {run_scripts.HOME}/lock cat {run_scripts.RECORDS}"))[
        action.run
    ]


def test_failed_script_is_reported_without_its_secret_and_can_be_undone(machine: Machine) -> None:
    good = run(
        machine, script('#!/bin/bash\n[[ $port ]] && echo "$port $key" > /etc/a'), key="it's"
    )
    failing = replace(script('rm /etc/a; printf "\\033$key"; false; true', "b2"), fallback="a1")
    bad = run(machine, failing, key="first line\nsecond line")
    assert (good.state, bad.state) == (RunState.SUCCEEDED, RunState.FAILED)
    assert bad.error == "exit status 1: ***"

    undone = run(machine, replace(failing, basis="a1", after=bad.id), key="it's")

    assert undone.good_digest == "a1"
    assert machine.sh("cat /etc/a; stat -c %a /etc/a /var/lib/qlop-runs") == "80 it's\n644\n700\n"


def test_runs_end_in_time_and_never_overlap(machine: Machine) -> None:
    late = run(machine, replace(script("sleep 600"), timeout_s=1))
    assert late.error == "it did not end within 1 s"
    assert start(machine, replace(script("true"), after="0" * 16)) == run_scripts.CONFLICT
    assert run(machine, script("setsid sleep 600 &")).state is RunState.SUCCEEDED

    running = start(machine, script("sleep 600"))

    assert isinstance(running, GuestRun)
    assert running.id in machine.sh(f"cat /proc/{running.pid}/cmdline")
    assert start(machine, script("true")) == run_scripts.CONFLICT


def test_check_counts_differences_and_changes_nothing(machine: Machine) -> None:
    action = playbook("web", "file: {path: /srv/app, state: directory}")

    found = run(machine, replace(action, run=RunKind.DRIFT_CHECK))

    assert (found.error, found.changes, machine.sh("ls /srv")) == ("", 1, "")


@pytest.mark.parametrize(
    ("hosts", "error"),
    [("all", "task 'app : fail': no licence"), ("db", "No play is for this guest")],
)
def test_failed_playbook_names_the_cause(machine: Machine, hosts: str, error: str) -> None:
    assert error in run(machine, playbook(hosts, "fail: {msg: no licence}")).error


def test_update_keeps_changed_configuration_and_notices_a_new_kernel(machine: Machine) -> None:
    machine.sh(REPOSITORY)
    real_apt = Path("/usr/bin/apt-get").read_bytes()
    machine.run(["install", "-D", "/dev/stdin", "/usr/local/sbin/apt-get"], stdin=real_apt)
    version = "grep ^Version /var/lib/dpkg/status; cat /etc/app.ini"

    check = run(machine, replace(RUN, run=RunKind.UPDATE_CHECK))
    assert (check.error, check.changes, check.needs_reboot) == ("", 1, False)
    assert machine.sh(version) == "Version: 1\nmine\n"

    machine.sh("mkdir -p /boot; touch /boot/vmlinuz-$(uname -r) /boot/vmlinuz-99.1")
    update = run(machine, replace(RUN, run=RunKind.UPDATE))
    assert (update.error, update.changes, update.needs_reboot) == ("", 1, True)
    assert machine.sh(version) == "Version: 2\nmine\n"
