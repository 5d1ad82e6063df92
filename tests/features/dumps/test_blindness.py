"""The law of blindness for the storage of dumps, and the choice of a dump.

Each read of a command fails once, and for good. The result is the same, or it names the fault.
"""

import asyncio
import itertools
import shutil
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path
from types import SimpleNamespace
from zoneinfo import ZoneInfo

import pytest

from qlop.cli.client import daemon_client
from qlop.cli.commands.features.dumps import restore_dump
from qlop.cli.recovery.dumps import verified_dumps
from qlop.features.dumps.run import process, worker
from qlop.features.dumps.run.archive import DumpFolder
from qlop.features.dumps.run.directory import Directory
from qlop.features.dumps.run.job import RemoveExpired
from qlop.features.dumps.show import dumps as shown
from qlop.model.archives.retention import Retention
from qlop.model.features.dumps import LocalFolder
from qlop.model.messages.command_error import CommandError
from qlop.model.text.line import Tone
from qlop.ports import ErrorKind, PortError
from tests.features.dumps.run.test_runner import ACCESS, DUMP, site
from tests.features.dumps.test_archive import NOW, add, dump

pytestmark = pytest.mark.real

FAULT = "the NAS has failed"
SMALL = "Database lis has 0 rows in the dump instead of 1,000."


@dataclass
class Nas:
    """Three dumps, and a daemon. Of the calls to the storage, those in ``failing`` fail."""

    root: Path
    failing: range = range(0)
    calls: int = 0
    has_daemon: bool = True

    def fill(self, **newest: str) -> None:
        """Begin again. The daemon has read nothing yet."""
        self.failing = range(0)
        desired = replace(DUMP, to=LocalFolder(path=str(self.root)), keep=Retention(last=2))

        async def started():
            return site(desired=desired, access=replace(ACCESS, locks=self.root))

        self.site = asyncio.run(started())
        self.site.runner.do, self.site.runner.clock = worker.run, SimpleNamespace(now=lambda: NOW)
        path = f"{self.site.source().desired.cluster.name}/{DUMP.name}"
        self.folder, saved = self.root / path, self.root / "saved"
        if not saved.exists():
            folder = DumpFolder(Directory(self.root), "saved", lambda: NOW)
            add(folder, dump(2), dump(1), replace(dump(0), **newest))
        shutil.copytree(saved, self.folder, dirs_exist_ok=True)

    def job(self, *steps: RemoveExpired) -> str:
        runner = self.site.runner
        return asyncio.run(runner._job(runner._wanted()[0], steps)).problem  # noqa: SLF001

    def ask(self, *_: object) -> daemon_client.DaemonReply | None:
        if not self.has_daemon:
            return None
        self.job()
        return self.reply()

    def reply(self, *_: object) -> daemon_client.DaemonReply:
        found = self.site.runner.statuses()
        lines = shown.dumps_lines(found, NOW)
        return daemon_client.DaemonReply(document=shown.dumps_document(found), lines=lines)


@pytest.fixture
def nas(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Nas:
    found, real = Nas(tmp_path), Directory._call  # noqa: SLF001

    async def call(directory, function, *args, **options):
        result = await real(directory, function, *args, **options)
        found.calls += 1
        if found.calls in found.failing:
            getattr(result, "close", bool)()
            raise PortError(ErrorKind.TRANSIENT, FAULT)
        return result

    monkeypatch.setattr(Directory, "_call", call)
    monkeypatch.setattr(worker, "_now", lambda: NOW)
    monkeypatch.setattr(process, "run", worker.run)
    monkeypatch.setattr(daemon_client, "ask", found.ask)
    return found


def listed(nas: Nas) -> object:
    spans = [span for line in daemon_client.ask(nas.root, "dumps").lines for span in line]
    text = "".join(span.text for span in spans)
    if "no verified" not in text and all(span.tone is not Tone.GOOD for span in spans):
        raise CommandError(text)
    return text


def restored(nas: Nas, at: str | None = None) -> object:
    return restore_dump.chosen_dump(DUMP.name, nas.root, at)[0]["began_at"]


def offered(nas: Nas) -> object:
    settings = SimpleNamespace(guest_ssh=ACCESS.guests, dumps=ACCESS.dumps, journal=nas.root / "j")
    found = verified_dumps.read(settings, nas.root, nas.site.source(), are_needed=True)
    return [one.at for one in found[DUMP.guest][DUMP.name] if not one.problem]


def offered_without_daemon(nas: Nas) -> object:
    nas.has_daemon = False
    return offered(nas)


def retention(nas: Nas) -> object:
    wanted = sorted(nas.folder.glob("2*"))[1:]
    problem = nas.job(RemoveExpired())
    assert sorted(nas.folder.glob("2*"))[-2:] == wanted
    if problem:
        raise CommandError(problem)
    return sorted(nas.folder.glob("2*"))


Command = Callable[[Nas], object]
CHOICES = [restored, offered, offered_without_daemon]


def outcome(command: Command, nas: Nas) -> object:
    try:
        return command(nas)
    except CommandError as error:
        return FAULT if FAULT in str(error) else str(error)


@pytest.mark.parametrize("command", [listed, *CHOICES, retention])
def test_failed_read_changes_nothing_or_is_named(nas: Nas, command: Command) -> None:
    nas.fill()
    nas.calls = 0
    expected = command(nas)
    assert nas.calls > 10

    for first, length in itertools.product(range(1, nas.calls + 1), (1, 1000)):
        nas.fill()
        if first % 2:  # The daemon has a list without the newest dump.
            newest = max(nas.folder.glob("2*"))
            hidden = newest.rename(nas.root / "hidden")
            nas.job()
            hidden.rename(newest)
        nas.calls, nas.failing = 0, range(first, first + length)

        assert outcome(command, nas) in (expected, FAULT), nas.failing


@pytest.mark.parametrize("command", [listed, restored, offered])
def test_daemon_that_has_just_started_does_not_say_that_no_dump_exists(
    nas: Nas, monkeypatch: pytest.MonkeyPatch, command: Command
) -> None:
    nas.fill()
    monkeypatch.setattr(daemon_client, "ask", nas.reply)

    with pytest.raises(CommandError, match="not read the folder yet"):
        command(nas)


@pytest.mark.parametrize("command", CHOICES)
@pytest.mark.parametrize("file", ["dump.json", "accounts.zst.age"])
def test_newer_dump_without_a_file_is_named(
    nas: Nas, capsys: pytest.CaptureFixture[str], command: Command, file: str
) -> None:
    nas.fill()
    (max(nas.folder.glob("2*")) / file).unlink()

    command(nas)

    assert "2026-12-19" in capsys.readouterr().err


def test_small_dump_is_restored_only_by_its_time(nas: Nas) -> None:
    nas.fill(small=SMALL)

    with pytest.raises(CommandError, match=SMALL) as refusal:
        restored(nas)

    times = refusal.value.remedy.split('"')[1::2]
    assert [str(restored(nas, at))[:10] for at in times] == ["2026-12-19", "2026-12-18"]


@pytest.mark.parametrize(
    ("typed", "second"),
    [("10:00:00", "00"), ("10:00:39", "00"), ("10:00", "40"), ("10:00+00:00", "40")],
)
def test_time_with_seconds_does_not_mean_its_whole_minute(monkeypatch, typed, second) -> None:
    dumps = [{"began_at": f"2026-12-19T10:00:{one}+00:00"} for one in ("00", "40")]
    monkeypatch.setattr(restore_dump.dump_tasks, "dumps_of", lambda *_: (dumps, ZoneInfo("UTC")))

    chosen, _, _ = restore_dump.chosen_dump(DUMP.name, Path(), f"2026-12-19 {typed}")

    assert chosen["began_at"] == f"2026-12-19T10:00:{second}+00:00"


def test_intact_database_is_restored_from_a_dump_with_a_small_one(nas: Nas) -> None:
    nas.fill(small=SMALL, small_databases={"copy": SMALL})

    chosen, _, _ = restore_dump.chosen_dump(DUMP.name, nas.root, None, "lis")

    assert str(chosen["began_at"])[:10] == "2026-12-19"
    with pytest.raises(CommandError, match=SMALL):
        restore_dump.chosen_dump(DUMP.name, nas.root, None, "copy")
