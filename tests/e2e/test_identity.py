"""``claim``, ``not-ours`` and the rename commands say which guest is which."""

from pathlib import Path

import pytest

from pvesim.http.server import SimServer
from tests.e2e.commands import qlop

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # a simulated cluster in real time, thirty times as fast
    pytest.mark.timeout(180),
]

Capsys = pytest.CaptureFixture[str]


@pytest.fixture
def desired(server: SimServer, tmp_path: Path, capsys: Capsys) -> Path:
    """Return the manifests of two adopted guests. That of the web has no VMID."""
    root = tmp_path / "desired"
    assert qlop(capsys, "import", "--all", "--out", str(root), "--cluster", "lab")[0] == 0
    assert qlop(capsys, "adopt", "--all")[0] == 0
    file = root / "web-example.yaml"
    text = file.read_text().replace("  vmid: 100\n", "")
    file.write_text(text.replace("{existing: true}", "{clone: {template: 9000}}"))
    assert server.cluster.world.guests[100].is_running
    return root


def remove_mark_and_journal(server: SimServer, vmid: int, tmp_path: Path) -> None:
    """Remove the owner mark of a guest, and the journal."""
    server.cluster.world.guests[vmid].config["description"] = "The web."
    for file in tmp_path.glob("journal.sqlite3*"):
        file.unlink()


@pytest.mark.usefixtures("desired")
def test_guest_without_its_mark_is_claimed(
    server: SimServer, tmp_path: Path, capsys: Capsys
) -> None:
    remove_mark_and_journal(server, 100, tmp_path)
    guests = server.cluster.world.guests

    _, out, _ = qlop(capsys, "plan")
    assert "VM 100 (Web.Example on pve1) may be web-example (same name" in out
    assert "`qlop claim web-example 100`" in out
    code, _, err = qlop(capsys, "import", "--all", "--out", str(tmp_path / "more"))
    assert (code, "may be the missing guest web-example" in err) == (1, True), err

    code, out, err = qlop(capsys, "claim", "web-example", "100")
    assert (code, err.splitlines()[-1]) == (0, "claimed: web-example"), out + err
    assert "service=web-example index=1 vmid=100" in guests[100].config["description"]
    assert qlop(capsys, "plan")[0] == 0
    assert len([guest for guest in guests.values() if not guest.is_template]) == 2


@pytest.mark.usefixtures("desired")
def test_unmanaged_guest_is_no_longer_taken_for_a_missing_one(
    server: SimServer, tmp_path: Path, capsys: Capsys
) -> None:
    remove_mark_and_journal(server, 100, tmp_path)

    code, out, err = qlop(capsys, "not-ours", "100")
    assert code == 0, out + err
    server.cluster.world.guests[100].config["cores"] = "1"

    code, out, _ = qlop(capsys, "plan")
    assert "possible-duplicate" not in out
    code, _, err = qlop(capsys, "import", "--vmid", "100", "--out", str(tmp_path / "more"))
    assert code == 0, err


def test_renamed_service_keeps_its_guest(server: SimServer, desired: Path, capsys: Capsys) -> None:
    code, _, err = qlop(capsys, "rename", "web-example", "shop")
    assert (code, "rename web-example to shop in the manifest first" in err) == (1, True)

    file = desired / "web-example.yaml"
    (desired / "shop.yaml").write_text(file.read_text().replace("name: web-example", "name: shop"))
    file.unlink()
    code, out, _ = qlop(capsys, "plan")
    assert "`qlop rename web-example shop`" in out

    code, out, err = qlop(capsys, "rename", "web-example", "shop")
    assert (code, err.splitlines()[-1]) == (0, "renamed: 1 guest"), out + err
    assert "service=shop index=1" in server.cluster.world.guests[100].config["description"]
    code, out, _ = qlop(capsys, "plan")
    assert (code, out.splitlines()[-1]) == (
        0,
        "Plan: nothing to do. 2/2 guests match their manifests.",
    )


def test_suspension_and_history_follow_a_rename(
    server: SimServer, desired: Path, capsys: Capsys
) -> None:
    assert qlop(capsys, "suspend", "--service", "web-example", "--for", "2h")[0] == 0
    file = desired / "web-example.yaml"
    file.write_text(file.read_text().replace("name: web-example", "name: shop"))

    code, _, err = qlop(capsys, "rename", "web-example", "shop")

    assert (code, "suspended changes to service shop until" in err) == (3, True), err
    assert "mark shop (100) as managed" in qlop(capsys, "history", "shop")[1]
    assert "[suspended]" in qlop(capsys, "plan")[1]
    assert qlop(capsys, "revoke", "shop")[0] == 0
    assert qlop(capsys, "rename", "web-example", "shop")[0] == 0
    assert "service=shop index=1" in server.cluster.world.guests[100].config["description"]


def test_service_with_a_missing_guest_is_renamed_and_gets_no_empty_one(
    server: SimServer, desired: Path, capsys: Capsys
) -> None:
    file = desired / "web-example.yaml"
    assert qlop(capsys, "apply")[0] == 0
    del server.cluster.world.guests[100]
    file.write_text(file.read_text().replace("name: web-example", "name: shop"))
    assert "`qlop rename web-example shop`, then `qlop restore shop`" in qlop(capsys, "plan")[1]

    code, _, err = qlop(capsys, "rename", "web-example", "shop")

    assert (code, "guest 100 is missing, and now belongs to shop" in err) == (0, True), err
    assert "100 (shop), last seen on" in qlop(capsys, "plan")[1]


def test_renamed_cluster_keeps_its_guests(
    server: SimServer, desired: Path, capsys: Capsys
) -> None:
    file = desired / "cluster.yaml"
    file.write_text(file.read_text().replace("name: lab", "name: hospital"))

    _, out, _ = qlop(capsys, "plan")
    assert "`qlop rename-cluster lab hospital`" in out

    code, out, err = qlop(capsys, "rename-cluster", "lab", "hospital")
    assert (code, err.splitlines()[-1]) == (0, "renamed: 2 guests"), out + err
    for vmid in (100, 101):
        notes = server.cluster.world.guests[vmid].config["description"]
        assert "cluster=hospital" in notes
    code, out, _ = qlop(capsys, "plan")
    assert (code, out.splitlines()[-1]) == (
        0,
        "Plan: nothing to do. 2/2 guests match their manifests.",
    )
