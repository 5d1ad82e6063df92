"""A qlop with a broken rule fails the check of that rule."""

import re

import pytest

from tests.accept.bench import ADDRESSES, serving
from tests.accept.broken_qlop import RULES
from tests.accept.production import everything
from tests.accept.results import assert_can_be_shared

pytestmark = [pytest.mark.real, pytest.mark.timeout(400)]

NOTICED_BY = {
    "reboot-without-approval": ("reboot", "was restarted"),
    "position-taken-as-slot": ("list-edit", "does not name the slot"),
    "removed-key-kept": ("revert", "does not ask about"),
    "written-before-approval": ("crash", "unapproved pending values: memory"),
    "deleted-guest-recreated": ("restore", "was created again"),
    "persistent-disk-not-moved": ("replacement", "the persistent disk is ''"),
    "mount-point-not-in-backup": ("backup", r"the data disk of \S+-container\d* is ''"),
    "rollback-keeps-disks": ("rollback", r"the system disk of \S+ is '\w+', but should be"),
}


def hurry_when_nothing_happens(bench):
    """Return a hook that makes the wait of a failing check cheap: it gets fewer cycles."""

    def choose_tick(_):
        last = max((task.start_at for task in bench.world.tasks.values()), default=bench.world.now)
        bench.pacer.tick_s = 30 if bench.world.now - last > 60 else 1

    return choose_tick


@pytest.mark.parametrize(
    "rule",
    [pytest.param(one, marks=pytest.mark.alternative(n // 4)) for n, one in enumerate(RULES)],
)
def test_broken_rule_fails_its_check_and_leaves_a_log(rule, tmp_path):
    check, complaint = NOTICED_BY[rule]
    options = f"--storage local-lvm --backup-storage vault --restore-deleted {ADDRESSES} --yes --only {check}"
    with serving(tmp_path, broken=rule) as bench:
        bench.prepare_for_root()
        before = everything(bench)

        run = bench.accept(options, after_call=hurry_when_nothing_happens(bench))

        assert (run.code, run.checks("failed")) == (1, {check}), run.output
        assert everything(bench) == before
    log = (run.folder / f"01-{check}.log").read_text()
    assert re.search(f"FAILED: .*{complaint}", run.output), run.output
    assert re.search(complaint, log)
    assert "daemon started" in log
    assert "send result.json and the logs" in run.output
    assert_can_be_shared(bench, run)
