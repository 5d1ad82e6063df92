"""A deleted guest is created again only after ``qlop recreate``."""

from pathlib import Path

import pytest

from pvesim.http.server import SimServer
from tests.e2e.commands import qlop

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # creates a guest three times, thirty times as fast as in reality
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
"""


def test_deleted_guest_is_created_again_after_an_order(
    server: SimServer, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "desired").mkdir()
    (tmp_path / "desired" / "all.yaml").write_text(MANIFESTS)
    guests = server.cluster.world.guests
    code, out, err = qlop(capsys, "apply")
    assert code == 0, out + err
    assert guests[10000].is_running

    guests.pop(10000)
    assert qlop(capsys, "apply")[0] == 3
    code, _, err = qlop(capsys, "recreate", "app")
    assert (code, "Container 10000 (app)" in err) == (1, True), err
    assert "in a script, add --yes" in err
    assert qlop(capsys, "recreate", "web", "-y")[0] == 1
    assert qlop(capsys, "recreate", "app", "--yes", "--no-wait")[0] == 0
    code, out, err = qlop(capsys, "apply")
    assert code == 0, out + err
    (vmid,) = [vmid for vmid, guest in guests.items() if guest.config.get("hostname") == "app"]

    guests.pop(vmid)
    for file in tmp_path.glob("journal.sqlite3*"):
        file.unlink()
    code, out, err = qlop(capsys, "apply")
    assert (code, "journal-incomplete" in out + err) == (3, True), out + err
    code, _, err = qlop(capsys, "confirm-missing", "--yes")
    assert (code, f"container {vmid}  last started by qlop at" in err) == (0, True), err
    code, out, err = qlop(capsys, "apply")
    assert code == 0, out + err
    assert any(guest.config.get("hostname") == "app" for guest in guests.values())
    assert "Nothing to confirm" in qlop(capsys, "confirm-missing")[1]
