"""Killed at any moment, scripts/accept changes nothing of others, and later removes its own things."""

import random
import re
import signal

import pytest

from tests.accept import production
from tests.accept.bench import ADDRESSES, Bench
from tests.accept.production import everything, foreign_writes
from tests.accept.results import assert_passed

pytestmark = [pytest.mark.real, pytest.mark.timeout(400)]

OPTIONS = f"--storage tank --backup-storage nas --test-bridge vmbr9 {ADDRESSES}"
MOMENTS = {
    "empty-vms": ("create", r"POST \S+/qemu .*900003"),
    "removal-of-empty-vms": ("create", r"DELETE \S+/900005"),
    "upload": ("create", r"POST \S+/upload"),
    "witness": ("create", r"POST \S+/qemu .*import-from"),
    "creation": ("create", r"POST \S+/lxc "),
    "conversion": ("clone", r"POST \S+/template"),
    "clone": ("clone", r"POST \S+/clone"),
    "migration": ("migration", r"POST \S+/migrate"),
    "moved-disk": ("replacement", r"POST \S+/move_"),
    "snapshot": ("snapshot", r"POST \S+/snapshot"),
    "backup-job": ("backup-job", r"POST /cluster/backup"),
    "backup": ("backup", r"POST \S+/vzdump"),
    "swap": ("swap", r"POST \S+/qemu .*'archive'"),
    "restore-test": ("restore-test", r"POST \S+/lxc .*'restore'"),
    "replication": ("replication", r"POST /cluster/replication"),
    "download": ("image-url", r"POST \S+/download-url"),
    "build": ("template", r"POST \S+/qemu .*import/qlop-"),
}
"""A check, and the call in it after which the kill comes, a random number of calls later."""
IN_CLEAN_UP = {
    "clone": r"POST \S+/status/stop",
    "swap": r"DELETE \S+:backup/",
    "replication": r"DELETE /cluster/replication",
}
"""After these kills, the clean-up is killed too."""
AS_ROOT = {"upload", "conversion", "moved-disk", "backup-job", "backup", "replication", "download"}
"""With the token of root, only the script itself protects the things of others."""
COLD = "creation"
"""In this kill, qlop is a child of the script, as on a real machine."""


@pytest.fixture(scope="module")
def bench(tmp_path_factory):
    with production.in_production(tmp_path_factory.mktemp("bench")) as found:
        found.grant(OPTIONS)
        production.add_files_of_another_run(found)
        yield found


def signal_after(bench: Bench, call: str, later: int, number: int = signal.SIGKILL):
    calls = []

    def count(request):
        if calls or re.match(call, f"{request.method} {request.path} {request.params}"):
            calls.append(request)
            if len(calls) == later + 1:
                bench.process.send_signal(number)

    return count


def kind_of(moment: str) -> str:
    """Return the group of a kill. Each run tries one kill of each group."""
    if moment == COLD:
        return "cold"
    return "twice" if moment in IN_CLEAN_UP else "root" if moment in AS_ROOT else "plain"


@pytest.mark.parametrize(
    "moment", [pytest.param(one, marks=pytest.mark.alternative(kind_of(one))) for one in MOMENTS]
)
def test_kill_leaves_nothing_after_the_next_command(bench, moment, pytestconfig):
    dice = random.Random(f"{pytestconfig.option.hypothesis_seed} {moment}")
    (check, call), before = MOMENTS[moment], everything(bench)
    command = f"{OPTIONS} --only {check}"
    if moment in AS_ROOT:
        command += f" {bench.root_token} --trust-token --jobs"

    for one in filter(None, (call, IN_CLEAN_UP.get(moment))):
        kill = signal_after(bench, one, dice.randrange(12))
        run = bench.accept(command, typed="y\n", after_call=kill, is_cold=moment == COLD)
        assert run.code == -signal.SIGKILL, run.output
        bench.wait(1)
        assert bench.processes() == []
        assert everything(bench) != before
    more, code, end = dice.choice([("--clean", 0, "Nothing is left"), ("", 2, "Begin?")])
    run = bench.accept(f"{command} {more}", typed="n\n")

    assert (run.code, end in run.output) == (code, True), run.output
    assert everything(bench) == before
    assert foreign_writes(bench) == []


def test_same_command_passes_after_a_kill(bench):
    before, command = everything(bench), f"{OPTIONS} --yes --only create"
    killed = bench.accept(command, after_call=signal_after(bench, r"POST \S+/start", 0))

    run = bench.accept(command)

    assert killed.code == -signal.SIGKILL
    assert_passed(run, {"create"})
    assert everything(bench) == before


def test_ctrl_c_cleans_up_at_once_and_is_no_pass(bench):
    before, interrupt = everything(bench), signal_after(bench, r"POST \S+/lxc ", 0, signal.SIGINT)

    run = bench.accept(f"{OPTIONS} --yes --only create", after_call=interrupt)

    assert (run.code, run.checks("not run")) == (130, {"create"}), run.output
    assert everything(bench) == before
    assert foreign_writes(bench) == []
