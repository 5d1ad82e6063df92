"""The thin client gives the answers of the complete command line, and imports almost nothing."""

import subprocess
import sys
from collections.abc import Iterator

import pytest

from tests.e2e import served
from tests.e2e.served import Site, managed_vm, service

pytestmark = [pytest.mark.real, pytest.mark.slow]  # the daemon runs as a process

HEAVY = {"typer", "rich.console", "pydantic", "asyncio", "asyncssh", "prometheus_client", "yaml"}


@pytest.fixture(scope="module")
def site(tmp_path_factory) -> Iterator[Site]:
    home = tmp_path_factory.mktemp("thin")
    with served.serve_site(home, served.spec(managed_vm("web", 10000))) as found:
        found.declare(service("web"))
        found.confirm_missing()
        with served.run_daemon(found) as daemon:
            served.wait_until(daemon.is_converged)
            yield found


def started(site, *arguments, **settings):
    """Return the exit code, the output and the imported libraries of a new process."""
    done = subprocess.run(
        [sys.executable, "-X", "importtime", "-m", "qlop", *arguments],
        env=served.clean_environment({**site.environment, **settings}),
        capture_output=True,
        text=True,
        check=False,
    )
    imported = {line.rpartition("|")[2].strip() for line in done.stderr.splitlines()}
    return done.returncode, done.stdout, imported & HEAVY


@pytest.mark.parametrize("words", ["--version", "history", "history web", "plan"])
def test_answer_is_that_of_the_complete_command_line(site, words):
    expected = site.qlop(*words.split())

    assert started(site, *words.split()) == (0, expected.stdout, set())


@pytest.mark.parametrize("words", ["status", "explain web"])
def test_colors_are_only_for_a_terminal(site, words):
    code, text, heavy = started(site, *words.split(), "-c", site.environment["QLOP_CONFIG"])

    assert (code, heavy, "match" in text, "\x1b" in text) == (0, set(), True, False)
    assert "\x1b[" in started(site, *words.split(), FORCE_COLOR="1")[1]


def test_error_comes_from_the_complete_command_line(site):
    assert started(site, "explain", "wep")[:2] == (1, "")


def test_each_plan_of_a_clone_shows_only_its_own_edit(site, tmp_path):
    (file,) = site.desired.iterdir()
    same, edited = file.read_text(), tmp_path / file.name
    results = []
    for text in (served.PREAMBLE + service("web", memory="3GiB"), "kind: [", f"{same}# same\n"):
        edited.write_text(text)
        code, output, heavy = started(site, "plan", str(tmp_path))
        results.append((code, "memory" in output, heavy))

    assert results == [(2, True, set()), (1, False, set()), (0, False, set())]


def test_plan_without_a_daemon_imports_nothing_for_changes(site):
    code, _, heavy = started(site, "plan", "--fresh")

    assert (code, heavy & {"asyncssh", "prometheus_client"}) == (0, set())


@pytest.mark.parametrize("daemon", [(), ("--fresh",)])
def test_strict_plan_fails_a_shrinking_disk_but_no_good_change(site, tmp_path, daemon):
    def codes(**changes):
        (tmp_path / "all.yaml").write_text(served.PREAMBLE + service("web", **changes))
        runs = (site.qlop("plan", str(tmp_path), *daemon, *more) for more in ((), ("--strict",)))
        return [run.returncode for run in runs]

    assert codes(memory="3GiB") == [2, 2]
    assert codes(disks="[{slot: scsi0, storage: nas, format: qcow2, size: 512MiB}]") == [2, 3]
