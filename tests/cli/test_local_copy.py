"""An archive from a backup is unpacked completely, and only inside its folder."""

import io
import os
import stat
import tarfile
import tracemalloc
from compression import zstd
from pathlib import Path, PurePosixPath

import pytest

from qlop.cli.printing.terminal import CommandError
from qlop.cli.recovery.single_files import local_copy
from qlop.cli.recovery.single_files.saved_tree import IncompleteError

END = bytes(1024)


def entry(
    name: str,
    kind: bytes = tarfile.REGTYPE,
    link: str = "",
    mode: int = 0o644,
    data: bytes = b"text",
) -> bytes:
    member = tarfile.TarInfo(name)
    data = data if kind == tarfile.REGTYPE else b""
    member.type, member.linkname, member.mode, member.mtime = kind, link, mode, 1000
    member.size, member.uid = len(data), 33
    return member.tobuf(tarfile.GNU_FORMAT) + data + bytes(-len(data) % 512)


def link(name: str, target: str) -> bytes:
    return entry(name, tarfile.SYMTYPE, target)


def folder(name: str, mode: int = 0o755) -> bytes:
    return entry(name, tarfile.DIRTYPE, mode=mode)


def unpack(root: Path, packed: bytes, *, has_end_mark: bool = True) -> local_copy.Unpacked:
    with local_copy.staged(root / "app") as path:
        return local_copy.unpack(
            io.BytesIO(packed).read,
            path,
            in_guest=PurePosixPath("/etc/app"),
            has_top=True,
            has_end_mark=has_end_mark,
            on_bytes=lambda _: None,
        )


def archive(*entries: bytes) -> bytes:
    return zstd.compress(b"".join([folder("app"), *entries, END]))


@pytest.mark.parametrize(
    "entries",
    [
        [entry("app/../../outside")],
        [entry("../outside")],
        [entry("/outside")],
        [link("app/a", "../.."), entry("app/a/outside")],
        [link("app/a", "."), entry("app/a/outside")],
        [link("app/a", "../.."), link("app/a/outside", "b")],
        [entry("app/a", tarfile.LNKTYPE, "app/../../secret")],
        [link("app/a", "../.."), entry("app/b", tarfile.LNKTYPE, "app/a/secret")],
    ],
)
def test_name_that_leads_outside_is_refused(tmp_path: Path, entries: list[bytes]) -> None:
    (tmp_path / "secret").touch()

    with pytest.raises(CommandError, match="could lead outside"):
        unpack(tmp_path, archive(*entries))

    assert [path.name for path in tmp_path.iterdir()] == ["secret"]


def test_file_is_not_written_through_a_link_of_the_same_name(tmp_path: Path) -> None:
    (tmp_path / "secret").write_text("mine")

    unpack(tmp_path, archive(link("app/a", "../../secret"), entry("app/a")))

    assert (tmp_path / "secret").read_text() == "mine"
    assert (tmp_path / "app/a").read_text() == "text"


def test_only_links_that_stay_inside_are_created(tmp_path: Path) -> None:
    targets = {"near": "../a", "absolute": "/etc/app/a", "up": "..", "chain": "up/.."}
    outside = {"far": "/etc/passwd", "parent": "../..", "neighbour": "/etc/app2"}
    links = (link(f"app/d/{name}", target) for name, target in (targets | outside).items())

    done = unpack(tmp_path, archive(entry("app/a"), folder("app/d"), *links))

    found = {path.name: path.resolve() for path in (tmp_path / "app/d").iterdir()}
    assert found.keys() == targets.keys()
    assert found["near"] == found["absolute"] == tmp_path / "app/a"
    assert all(path.is_relative_to(tmp_path / "app") for path in found.values())
    assert {name.name for name in done.left_out} == outside.keys()


def test_modes_times_and_hard_links_are_kept_but_nothing_that_gives_rights(tmp_path: Path) -> None:
    entries = (
        folder("app/d", 0o1550),
        entry("app/d/run", mode=0o6750),
        entry("app/same", tarfile.LNKTYPE, "app/d/run"),
        entry("app/disk", tarfile.BLKTYPE),
    )

    done = unpack(tmp_path, archive(*entries))

    found = [(tmp_path / name).stat() for name in ("app", "app/d", "app/d/run")]
    assert [stat.S_IMODE(one.st_mode) for one in found] == [0o700, 0o750, 0o750]
    assert [(one.st_mtime, one.st_uid) for one in found[1:]] == [(1000, os.geteuid())] * 2
    assert (tmp_path / "app/same").samefile(tmp_path / "app/d/run")
    assert done.left_out == {PurePosixPath("disk"): "a device or a pipe"}


def test_link_to_a_folder_in_a_vm_becomes_that_folder(tmp_path: Path) -> None:
    unpack(tmp_path, zstd.compress(link("app", "../b") + entry("app/a")), has_end_mark=False)

    assert (tmp_path / "app/a").read_text() == "text"


TWO = folder("app") + entry("app/a") + entry("app/b")


@pytest.mark.parametrize(
    ("packed", "has_end_mark"),
    [
        (b"", False),
        (zstd.compress(b""), False),
        (b"not zstd", False),
        (zstd.compress(TWO + END)[:-1], True),
        (zstd.compress(TWO), True),
        (zstd.compress(TWO[:-510]), False),
        (zstd.compress(TWO[:-700]), False),
        (zstd.compress(TWO + b"x" * 512 + entry("app/c")), False),
    ],
    ids=["nothing", "no tar", "no zstd", "frame", "end mark", "content", "header", "damage"],
)
def test_cut_archive_leaves_nothing(tmp_path: Path, packed: bytes, *, has_end_mark: bool) -> None:
    with pytest.raises(IncompleteError):
        unpack(tmp_path, packed, has_end_mark=has_end_mark)

    assert [*tmp_path.iterdir()] == []


def test_large_file_is_not_held_in_memory(tmp_path: Path) -> None:
    packed = archive(entry("app/large", data=b"x" * (32 << 20)))
    tracemalloc.start()
    try:
        unpack(tmp_path, packed)
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()

    assert (tmp_path / "app/large").stat().st_size == 32 << 20
    assert peak < 4 << 20


def test_file_that_appears_during_the_download_is_not_overwritten(tmp_path: Path) -> None:
    def download() -> None:
        with local_copy.staged(tmp_path / "a") as path:
            path.write_text("old")
            (tmp_path / "a").write_text("mine")

    with pytest.raises(FileExistsError):
        download()

    assert {path.name: path.read_text() for path in tmp_path.iterdir()} == {"a": "mine"}
