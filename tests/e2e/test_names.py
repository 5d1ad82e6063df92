"""Commands find a guest by its name in PVE, and never take an unmanaged guest for a managed one."""

import json
from pathlib import Path

import pytest

from pvesim.http.server import SimServer
from tests.e2e.commands import qlop

pytestmark = [pytest.mark.real, pytest.mark.timeout(240)]


def test_guest_is_found_by_its_name_in_pve(
    server: SimServer, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert qlop(capsys, "import", "--vmid", "100", "--out", str(tmp_path / "desired"))[0] == 0
    code, out, err = qlop(capsys, "adopt", "Web.Example")
    assert code == 0, out + err

    assert "The guest matches its manifest" in qlop(capsys, "explain", "WEB.example")[1]
    assert "mark web-example (100) as managed" in qlop(capsys, "history", "Web.Example")[1]
    assert "suspend web-example," in qlop(capsys, "suspend", "Web.Example", "--for", "1h")[1]
    assert qlop(capsys, "revoke", "100")[0] == 0
    assert "backup of web-example" in qlop(capsys, "restore", "Web.Example")[2]
    assert "Unmanaged" in qlop(capsys, "explain", "FILES")[1]

    server.cluster.world.guests[101].config["hostname"] = "Web-Example"
    code, _, err = qlop(capsys, "restart", "Web-Example")
    assert code == 1
    assert "web-example (100), unmanaged guest 101 (Web-Example)" in err
    code, out, err = qlop(capsys, "restart", "web-example", "--no-wait", "--json")
    assert (json.loads(out)[0]["vmid"], "unmanaged guest 101" in err) == (100, True)
