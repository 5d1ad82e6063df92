"""``qlop restore`` brings a deleted guest back, and replaces an existing one by its backup."""

import time
from pathlib import Path

import pytest

from pvesim.accidents import commands
from pvesim.http.server import SimServer
from tests.e2e.commands import qlop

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


def test_deleted_guest_gets_its_own_backup_and_not_that_of_another_with_its_vmid(
    app: SimServer, capsys: pytest.CaptureFixture[str]
) -> None:
    other = app.cluster.world.guests[10000]
    other.config |= {"description": "", "net0": "name=eth0,hwaddr=BC:24:11:00:00:99,bridge=vmbr0"}
    commands.do(app.cluster, "backup 10000 nas", time.time())
    app.cluster.world.guests.pop(10000)
    assert qlop(capsys, "apply")[0] == 3

    code, _, err = qlop(capsys, "restore", "app")

    assert code == 0, err
    assert "does not count: it is of an unmanaged guest" in err
    assert "Backup: " in err
    assert app.cluster.world.guests[10000].is_running
    assert qlop(capsys, "apply")[0] == 0
    assert "BC:24:11:00:00:99" not in app.cluster.world.guests[10000].config.get("net0", "")


def test_guest_is_replaced_by_its_backup_and_back(
    app: SimServer, capsys: pytest.CaptureFixture[str]
) -> None:
    guests = app.cluster.world.guests
    code, _, err = qlop(capsys, "restore", "app", "--swap")
    assert (code, "app will lose all data from" in err) == (1, True), err
    assert "add --yes" in err
    assert "UUID" not in err

    _, _, err = qlop(capsys, "restore", "app", "--from", "nas", "--storage", "local-lvm")
    assert "app exists and stays unchanged" in err
    assert "qlop restore app --from nas --storage local-lvm --swap" in " ".join(err.split())

    code, _, err = qlop(capsys, "restore", "app", "--swap", "--dry-run")
    assert (code, "app will lose all data from" in err) == (2, True), err
    assert qlop(capsys, "apply")[0] == 0, "nothing is ordered yet"

    assert qlop(capsys, "restore", "app", "--swap", "--yes", "--no-wait")[0] == 0

    code, out, err = qlop(capsys, "apply")
    assert code == 3, out + err  # The old guest is kept.
    assert {vmid: guest.is_running for vmid, guest in guests.items() if vmid >= 10000} == {
        10000: False,
        10001: True,
    }

    _, _, err = qlop(capsys, "restore", "app", "--swap")
    assert "vzdump-lxc-10000" in err, "the backups of the replaced guest can still be restored"

    code, _, err = qlop(capsys, "restore", "app", "--undo", "--dry-run")
    assert (code, "since guest 10001 is in use" in err) == (2, True), err
    code, _, err = qlop(capsys, "restore", "app", "--undo")
    assert (code, "add --yes" in err) == (1, True), err

    assert qlop(capsys, "restore", "app", "--undo", "--yes", "--no-wait")[0] == 0

    qlop(capsys, "apply")
    assert guests[10000].is_running
    assert not guests[10001].is_running


def test_each_restore_announces_another_smbios_uuid(
    server: SimServer, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    vm = "type: vm\n  source: {clone: {template: debian-12-cloud}}\n  memory: 512MiB\n  update: {readyAfter: 0s}"
    (tmp_path / "desired").mkdir()
    (tmp_path / "desired" / "all.yaml").write_text(MANIFESTS.partition("type:")[0] + vm)
    assert qlop(capsys, "apply")[0] == 0
    commands.do(server.cluster, "backup 10000 nas", time.time())
    guests = server.cluster.world.guests
    first = guests[10000].config["smbios1"].removeprefix("uuid=")

    code, _, err = qlop(capsys, "restore", "app", "--swap")
    assert (code, f"a new SMBIOS UUID instead of {first}" in err) == (1, True), err

    qlop(capsys, "restore", "app", "--swap", "--yes", "--no-wait")
    qlop(capsys, "apply")
    back = (
        f"SMBIOS UUID {first} instead of {guests[10001].config['smbios1'].removeprefix('uuid=')}"
    )
    assert back in qlop(capsys, "restore", "app", "--undo")[2]

    guests.pop(10001)
    qlop(capsys, "apply")
    assert back in qlop(capsys, "restore", "--all", "--dry-run")[2]
    assert back in qlop(capsys, "restore", "app", "--no-wait")[2]
