"""Backups are declared, asked about and shown, with real commands against a simulated cluster."""

import json
import re
from pathlib import Path

import pytest

from pvesim import cluster_spec
from tests.e2e import served
from tests.e2e.commands import qlop, served_cluster
from tests.guides.guide import Guide
from tests.guides.shell import Shell

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # a simulated cluster in real time, thirty times as fast
    pytest.mark.timeout(120),
]

MANIFESTS = """\
apiVersion: qlop/v1
kind: Cluster
metadata: {name: clinic}
spec: {nodes: [pve1, pve2, pve3], storages: [local, local-lvm, nas]}
---
apiVersion: qlop/v1
kind: Service
metadata: {name: web}
spec:
  type: vm
  memory: 1GiB
  source: {clone: {template: debian-12-cloud, storage: nas}}
  BACKUP
"""
BACKUP = 'backup: {schedule: "02:30", storage: nas, keep: {last: 1}}'


@pytest.mark.guide("backups.md#backups", "Before backups are deleted", "Check the backups")
def test_backups_of_a_guest_from_the_manifest_to_the_report(
    guide: Guide,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    manifest = tmp_path / "desired" / "clinic.yaml"
    manifest.parent.mkdir()
    manifest.write_text(MANIFESTS.replace("  BACKUP\n", ""))
    with served_cluster(tmp_path, cluster_spec.hospital(), monkeypatch) as server:
        assert qlop(capsys, "apply")[0] == 0
        code, out, _ = qlop(capsys, "backups")
        assert (code, "No manifest declares backups" in out) == (0, True)
        server.do("backup 10000 nas age=2")
        server.do("backup 10000 nas")

        manifest.write_text(MANIFESTS.replace("BACKUP", BACKUP))
        _, out, err = qlop(capsys, "apply")
        assert "{last: 1} also applies to 2 backups that qlop did not make" in out, out + err
        code, out, _ = qlop(capsys, "status")
        found = re.search(r"`qlop approve (\S+)`", out)
        assert found is not None, out
        shell = Shell(directory=tmp_path, replace={"75e74607": found[1]})
        guide.run(shell, "approve")
        code, out, err = qlop(capsys, "apply")
        assert code == 0, out + err
        assert server.cluster.world.jobs["qlop-web"]["prune-backups"] == "keep-last=1"

        assert re.search(r"web +good", guide.run(shell, "qlop backups"))
        assert re.search(
            r"web: 2 backups\n.* default for",
            guide.run(
                Shell(directory=tmp_path, replace={"backups lab": "backups web"}), "backups lab"
            ),
        )
        (row,) = json.loads(qlop(capsys, "backups", "--json")[1])
        assert (row["guest"], row["state"], row["storage"]) == ("web", "good", "nas")
        _, out, _ = qlop(capsys, "explain", "backup-job/web")
        assert "backup-job/web matches its manifest." in out, out


def test_daemon_shows_backups_that_no_manifest_declares(tmp_path: Path) -> None:
    guests = served.managed_vm("saved", 10000), served.managed_vm("unsaved", 10001)
    with served.serve_site(tmp_path, served.spec(*guests)) as site:
        site.do("backup 10000 nas age=1")
        site.declare(served.service("saved"), served.service("unsaved", power="running"))
        with served.run_daemon(site) as daemon:
            served.wait_until(daemon.answers, why=daemon.log)
            served.wait_until(
                lambda: "Running without a backup: unsaved." in daemon.get("/backups?as=text")[1],
                why=daemon.log,
            )

            rows = json.loads(daemon.get("/page/overview")[1])["content"]["guests"]["rows"]
            cells = {
                row["name"]: (bool(row["backup"]["at"]), row["backup"]["is_read"]) for row in rows
            }
            assert cells == {"saved": (True, True), "unsaved": (False, True)}
