"""Faults that once broke the law are tried in each run. A reader that hides errors breaks it."""

import re
from collections.abc import Callable
from functools import partial

import pytest

from qlop.adapters.pve.reads import api_reads
from qlop.model.reading import Known
from tests.laws.blindness import bad_days, blind_story, law
from tests.laws.blindness.blind_api import Fault, Mode

pytestmark = pytest.mark.slow  # Each test runs qlop twice.


def _command(day: str, command: str) -> law.Run:
    return partial(bad_days.run, day, command)


def _story(name: str) -> law.Run:
    return partial(blind_story.run, name)


RESTORE_TEST = _command("usual day", "restore-test db --wait")
CONFIRM = _command("lost journal", "confirm-missing --yes")
KNOWN = {
    "backups are not listed": (_command("usual day", "backups"), "GET /storage$", Mode.TIMEOUT),
    "copy is unreadable": (RESTORE_TEST, "9900/pending", Mode.FOR_GOOD),
    "VMIDs of copies are unknown": (RESTORE_TEST, "content vmid=9900", Mode.FOR_GOOD),
    "copy to delete is unreadable": (
        _command("test copy", "test-copy db --delete --wait"),
        "9900/config",
        Mode.FOR_GOOD,
    ),
    "task is unreadable": (_command("usual day", "backup db --wait"), "UPID", Mode.FOR_GOOD),
    "task of the daemon is unreadable": (_story("guest-crashes"), "UPID", Mode.FOR_GOOD),
    "mode of PVE HA is unreadable": (
        _story("drain-with-a-replicated-ha-guest"),
        "manager_status",
        Mode.FOR_GOOD,
    ),
    "backup of a lost guest is unreadable": (
        _story("journal-lost-and-a-guest-deleted"),
        "extractconfig",
        Mode.FOR_GOOD,
    ),
    "backup of a lost site is unreadable": (
        _command("lost site", "restore --all --yes --old-servers-off"),
        "extractconfig",
        Mode.ONCE,
    ),
    "no task shows a new backup": (_story("retention-mistyped"), "cluster/tasks", Mode.FOR_GOOD),
    "no job can be made": (_story("retention-mistyped"), "cluster/backup", Mode.FOR_GOOD),
    "power of a copy is unknown": (_story("restore-test-passes"), "9900/status", Mode.WHOLE_KIND),
    "new guest is slow": (_story("backups-of-a-deleted-guest"), "10002/config", Mode.TIMEOUT),
    "guests are not listed": (_command("usual day", "backups db"), "resources", Mode.FOR_GOOD),
    "guest on the list is unreadable": (CONFIRM, "10001/pending", Mode.FOR_GOOD),
    "tasks of one node are unreadable": (CONFIRM, "pve2/tasks .*userfilter", Mode.FOR_GOOD),
    "storage with the newest backup is silent": (
        _command("lost guest", "restore db --no-wait"),
        "pbs/content content=backup vmid",
        Mode.FOR_GOOD,
    ),
}
"""The run, a pattern for the first read that fails, and how it fails."""


def _violations(
    run: law.Run, pattern: str, mode: Mode, before_fault: Callable[[], None] = lambda: None
) -> list[str]:
    seeing = run(None)
    read = next(read for read in seeing.api.reads if re.search(pattern, read.text))
    before_fault()
    return law.violations(run, seeing, Fault(read, mode))


@pytest.mark.parametrize("name", KNOWN)
def test_law_holds_for_a_known_fault(name: str) -> None:
    assert _violations(*KNOWN[name]) == []


@pytest.mark.parametrize(
    ("name", "pattern"),
    [
        pytest.param("purged-guest-in-ha-restored", "ha/rules", id="HA rules are outdated"),
        pytest.param("user-data-has-a-typo", "10000/config", id="replaced guest is unreadable"),
    ],
)
def test_law_holds_whenever_a_read_begins_to_fail(name: str, pattern: str) -> None:
    run = _story(name)
    seeing = run(None)
    faults = [Fault(read, Mode.FOR_GOOD) for read in seeing.api.reads if pattern in read.text]

    assert len(faults) > 1
    assert [text for fault in faults for text in law.violations(run, seeing, fault)] == []


@pytest.mark.parametrize(
    ("run", "pattern", "found"),
    [
        pytest.param(_command("usual day", "backups web"), "nas/content", "0 backups", id="none"),
        pytest.param(
            _command("lost guest", "restore db --no-wait"), "pbs/.*vmid", "from nas", id="order"
        ),
        pytest.param(
            _story("journal-lost-and-a-guest-deleted"),
            "extractconfig",
            "creates db",
            id="daemon",
        ),
    ],
)
def test_law_is_broken_by_a_reader_that_takes_an_error_for_an_empty_answer(
    run: law.Run, pattern: str, found: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    read = api_reads.read

    async def careless(*arguments: object) -> Known:
        answer = await read(*arguments)
        nothing = "memory: 512" if pattern == "extractconfig" else []
        return answer if isinstance(answer, Known) else Known(nothing)

    broken = _violations(
        run, pattern, Mode.FOR_GOOD, lambda: monkeypatch.setattr(api_reads, "read", careless)
    )

    assert [text for text in broken if found in text], broken
