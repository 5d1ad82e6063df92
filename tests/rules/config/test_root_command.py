"""The command for root is run by a real shell, with the real sed."""

import subprocess

from qlop.model.guest.guest import GuestKind
from qlop.rules.config import root_only
from tests import builders as b

KEPT = "#notes\narch: amd64\nlxc.environment.runtime: A=1\n"
SECTIONS = "\n[pve:pending]\ncores: 2\n\n[before]\nide0: old\nlxc.idmap: u 0 1 1\n"
HOSTILE = r"""a 'b' "c" $(touch x) `touch x` \n \\ && ; ! = } /é"""


def run(tmp_path, kind, values, text="", **options):
    """Run the command twice. Return the file, and the arguments of the last qm or pct."""
    guest = b.guest(100, kind=kind)
    command = root_only.set_options(guest, b.config(options=options), values)
    for folder in (
        "/etc/pve/lxc/",
        "/etc/pve/qemu-server/",
        "/run/lock/lxc/",
        "/var/lock/qemu-server/",
    ):
        command = command.replace(folder, "")
    (tmp_path / "100.conf").write_text(text)
    tools = 'qm() { printf "%s\\n" "$@"; }; pct() { qm "$@"; }; '
    for _ in range(2):
        done = subprocess.run(
            ["bash", "-c", tools + command],
            cwd=tmp_path,
            check=True,
            capture_output=True,
            text=True,
        )
    assert not (tmp_path / "x").exists()
    return (tmp_path / "100.conf").read_text(), done.stdout.splitlines()


def test_raw_lines_replace_those_of_the_container_and_not_those_of_its_snapshots(tmp_path):
    lines = f"lxc.cap.drop =\nlxc.hook.start = {HOSTILE}"
    before = f"lxc.idmap: u 0 2 2\n{KEPT}lxc.idmap: g 0 2 2\n{SECTIONS}"

    text, arguments = run(tmp_path, GuestKind.CONTAINER, {"lxc": lines, "dev0": ""}, before)

    assert text == f"lxc.cap.drop:\nlxc.hook.start: {HOSTILE}\n{KEPT}{SECTIONS}"
    assert arguments == ["set", "100", "--delete", "dev0"]


def test_empty_list_removes_the_raw_lines(tmp_path):
    before = f"{KEPT}lxc.idmap: g 0 2 2\n"

    assert run(tmp_path, GuestKind.CONTAINER, {"lxc": ""}, before) == (KEPT, [])


def test_arguments_reach_pve_unchanged_and_an_iso_file_becomes_a_disk(tmp_path):
    disk = "local:iso/loader.iso,media=disk"

    text, arguments = run(tmp_path, GuestKind.VM, {"args": HOSTILE, "ide0": disk}, KEPT + SECTIONS)

    assert text == f"ide0: {disk}\n{KEPT}{SECTIONS}"
    assert arguments == ["set", "100", "--args", HOSTILE]


def test_protected_container_gets_its_mount_point_and_stays_protected(tmp_path):
    _, arguments = run(tmp_path, GuestKind.CONTAINER, {"mp0": "/a,mp=/a"}, protection="1")

    assert " ".join(arguments) == "set 100 --protection 0 set 100 --mp0 /a,mp=/a --protection 1"
