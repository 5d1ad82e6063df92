"""``qlop dump``, ``dumps`` and ``restore-dump`` have the daemon do what a person agreed to."""

import asyncio
import io
import json
import os
from datetime import timedelta
from pathlib import Path

import pytest

from qlop.cli import main, options
from qlop.model.features.dumps import (
    CheckRequest,
    DumpTask,
    RestoreRequest,
    TableRequest,
    TakeRequest,
)
from qlop.model.ids import GuestName
from qlop.ports import ErrorKind, PortError
from tests.cli.daemon import served
from tests.daemon.web.views import Obedient
from tests.reporting.render.worlds import NOW

pytestmark = pytest.mark.real


@pytest.fixture(autouse=True)
def _settings(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    for name in [name for name in os.environ if name.startswith("QLOP_")]:
        monkeypatch.delenv(name)
    (tmp_path / "qlop.yaml").write_text(f"journal: {tmp_path / 'journal.sqlite3'}\n")
    monkeypatch.setenv("QLOP_CONFIG", str(tmp_path / "qlop.yaml"))


def qlop(home: Path, control: Obedient, *arguments: str) -> int:
    async def run() -> int:
        async with served(home / "qlop.sock", control):
            return await asyncio.to_thread(main.outcome, arguments)

    return asyncio.run(run())


def test_dump_is_taken_by_the_daemon(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    control = Obedient()

    assert qlop(tmp_path, control, "dump", "lis") == 0
    ((request, by),) = control.dump_requests
    assert request == TakeRequest(dump="lis")
    assert "@" in by
    assert capsys.readouterr().out == (
        "verified: all rows of the dump lis were restored\n"
        "Only the number of rows is compared in lis.public.p.\n"
    )


def test_dump_that_fails_is_an_error(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    control = Obedient(dump_task_7=DumpTask(doing="", has_ended=True, problem="The disk is full."))

    assert qlop(tmp_path, control, "dump", "lis") == 1
    assert capsys.readouterr().err == "error: The disk is full.\n"


def test_refusal_of_the_daemon_is_an_error(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    control = Obedient(error=PortError(ErrorKind.NOT_FOUND, "No DatabaseDump is called lab."))

    assert qlop(tmp_path, control, "dump", "lab") == 1
    assert capsys.readouterr().err == "error: No DatabaseDump is called lab.\n"


@pytest.mark.parametrize(
    "command", [["dump", "lis"], ["dumps"], ["restore-dump", "lis", "--into", "x"]]
)
def test_without_a_daemon_the_page_on_restoring_by_hand_is_named(
    capsys: pytest.CaptureFixture[str], command: list[str]
) -> None:
    assert main.outcome(command) == 1
    assert (
        "docs/emergencies/only-a-dump.md shows how to restore a dump without qlop"
        in capsys.readouterr().err
    )


def test_dumps_are_listed(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert qlop(tmp_path, Obedient(), "dumps", "lis") == 0
    assert "2026-03-01 10:00:00 WIB  3.00 GiB" in capsys.readouterr().out

    qlop(tmp_path, Obedient(), "dumps", "--json")
    assert len(json.loads(capsys.readouterr().out)) == 4


class Keyboard(io.StringIO):
    def isatty(self) -> bool:
        return True


def restored(home: Path, *arguments: str, typed: str = "") -> RestoreRequest | None:
    """Return what the daemon is asked for by a restoration into the guest db."""
    control = Obedient()
    with pytest.MonkeyPatch.context() as patch:
        if typed:
            patch.setattr("sys.stdin", Keyboard(f"{typed}\n"))
        qlop(home, control, "restore-dump", *arguments, "--into", "db")
    asked = [sent for sent, _ in control.dump_requests if not isinstance(sent, CheckRequest)]
    if not asked:
        return None
    (request,) = asked
    assert isinstance(request, RestoreRequest)
    return request


def test_newest_verified_dump_is_restored(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    expected = RestoreRequest(
        dump="old-lis",
        began_at=NOW - timedelta(hours=53),
        into=GuestName("db"),
        databases=(("lis", "lis"),),
    )

    assert restored(tmp_path, "old-lis", "--yes") == expected
    assert (
        "A newer dump exists, but it is not verified. To use it: --at " in capsys.readouterr().err
    )


def test_restore_that_leaves_a_newer_dump_out_unasked_does_not_end_with_0(tmp_path: Path) -> None:
    command = ("restore-dump", "old-lis", "--into", "db", "--yes")

    assert qlop(tmp_path, Obedient(), *command) == options.HELD
    assert (
        qlop(tmp_path, Obedient(), *command, "--at", (NOW - timedelta(hours=53)).isoformat()) == 0
    )


@pytest.mark.parametrize(
    ("at", "hours_ago"),
    [
        ("2026-03-01 10:00", 5),
        ("2026-03-01 09:59", 29),
        ("2026-02-28T10:00", 29),
        ("2026-03-01 10:00:00 WIB", 5),
        ("2026-03-01T03:00Z", 5),
    ],
)
def test_time_is_that_of_the_site(tmp_path: Path, at: str, hours_ago: int) -> None:
    request = restored(tmp_path, "lis", "--at", at, "--yes")

    assert request is not None
    assert request.began_at == NOW - timedelta(hours=hours_ago)


def test_before_the_first_dump_nothing_can_be_restored(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert restored(tmp_path, "lis", "--at", "2026-01-01 00:00", "--yes") is None
    assert "There is no dump from 2026-01-01 00:00:00 WIB or before." in capsys.readouterr().err


def test_nothing_is_restored_without_the_name_of_the_guest(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert restored(tmp_path, "lis") is None
    assert "in a script, add --yes" in capsys.readouterr().err
    assert restored(tmp_path, "lis", typed="lis") is None
    assert restored(tmp_path, "lis", typed="db") is not None


def test_database_is_replaced_only_with_its_name(tmp_path: Path) -> None:
    wanted = ("lis", "--database", "lis", "--as", "lis2", "--replace")

    assert restored(tmp_path, *wanted, typed="db") is None
    request = restored(tmp_path, *wanted, typed="lis2")
    assert request is not None
    assert (request.databases, request.replace) == ((("lis", "lis2"),), True)


def test_each_named_database_is_restored(tmp_path: Path) -> None:
    both = ("lis", "--yes", "--database", "lis", "--database", "lab")

    assert restored(tmp_path, *both).databases == (("lis", "lis"), ("lab", "lab"))
    assert restored(tmp_path, *both, "--as", "copy") is None


def test_yes_replaces_only_a_database_that_the_command_names(tmp_path: Path) -> None:
    assert restored(tmp_path, "lis", "--yes") is not None
    assert restored(tmp_path, "lis", "--replace", "--yes") is None
    assert restored(tmp_path, "lis", "--replace", "--yes", "--database", "lis").replace


@pytest.mark.parametrize("words", ["--table lis.public.p", "--database lis --table public.p"])
def test_table_needs_no_other_option(tmp_path: Path, words: str) -> None:
    control = Obedient()

    assert qlop(tmp_path, control, "restore-dump", "lis", *words.split()) == 0
    assert [request for request, _ in control.dump_requests] == [
        TableRequest(
            dump="lis", began_at=NOW - timedelta(hours=5), database="lis", table="public.p"
        )
    ]


@pytest.mark.parametrize(
    ("words", "error"),
    [
        ("--table p", "begins with no database of the dumps: lis."),
        ("--table lis.p --replace", "can't be used with"),
        ("--yes", "--into is required"),
    ],
)
def test_wrong_options_for_a_table_ask_the_daemon_for_nothing(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], words: str, error: str
) -> None:
    control = Obedient()

    assert qlop(tmp_path, control, "restore-dump", "lis", *words.split()) != 0
    assert error in capsys.readouterr().err
    assert not control.dump_requests
