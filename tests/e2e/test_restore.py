"""``qlop restore`` brings a guest back or replaces it, with the commands of ``docs/emergencies.md``."""

import time
from pathlib import Path

import pytest

from pvesim.accidents import commands
from pvesim.http.server import SimServer
from tests.e2e.commands import qlop
from tests.guides.guide import Guide
from tests.guides.shell import Shell

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # restores guests, thirty times as fast as in reality
    pytest.mark.timeout(240),
]

MANIFESTS = """
apiVersion: qlop/v1
kind: Cluster
metadata: {name: hospital}
spec: {nodes: [pve1, pve2, pve3], vmidRange: 10000-10099}
---
apiVersion: qlop/v1
kind: Service
metadata: {name: app}
spec:
  type: container
  source: {archive: "local:vztmpl/debian-12-standard_12.7-1_amd64.tar.zst"}
  memory: 512MiB
  rootfs: {storage: local-lvm, size: 4GiB}
  networks: [{bridge: vmbr0, address: dhcp}]
"""


@pytest.fixture
def app(server: SimServer, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> SimServer:
    """A running container with a backup."""
    (tmp_path / "desired").mkdir()
    (tmp_path / "desired" / "all.yaml").write_text(MANIFESTS)
    code, out, err = qlop(capsys, "apply")
    assert code == 0, out + err
    commands.do(server.cluster, "backup 10000 nas", time.time())
    return server


def running_apps(server: SimServer) -> list[int]:
    guests = server.cluster.world.guests.values()
    return [one.vmid for one in guests if one.config.get("hostname") == "app" and one.is_running]


@pytest.mark.guide(
    "emergencies.md#lost-guests-and-data",
    "Somebody deleted a guest",
    "A change to the manifests was wrong",
)
def test_deleted_guest_gets_its_own_backup_and_not_that_of_another_with_its_vmid(
    guide: Guide, app: SimServer, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    other = app.cluster.world.guests[10000]
    other.config |= {"description": "", "net0": "name=eth0,hwaddr=BC:24:11:00:00:99,bridge=vmbr0"}
    commands.do(app.cluster, "backup 10000 nas", time.time())
    app.cluster.world.guests.pop(10000)
    assert qlop(capsys, "apply")[0] == 3

    output = guide.run(Shell(directory=tmp_path), "qlop restore")

    assert "does not count: it is of an unmanaged guest" in output
    assert "Backup: " in output
    assert qlop(capsys, "apply")[0] == 0
    assert running_apps(app) == [10000]
    assert "BC:24:11:00:00:99" not in app.cluster.world.guests[10000].config.get("net0", "")
    guide.run(Shell(directory=tmp_path), "qlop plan")


@pytest.mark.guide("emergencies.md#lost-guests-and-data", "The data in a guest is damaged")
def test_guest_is_replaced_by_its_backup_and_back(
    guide: Guide, app: SimServer, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    guests, shell = app.cluster.world.guests, Shell(directory=tmp_path)
    code, _, err = qlop(capsys, "restore", "app", "--swap")
    assert (code, "app will lose all data from" in err) == (1, True), err
    assert "add --yes" in err

    guide.run(shell, "--swap", typed="app\n")

    code, out, err = qlop(capsys, "apply")
    assert code == 3, out + err  # The old guest is kept.
    assert {vmid: guest.is_running for vmid, guest in guests.items() if vmid >= 10000} == {
        10000: False,
        10001: True,
    }

    _, _, err = qlop(capsys, "restore", "app", "--swap")
    assert "vzdump-lxc-10000" in err, "the backups of the replaced guest can still be restored"

    guide.run(shell, "--undo", typed="app\n")

    qlop(capsys, "apply")
    assert guests[10000].is_running
    assert not guests[10001].is_running


@pytest.mark.guide("emergencies.md#the-vm-of-qlop-is-lost")
def test_guest_that_no_journal_knows_is_restored(
    guide: Guide, app: SimServer, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    app.cluster.world.guests.pop(10000)
    for file in tmp_path.glob("journal.sqlite3*"):
        file.unlink()
    qlop(capsys, "apply")

    for command, typed in (("qlop restore", ""), ("confirm-missing", "confirmed\n")):
        guide.run(Shell(directory=tmp_path), command, typed=typed)
        qlop(capsys, "apply")

    assert len(running_apps(app)) == 1
