"""The commands against a simulated cluster: real client, real HTTPS, real files."""

import json
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from pvesim import cluster_spec
from pvesim.http.server import SimServer
from tests.e2e.commands import qlop, served_cluster
from tests.scenarios.story import HOSPITAL

MANIFESTS = HOSPITAL

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # a simulated cluster in real time, thirty times as fast
    pytest.mark.timeout(120),
]


@pytest.fixture
def server(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[SimServer]:
    shutil.copytree(MANIFESTS, tmp_path / "desired")
    (tmp_path / "qlop.yaml").touch()
    with served_cluster(tmp_path, cluster_spec.hospital(), monkeypatch) as server:
        yield server


@pytest.mark.begins_at("2026-11-29T04:02+07:00")  # The weekly restore test is due.
@pytest.mark.usefixtures("server")
def test_plan_is_applied_and_shown_by_all_reading_commands(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    file = str(tmp_path / "plan.json")
    code, out, _ = qlop(capsys, "plan", "--out", file)
    assert (code, "10 guests to create" in out) == (2, True), out
    later = out.partition("Then, if these actions succeed:")[2]
    assert "start simrs-1 (10002) on pve2  [hot]" in later
    assert "add backup-job/simrs" in later
    assert "take a snapshot named accepted of spk" in out
    assert not (tmp_path / "journal.sqlite3").exists()

    code, out, err = qlop(capsys, "apply", "--plan", file)
    assert (code, out.splitlines()[-1]) == (0, "10/10 guests match their manifests"), out + err

    code, out, _ = qlop(capsys, "plan")
    assert (code, out) == (0, "Plan: nothing to do. 10/10 guests match their manifests.\n"), out
    code, out, err = qlop(capsys, "apply", "--plan", file)
    assert (code, out.splitlines()[0]) == (
        1,
        "refused: the cluster or the manifests have changed since this plan was made",
    ), err

    code, out, err = qlop(capsys, "status")
    assert (code, "10/10 guests match their manifests" in out) == (0, True)
    assert err.splitlines() == [
        "this command does not wait for health checks; the daemon runs them",
        "no daemon answers, so the cluster was read now",
    ]
    code, out, _ = qlop(capsys, "status", "--fresh", "--json")
    assert json.loads(out)["ready"] == 10

    code, out, _ = qlop(capsys, "explain", "simrs")
    assert out.count("The guest matches its manifest.") == 3
    assert "from profile debian-vm" in out
    code, out, _ = qlop(capsys, "explain", "spk", "--json")
    assert json.loads(out)[0]["verdict"]["verdict"] == "converged"
    code, _, err = qlop(capsys, "explain", "nix")
    assert (code, "no guest, service or VMID nix" in err) == (1, True)

    code, out, _ = qlop(capsys, "history", "spk")
    assert "start spk" in out
    code, out, _ = qlop(capsys, "history", "--json")
    assert {action["ending"] for action in json.loads(out)} == {"succeeded"}


def test_manual_changes_are_undone_except_for_the_owner_mark(
    server: SimServer, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    for name in ("simrs", "office", "apm"):
        shutil.rmtree(tmp_path / "desired" / "services" / name)
    code, out, err = qlop(capsys, "apply", "--json")
    assert (code, json.loads(out)["ending"]) == (0, "converged"), err
    vmid = json.loads(out)["status"]["guests"][0]["vmid"]

    server.do(f"guest {vmid} stop")
    server.do(f"guest {vmid} set tags=mine")
    code, verbs = 0, list[str]()
    for _ in range(20):  # PVE's list of guests shows the stop up to ten seconds late.
        code, out, _ = qlop(capsys, "plan", "--json")
        verbs = sorted(action["verb"] for action in json.loads(out)["actions"])
        if "start" in verbs:
            break
    assert (code, verbs) == (2, ["configure", "start"])

    code, out, err = qlop(capsys, "apply")
    assert (code, out) == (0, "1/1 guests match their manifests\n"), err

    server.do(f"guest {vmid} set description=mine")
    code, out, _ = qlop(capsys, "apply")
    assert code == 3, out
    assert out.startswith("needs you: bpjs: ")


def test_revoked_token_is_an_error_without_a_traceback(
    server: SimServer, capsys: pytest.CaptureFixture[str]
) -> None:
    server.do("token root@pam!qlop revoke")

    code, _, err = qlop(capsys, "plan")

    assert code == 1
    assert "error: " in err
