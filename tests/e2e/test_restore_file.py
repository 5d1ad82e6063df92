"""``qlop restore --file`` fetches files over HTTPS, with the token of ``qlop setup``."""

import json
import os
import re
import resource
import shlex
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from pvesim.cluster_spec import PBS, GuestSpec, Timing
from pvesim.http.server import SimServer
from pvesim.storage import file_restore
from qlop.adapters.pve.http.session import Download, Exchanges
from qlop.cli import options
from qlop.ports import PveCall
from tests.e2e.commands import qlop, served_cluster
from tests.e2e.served import CLUSTER, managed_vm, service, spec
from tests.guides.guide import Guide
from tests.guides.shell import Shell
from tests.scenarios import setup_token

pytestmark = [pytest.mark.real, pytest.mark.timeout(240)]

CONF = "/etc/nginx/nginx.conf"
MANIFESTS = (
    f"apiVersion: qlop/v1\nkind: Cluster\nmetadata: {{name: {CLUSTER}}}\n"
    "spec: {nodes: [pve1, pve2, pve3], storages: [nas, pbs], vmidRange: 10000-10999}\n"
) + service("app")
VM = {"name": "erp", "scsi0": "local-lvm:4", "scsi1": "local-lvm:1", "scsi2": "local-lvm:1"}
CONTAINER = {
    "hostname": "wiki",
    "unprivileged": "1",
    "rootfs": "local-lvm:1",
    "mp0": "local-lvm:1,mp=/srv/saved,backup=1",
    "mp1": "local-lvm:1,mp=/srv/cache",
}


@dataclass(frozen=True, slots=True)
class Desk:
    """A person in the empty folder ``here``."""

    server: SimServer
    here: Path
    capsys: pytest.CaptureFixture[str]

    def back_up(self, vmid: int, *changes: str, to: str = "pbs") -> None:
        for change in changes:
            self.server.do(f"guest {vmid} {change}")
        self.server.do(f"backup {vmid} {to}")

    def restore(self, words: str, code: int = 0) -> str:
        ended, out, err = qlop(self.capsys, "restore", *shlex.split(words))
        assert ended == code, out + err
        return out if "--json" in words else out + err

    def follow(self, text: str, containing: str) -> str:
        """Run the recommended command with this text."""
        commands = re.findall(r"`qlop restore ([^`]*)`", text)
        return self.restore(next(one for one in commands if containing in one))

    def files(self) -> dict[str, str]:
        found = (path for path in self.here.rglob("*") if path.is_file())
        return {str(path.relative_to(self.here)): path.read_text().strip() for path in found}

    def is_empty(self) -> bool:
        return not any(self.here.iterdir())


@pytest.fixture
def desk(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> Iterator[Desk]:
    cluster = spec(
        replace(managed_vm("app", 10000), node="pve3"),
        GuestSpec(vmid=101, node="pve2", config=VM),
        GuestSpec(vmid=201, node="pve2", kind="lxc", config=CONTAINER),
        timing=Timing(helper_vm_s=0),
    )
    cluster = replace(cluster, storages=(*cluster.storages, PBS))
    cluster = setup_token.set_up(cluster, {"all.yaml": MANIFESTS}, [])
    for name in ("desired", "here"):
        (tmp_path / name).mkdir()
    (tmp_path / "desired" / "all.yaml").write_text(MANIFESTS)
    with served_cluster(tmp_path, cluster, monkeypatch) as server:
        token_id, _, secret = setup_token.TOKEN.partition("=")
        monkeypatch.setenv("QLOP_API_TOKEN_ID", token_id)
        Path(os.environ["QLOP_API_TOKEN_SECRET_FILE"]).write_text(secret)
        monkeypatch.chdir(tmp_path / "here")
        yield Desk(server, tmp_path / "here", capsys)


@pytest.mark.guide("emergencies/lost-file.md")
def test_commands_of_the_manual_fetch_files_and_change_no_guest(desk: Desk, guide: Guide) -> None:
    desk.back_up(10000, f"write {CONF} old", to="pbs age=2")
    desk.back_up(10000, f"write {CONF} new")
    desk.server.do(f"guest 10000 remove {CONF}")

    texts = [desk.restore(one.removeprefix("qlop restore")) for one in guide.take().splitlines()]

    assert desk.files() == {"nginx.conf": "new", "yesterday/nginx/nginx.conf": "old"}
    assert (desk.here / "nginx.conf").stat().st_mode & 0o777 == 0o600
    assert re.search(r"^4 B .* nginx.conf$", texts[1], re.MULTILINE)
    assert {task.type for task in desk.server.cluster.world.tasks.values()} == {"pbs-download"}
    assert "overwrites nothing" in desk.restore(f"app --file {CONF}", 1)


def test_restore_of_an_existing_guest_offers_a_command_for_files(desk: Desk) -> None:
    desk.back_up(10000, f"write {CONF} old")

    desk.follow(desk.restore("app", 1).replace("PATH", CONF), "--file")

    assert desk.files() == {"nginx.conf": "old"}


def test_deleted_guests_are_found_by_name_or_vmid(desk: Desk) -> None:
    desk.back_up(10000, "write /a managed")
    desk.back_up(201, "write /b noted", "write /c numbered", to="pbs notes=wiki")
    desk.back_up(101, "write /d unmanaged")
    for vmid in (10000, 201):
        desk.server.do(f"guest {vmid} destroy")

    for words in ("app --file /a", "Wiki --file /b", "erp --file /d"):
        desk.restore(words)

    assert "is called wiki" in desk.restore("201 --file /c")
    assert desk.files() == {"a": "managed", "b": "noted", "c": "numbered", "d": "unmanaged"}
    assert "finds no backup" in desk.restore("202 --file /e", 1)


def test_backup_server_can_be_chosen_if_the_newest_backup_is_elsewhere(desk: Desk) -> None:
    desk.back_up(10000, "write /a old", "write /b old", to="pbs age=1")
    desk.back_up(10000, "write /a new", to="nas")

    assert "`--from STORAGE`" in desk.restore("10000 --file /a", 1)
    desk.restore("10000 --file /a --from pbs")
    desk.restore("app --file /b --from pbs")

    assert desk.files() == {"a": "old", "b": "old"}


def test_backup_without_its_key_is_passed_over_with_a_warning(desk: Desk) -> None:
    desk.back_up(201, "write /a plain", to="pbs age=1")
    desk.server.do("pbs pbs key new")
    desk.back_up(201, "write /a encrypted")
    desk.server.do("pbs pbs key lose")

    assert "does not have its encryption key" in desk.restore("201 --file /a")
    assert desk.files() == {"a": "plain"}


def test_vmid_works_while_the_node_of_the_guest_is_dead(desk: Desk) -> None:
    desk.back_up(10000, "write /a old")
    for accident in ("node pve3 down", "wait 30"):
        desk.server.do(accident)

    assert "write the VMID instead of app" in desk.restore("app --file /a", 1)
    desk.restore("10000 --file /a")

    assert desk.files() == {"a": "old"}


def test_container_has_only_its_saved_mount_points(desk: Desk) -> None:
    desk.back_up(201, "write /srv/saved/a kept", "write /srv/cache/b lost")

    assert "/srv/cache (mp1), which was not saved" in desk.restore("201 --file /srv/cache/b", 1)
    assert "/srv/cache is empty in the backup" in desk.restore("201 --file /srv")
    assert desk.files() == {"srv/saved/a": "kept"}
    desk.restore("201 --file /")
    assert desk.files()["root/etc/hostname"] == "wiki"


def test_path_is_found_on_the_file_system_that_fstab_names(desk: Desk) -> None:
    mounts = ("mount /srv scsi1 lvm/my-data/srv", "mount /home scsi2 part/1")
    desk.back_up(101, *mounts, "write /srv/a lvm", "write /home/a other", "write /home/b part")

    assert "file system lvm/my-data/srv" in desk.restore("101 --file /srv")
    assert "file system scsi2/part/1" in desk.restore("101 --file /home/b")
    assert desk.files() == {"srv/a": "lvm", "b": "part"}
    assert "etc/" in desk.restore("101 --file / --list")


def test_person_chooses_among_file_systems_with_the_same_path(desk: Desk) -> None:
    mounts = ("mount /one scsi1 raw", "mount /two scsi2 part/1")
    desk.back_up(101, *mounts, "write /one/a first", "write /two/a second")

    refusal = desk.restore("101 --file /two/a", 1)
    assert "2 file systems have /a" in refusal
    assert "scsi1/raw" in refusal
    assert "does not say which file system" in desk.restore("101 --file /two", 1)
    assert desk.is_empty()

    desk.follow(refusal, "scsi2/part/1")
    assert desk.files() == {"a": "second"}


def test_file_of_another_data_disk_is_not_fetched_unasked(desk: Desk) -> None:
    mounts = ("mount /prod scsi1 part/1", "mount /test scsi2 part/1")
    desk.back_up(101, *mounts, "write /prod/a first", "write /test/.env second")

    assert "Only scsi2/part/1 has /.env" in desk.restore("101 --file /prod/.env", 1)
    assert "is not in this backup" in desk.restore("101 --file /.env", 1)
    assert desk.is_empty()


def test_missing_file_has_a_command_that_lists_its_folder(desk: Desk) -> None:
    desk.back_up(101, f"write {CONF} old")

    refusal = desk.restore("101 --file /etc/nginx/ngnix.conf", 1)

    assert "is not in this backup" in refusal
    assert "nginx.conf" in desk.follow(refusal, "--list")


def test_failed_list_is_never_taken_for_a_missing_file(desk: Desk) -> None:
    desk.back_up(101, "write /a old")
    for skip in range(20):
        desk.server.do(f"fault 5xx route=*/file-restore/list skip={skip} status=500 text=broken")
        code, _, err = qlop(desk.capsys, "restore", "101", "--file", "/a", "--list")
        if code == 0:
            break
        assert "broken" in err
        assert "is not in this backup" not in err

    assert 5 < skip < 19


def test_qlop_asks_again_while_the_helper_vm_starts(desk: Desk) -> None:
    world = desk.server.cluster.world
    world.spec = replace(world.spec, timing=Timing(helper_vm_s=30))
    desk.back_up(101, "write /a old")

    assert "still opening the backup" in desk.restore("101 --file /a")
    assert desk.files() == {"a": "old"}


@pytest.mark.parametrize("vmid", [101, 201])
def test_odd_names_are_kept_and_printed_as_escapes(desk: Desk, vmid: int) -> None:
    names = ["a b", "résumé 日本", "red\x1b[31m\nline", "latin\udce9", "-rf", "x" * 200]
    desk.back_up(vmid, *(f"write {shlex.quote(f'/d/{name}')} text" for name in names))

    listed = desk.restore(f"{vmid} --file /d --list")
    document = json.loads(desk.restore(f"{vmid} --file /d --list --json"))
    desk.restore(f"{vmid} --file /d")
    alone = desk.restore(f"{vmid} --file {shlex.quote(f'/d/{names[2]}')}")

    assert all(one.isprintable() for one in (listed + alone).split("\n"))
    assert "red\\x1b[31m\\nline" in listed
    assert {entry["name"] for entry in document["entries"]} == {*names}
    assert desk.files().keys() == {names[2], *(f"d/{name}" for name in names)}


def test_long_path_of_a_vm_is_a_file_wherever_its_slashes_are(desk: Desk) -> None:
    names = [f"d/{'x' * length}/file" for length in (96, 97, 98)]
    desk.back_up(101, *(f"write /{name} text" for name in names))

    desk.restore("101 --file /d")

    assert desk.files().keys() == {*names}


def test_file_that_the_helper_vm_reads_only_in_part_is_noticed(desk: Desk, monkeypatch) -> None:
    desk.back_up(101, f"write /d/e/a {'x' * 1500}", "write /d/e/b text", "write /d/f/c text")
    whole = file_restore._tar  # noqa: SLF001 - the helper VM goes on with the next entry

    def cut(*arguments):
        return whole(*arguments).replace(b"x" * 1024, b"", 1)

    monkeypatch.setattr(file_restore, "_tar", cut)

    assert "the archive lacks e/b" in desk.restore("101 --file /d", 1)
    assert desk.is_empty()


@pytest.mark.parametrize(("name", "vmid"), [("app", 10000), ("201", 201)])
def test_intact_files_come_from_backups_with_a_bad_chunk(desk: Desk, name: str, vmid: int) -> None:
    desk.back_up(vmid, "write /d/big unchanged", "write /d/a old", to="pbs age=1")
    desk.back_up(vmid, "write /d/a new")
    desk.server.do(f"pbs pbs damage {vmid} /d/big")
    desk.server.do("pbs pbs verify")

    assert "This backup failed its verification" in desk.restore(f"{name} --file /d/a")
    for path in ("/d/big", "/d"):
        assert "nothing was kept" in desk.restore(f"{name} --file {path}", 1)
    assert desk.files() == {"a": "new"}


@pytest.mark.parametrize(("name", "vmid"), [("app", 10000), ("201", 201)])
def test_intact_backup_comes_before_a_newer_one_with_a_bad_chunk(
    desk: Desk, name: str, vmid: int
) -> None:
    desk.back_up(vmid, "write /a old", to="pbs age=1")
    desk.back_up(vmid, "write /a new", "write /big data")
    desk.server.do(f"pbs pbs damage {vmid} /big")
    desk.server.do("pbs pbs verify")

    text = desk.restore(f"{name} --file /a")
    (desk.here / "a").rename(desk.here / "first")
    desk.follow(text, "--at")

    assert desk.files() == {"first": "old", "a": "new"}


@pytest.mark.parametrize("to", ["pbs", "pbs split=1"])
def test_top_folder_is_offered_if_a_hard_link_ends_the_archive(desk: Desk, to: str) -> None:
    desk.back_up(201, "write /d/e/f/a text", "link /d/e/f/b /d/e/f/a hard", to=to)

    text = desk.restore("201 --file /d/e/f", 1)

    assert "smaller" not in text
    desk.follow(text, "--file")
    assert desk.files() == {"d/e/f/a": "text"}
    desk.restore("201 --file /")
    assert (desk.here / "root/d/e/f/b").samefile(desk.here / "root/d/e/f/a")


def test_links_of_a_container_are_never_shown_as_files(desk: Desk) -> None:
    links = ("link /d/far /etc/shadow", "link /d/same /d/a hard", "link /d/e/same /d/a hard")
    desk.back_up(201, "write /d/a text", "write /d/e/b text", *links)

    assert "hard link can also end the archive" in desk.restore("201 --file /d/e", 1)
    assert "is a hard link" in desk.restore("201 --file /d/same", 1)
    assert "is a link, and not a folder" in desk.restore("201 --file /d/far/a", 1)
    assert desk.is_empty()
    text = desk.follow(desk.restore("201 --file /d/far", 1), "--file")

    assert "/d/far is a link to /etc/shadow" in text
    assert "/d/same is a hard link" in text
    assert desk.files() == {"d/a": "text", "d/e/b": "text"}


@pytest.mark.parametrize("path", ["/d/a", "/d"])
@pytest.mark.parametrize(
    ("accident", "reason"),
    [
        ("fault half route=*/download", "incomplete"),
        ("fault lose-answer route=*/download", "after the request was sent"),
        ("fault 5xx route=*/download status=500 text=broken", "broken"),
        ("fault task-fails task=pbs-download seconds=0 text=broken", "has failed: broken"),
        ("fault task-spoiled task=pbs-download text=broken", "has failed: broken"),
        ("archive 201 damage", "incomplete"),
    ],
)
def test_broken_download_leaves_nothing(desk: Desk, path: str, accident: str, reason: str) -> None:
    desk.back_up(201, f"write /d/a {'text ' * 1000}")
    desk.server.do(accident)

    assert reason in desk.restore(f"201 --file {path}", 1)
    assert desk.is_empty()


def test_failed_download_of_a_colleague_does_not_fail_this_one(
    desk: Desk, monkeypatch: pytest.MonkeyPatch
) -> None:
    desk.back_up(201, "write /a mine", "write /b other")
    download = Exchanges.download

    @contextmanager
    def download_and_let_the_colleague_fail(
        exchanges: Exchanges, authority: str, call: PveCall
    ) -> Iterator[object]:
        with download(exchanges, authority, call) as answer:
            yield answer
        monkeypatch.setattr(Exchanges, "download", download)
        desk.server.do("fault task-spoiled task=pbs-download text=broken")
        desk.restore("201 --file /b", 1)

    monkeypatch.setattr(Exchanges, "download", download_and_let_the_colleague_fail)
    desk.restore("201 --file /a")

    assert desk.files() == {"a": "mine"}


@pytest.mark.parametrize("path", ["/d/a", "/d"])
def test_interruption_and_full_disk_leave_nothing(
    desk: Desk, path: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    desk.back_up(201, f"write /d/a {('x' * 999 + ' ') * 300}")
    limits, read, parts = resource.getrlimit(resource.RLIMIT_FSIZE), Download.read, []
    resource.setrlimit(resource.RLIMIT_FSIZE, (200_000, limits[1]))
    try:
        assert "can't be written" in desk.restore(f"201 --file {path}", 1)
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limits)

    def interrupted(download: Download, count: int) -> bytes:
        if parts:
            raise KeyboardInterrupt
        parts.append(read(download, count))
        return parts[0]

    monkeypatch.setattr(Download, "read", interrupted)
    desk.restore(f"201 --file {path}", 130)
    assert desk.is_empty()


@pytest.mark.guide("emergencies/unpack-backup.md")
def test_other_storage_gets_the_commands_of_the_manual(
    desk: Desk, guide: Guide, tmp_path: Path
) -> None:
    desk.back_up(201, to="nas")
    desk.back_up(101, to="nas")
    saved = tmp_path / "guest" / CONF.lstrip("/")
    saved.parent.mkdir(parents=True)
    saved.write_text("old")
    subprocess.run(["tar", "-caf", "ct.tar.zst", "-C", "guest", "./"], cwd=tmp_path, check=True)

    printed = [desk.restore(f"{vmid} --file {CONF}", 1) for vmid in (201, 101)]
    blocks = [guide.take("tar "), guide.take("vma ")]

    for text, block in zip(printed, blocks, strict=True):
        volume = re.compile(r"vzdump-(\w+)-[\d_-]+")
        assert volume.sub(r"\1", block.splitlines()[0]) in volume.sub(r"\1", text)
    Shell(directory=desk.here).run(f"pvesm() {{ echo {tmp_path}/ct.tar.zst; }}\n{blocks[0]}")
    assert desk.files() == {CONF.lstrip("/"): "old"}


@pytest.mark.parametrize(
    "words",
    [
        "app --list",
        "app --file etc",
        "app --file /a/../b",
        "app --file /a --swap",
        "--all --file /a",
    ],
)
def test_options_that_do_not_fit_are_refused(
    words: str, capsys: pytest.CaptureFixture[str]
) -> None:
    code, _, err = qlop(capsys, "restore", *words.split())

    assert "--file" in err
    assert code == options.USAGE
