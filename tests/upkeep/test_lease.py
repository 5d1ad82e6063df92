"""Only one process has the lease, and the kernel releases it when the process ends."""

import os
from pathlib import Path

import pytest

from qlop.upkeep.lease.file_lease import FileLease


def test_only_one_process_has_the_lease(tmp_path: Path) -> None:
    one, other = FileLease(tmp_path / "lease"), FileLease(tmp_path / "lease")

    assert [one.acquire(), other.acquire()] == [True, False]
    assert [other.acquire(), one.acquire()] == [False, True]


def test_process_can_take_its_own_lease_again(tmp_path: Path) -> None:
    one = FileLease(tmp_path / "lease")

    assert [one.acquire(), one.acquire()] == [True, True]


def test_released_lease_is_free(tmp_path: Path) -> None:
    one, other = FileLease(tmp_path / "lease"), FileLease(tmp_path / "lease")
    one.acquire()
    one.release()
    one.release()

    assert other.acquire()
    assert not one.acquire()


def test_other_users_can_not_read_the_file(tmp_path: Path) -> None:
    FileLease(tmp_path / "lease").acquire()

    assert os.stat(tmp_path / "lease").st_mode & 0o077 == 0  # noqa: PTH116 - the plain call


def test_file_that_can_not_be_opened_is_an_error(tmp_path: Path) -> None:
    with pytest.raises(OSError, match="lease"):
        FileLease(tmp_path / "missing" / "lease").acquire()
