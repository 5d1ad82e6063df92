"""All checks pass on PVE 8.4: most with the default token beside production, the rest without.

Of the rest, only the night run has all. The other runs leave most of them to ``test_pve_9.py``.
"""

import pytest

from accept.catalog import CHECKS
from tests.accept import production
from tests.accept.bench import ADDRESSES, PVE_8, serving, three_nodes
from tests.accept.production import everything, foreign_writes
from tests.accept.results import assert_can_be_shared, assert_passed
from tests.sampling import sample_of

pytestmark = [pytest.mark.real, pytest.mark.timeout(1800)]

WITH_MORE_RIGHTS = {
    *("backup-job", "foreign-job", "adopted-swap", "restore", "replication", "lost-site"),
    *("firewall", "drain", "maintain", "ha", "power-cut"),
}
DIFFERENT_ON_PVE_8 = {"replication", "ha"}
"""Replication needs another privilege there, and PVE HA has groups instead of rules."""


def test_default_token_passes_its_checks_beside_production(tmp_path):
    options = f"--storage local-lvm --backup-storage nas --vlan 30 --test-bridge vmbr9 {ADDRESSES}"
    with production.in_production(tmp_path, PVE_8) as bench:
        bench.grant(options)
        production.add_files_of_another_run(bench)
        before = everything(bench)

        run = bench.accept(options, typed="y\n")

        assert_passed(run, {one.name for one in CHECKS} - WITH_MORE_RIGHTS)
        assert everything(bench) == before
    assert foreign_writes(bench) == []
    assert run.checks("not possible here") == WITH_MORE_RIGHTS
    assert (run.result["pve"], run.result["storages"]) == (PVE_8, ["lvmthin"])
    assert_can_be_shared(bench, run)


def test_checks_that_need_more_rights_pass_without_other_guests(tmp_path, pytestconfig):
    is_night = sample_of(pytestconfig).seed is None
    checks = WITH_MORE_RIGHTS if is_night else DIFFERENT_ON_PVE_8
    with serving(tmp_path, three_nodes(PVE_8)) as bench:
        options = (
            f"--storage tank --backup-storage vault {ADDRESSES} --disturb-nodes"
            f" {bench.power_switch} --yes --only {' '.join(checks)}"
        )
        bench.as_root("PUT", "/cluster/firewall/options", enable=1)
        bench.grant(options)
        before = everything(bench)

        run = bench.accept(options)

        assert_passed(run, checks)
        assert everything(bench) == before
    assert_can_be_shared(bench, run)
