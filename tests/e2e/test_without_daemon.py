"""On one site, a command gives the same answer with and without a daemon."""

import contextlib
import re
import subprocess
import sys
from datetime import UTC, datetime, timedelta

import pytest

from pvesim.cluster_spec import GuestSpec
from qlop.adapters.journal.sqlite import SqliteJournal
from qlop.model.features import restore_tests
from qlop.model.features.healing import StepDue
from tests.e2e import served
from tests.e2e.served import managed_vm, service
from tests.upkeep.lease.contest import set_lease

pytestmark = [pytest.mark.real, pytest.mark.slow]  # the daemon runs as a process

ANSWERS = {
    "status": "1/1 guests",
    "status --all": "pve3",
    "status --since 3d": "since",
    "status --unmanaged": "payroll",
    "backups": "nas",
    "healing": "tcp :80",
    "restore-test report": "passed",
    "history": "stocktaking",
    "history --all --since 1d": "stocktaking",
    "history 10000": "reset was due",
    "explain web": "10000",
    "plan": "nothing to do",
}
"""The commands, each with a part of its text."""
ERRORS = {
    "status --since never": 64,
    "explain wep": 1,
    "accept nobody -r why": 1,
    "revoke nobody": 1,
}

OF_THE_MOMENT = re.compile(
    r"""
    "(at|cycle|acting|done_since|(observed|reconciled|read|seen)_at)":\s\S+
    | (now|since)\s[\d-]+\s[\d:]+
    | \b(\d+[dhms])+\s(ago|old|left)
    | \d+%
    """,
    re.VERBOSE,
)
"""When and by whom the cluster was read, ages, and the load of the nodes."""


def add_old_records(site):
    at = datetime.now(UTC) - timedelta(days=2)
    web = {"at": at, "service": "web", "index": 1}
    tested = restore_tests.RestoreTested(
        **web, vmid=9900, name="web", run="weekly", backup="nas:backup/x", taken_at=at, begun_at=at,
        result=restore_tests.TestResult.PASSED, took=timedelta(minutes=3),
    )  # fmt: skip
    with contextlib.closing(SqliteJournal(site.journal)) as journal:
        journal.append(StepDue(**web, subject="web", check="tcp :80", step="reset"))
        journal.append(tested)


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    home = tmp_path_factory.mktemp("both")
    unmanaged = GuestSpec(vmid=100, node="pve2", config={"name": "payroll"})
    with served.serve_site(home, served.spec(managed_vm("web", 10000), unmanaged)) as found:
        set_lease(found.cluster)
        found.declare(service("web", backup='{schedule: "02:30", storage: nas}'))
        add_old_records(found)
        found.confirm_missing()
        found.do("backup 10000 nas")
        assert found.qlop("apply").returncode == 0
        assert found.qlop("suspend", "--all", "--for", "9d", "-r", "stocktaking").returncode == 0
        yield found


@pytest.fixture(scope="module")
def both(site):
    """Return a function that runs a command with the daemon, and then without its socket."""
    # A command never reads SMART, because that wakes disks.
    with served.run_daemon(site, QLOP_READ_SMART="false") as daemon:
        served.wait_until(daemon.is_converged)
        served.wait_until(lambda: '"thin-metadata"' in daemon.get("/status")[1])
        served.wait_until(lambda: '"good"' in daemon.get("/backups")[1])
        served.wait_until(lambda: not re.search(r'"snapshots": ?null', daemon.get("/status")[1]))
        yield lambda words: (
            site.qlop(*words.split()),
            site.qlop(*words.split(), QLOP_SOCKET=str(site.home / "none")),
        )


def lasting(text):
    """Return the words of an answer that do not depend on its moment."""
    return OF_THE_MOMENT.sub("", " ".join(text.split())).split()


@pytest.mark.parametrize("form", ["", "--json"])
@pytest.mark.parametrize("words", ANSWERS)
def test_answer_is_the_same(both, words, form):
    asked, alone = both(f"{words} {form}")

    assert (asked.returncode, alone.returncode) == (0, 0), asked.stderr + alone.stderr
    assert lasting(alone.stdout) == lasting(asked.stdout)
    assert alone.stdout[0] in "[{" if form else ANSWERS[words] in alone.stdout


@pytest.mark.parametrize("words", ERRORS)
def test_error_is_the_same(both, words):
    """The daemon has a hint after a semicolon, and a command in a line of its own."""
    asked, alone = both(words)

    assert asked.returncode == alone.returncode == ERRORS[words]
    assert alone.stderr.replace(";", "").split() == asked.stderr.replace(";", "").split()


@pytest.mark.parametrize("words", ["status", "backups"])
def test_command_says_that_no_daemon_has_answered(both, words):
    assert ["no daemon answers" in one.stderr for one in both(words)] == [False, True]


@pytest.mark.parametrize("words", ["explain payroll", "history payroll"])
def test_note_about_a_name_is_printed_once(both, words):
    note = "qlop does not manage guest 100 (payroll)."

    assert [(one.stdout.count(note), one.stderr.count(note)) for one in both(words)] == [
        (1, 0),
        (0, 1),
    ]


@pytest.mark.parametrize(
    ("words", "setting"),
    [
        ("history", "QLOP_ORDERS"),
        ("history", "QLOP_JOURNAL"),
        ("healing", "QLOP_JOURNAL"),
        ("restore-test report", "QLOP_JOURNAL"),
    ],
)
def test_damaged_file_is_an_error_without_a_daemon(site, tmp_path, words, setting):
    file = tmp_path / "damaged"
    file.write_text("This is no database.")

    done = site.qlop(*words.split(), QLOP_SOCKET=str(site.home / "none"), **{setting: str(file)})

    assert (done.returncode, done.stdout, str(file) in done.stderr) == (1, "", True)


@pytest.mark.parametrize("words", ["status", "backups", "explain web"])
def test_invalid_manifests_are_an_error_without_a_daemon(site, tmp_path, words):
    (tmp_path / "all.yaml").write_text("kind: [")

    assert site.qlop(*words.split(), "--fresh", QLOP_DESIRED_STATE=str(tmp_path)).returncode == 1


@pytest.mark.parametrize(
    ("words", "slow"),
    [
        ("status", "aiohttp"),
        ("explain web", "aiohttp"),
        ("history", "aiohttp qlop.cycle.planner"),
        ("healing", "aiohttp qlop.model.status.status"),
        ("import --vmid 100", "aiohttp qlop.cycle.controller.cycle qlop.cycle.planner.planner"),
    ],
)
def test_route_brings_no_slow_import(site, words, slow):
    done = subprocess.run(
        [sys.executable, "-X", "importtime", "-m", "qlop", *words.split(), "--json"],
        env=served.clean_environment({**site.environment, "QLOP_SOCKET": str(site.home / "none")}),
        capture_output=True,
        text=True,
        check=True,
    )

    imported = {line.rpartition("|")[2].strip() for line in done.stderr.splitlines()}
    assert "qlop.cli.main" in imported
    assert imported & {*slow.split()} == set()
