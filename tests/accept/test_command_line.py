"""The options of scripts/accept, its token, and what it takes for its own."""

import ast
import subprocess
import sys
from pathlib import Path

import pytest

from accept import api, inventory, options
from accept.errors import RefusedError

ROOT = Path(__file__).parents[2]
BASE = ["pve1", "--storage", "fast", "--bridge", "vmbr0"]
SECRET = "11111111-2222-3333-4444-555555555555"


@pytest.mark.real
@pytest.mark.guide("testing.md#prove-qlop-on-your-cluster")
def test_command_of_the_manual_prints_a_token_that_changes_only_its_pool(guide):
    printed = subprocess.check_output(["bash", "-c", guide.take()], cwd=ROOT, text=True)

    grants = [line.split() for line in printed.splitlines() if line.startswith("pveum acl")]
    assert {words[3]: words[-1].replace("QlopAccept", "") for words in grants} == {
        "/": "Read",
        "/pool/qlop-accept": "Read,Guests",
        "/storage/local-lvm": "Read,Disks",
        "/storage/qlop-accept": "Read,Files",
        "/storage/nas": "Read,Disks",
        "/sdn/zones/localnetwork/vmbr0": "Read,Network",
        "/nodes": "Read,Downloads",
    }


def test_accept_imports_only_the_standard_library():
    imported = {
        (node.module if isinstance(node, ast.ImportFrom) else name.name).partition(".")[0]
        for path in (ROOT / "accept").rglob("*.py")
        for node in ast.walk(ast.parse(path.read_text()))
        if isinstance(node, ast.Import | ast.ImportFrom)
        for name in node.names
    }

    assert imported - sys.stdlib_module_names == {"accept"}


@pytest.mark.parametrize("typed", ["pve1", "pve1:8006", "https://pve1:8006/#v1:0:18"])
def test_node_can_be_a_name_or_the_address_in_a_browser(typed):
    assert options.parse([typed, *BASE[1:]], []).endpoints == ["https://pve1:8006"]


@pytest.mark.parametrize(
    ("words", "advice"),
    [
        (["--storage", "a; reboot"], "like local-lvm"),
        (["--address", "10.0.0.200"], "as in 10.0.0.200/24"),
        (["--address", "10.0.0.250/24"], "first of 8 free"),
        (["--address", "10.0.0.2/24", "--gateway", "10.0.0.5"], "first of 8 free"),
        (["--power-off", "off {node}"], "need each other"),
        (["--power-off", "off pve1", "--power-on", "on pve1"], "need {node}"),
        (["--clean", "hospital"], "like accept-1a2b3c"),
        (["--first-vmid", "99"], "from 100"),
    ],
)
def test_mistake_is_refused_with_what_to_write(words, advice, capsys):
    with pytest.raises(SystemExit, match="2"):
        options.parse([*BASE, *words], [])

    assert advice in capsys.readouterr().err


@pytest.mark.parametrize("encoding", ["ascii", "utf-8-sig", "utf-16"])
def test_secret_is_read_as_editors_save_it(encoding, tmp_path):
    (tmp_path / "token").write_bytes(f" {SECRET}\r\n\r\n".encode(encoding))

    assert api.read_secret(tmp_path / "token") == SECRET


def test_file_with_more_than_the_secret_is_refused_and_not_shown(tmp_path):
    (tmp_path / "token").write_text(f"value: {SECRET}")

    with pytest.raises(RefusedError, match="only the secret") as refusal:
        api.read_secret(tmp_path / "token")
    assert SECRET not in str(refusal.value)


@pytest.mark.parametrize(
    ("notes", "is_own"),
    [
        (inventory.notes("accept-1a2b3c", 9001), True),
        ("text\nqlop/v1 cluster=accept-1a2b3c service=a index=1 vmid=9001 witness=x", True),
        (inventory.notes("accept-1a2b3c", 90010), False),
        (inventory.notes("accept-ffffff", 9001), False),
        (f"{inventory.notes('accept-1a2b3c', 9002)}\nqlop/v1 cluster=ward vmid=9001", False),
        ("", False),
    ],
)
def test_only_the_run_with_the_own_vmid_marks_a_guest(notes, is_own):
    assert inventory.is_marked(notes, "accept-1a2b3c", 9001) is is_own
