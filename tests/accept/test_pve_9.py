"""All checks pass on PVE 9 with ZFS, a backup server and a VLAN.

Only the night run has all. The other runs leave out those that ``test_pve_8.py`` runs with the
default token, and the replication, which ``test_sites.py`` runs on PVE 9.
"""

import pytest

from accept.catalog import CHECKS
from tests.accept.bench import ADDRESSES, PVE_9, serving
from tests.accept.production import everything
from tests.accept.results import assert_can_be_shared, assert_passed
from tests.accept.test_pve_8 import WITH_MORE_RIGHTS
from tests.sampling import sample_of

pytestmark = [pytest.mark.real, pytest.mark.timeout(1800)]


def test_all_checks_pass_on_a_cluster_whose_nodes_may_be_disturbed(tmp_path, pytestconfig):
    checks, only = {one.name for one in CHECKS} - {"scheduled-backup"}, ""  # PVE has the jobs.
    if sample_of(pytestconfig).seed is not None:
        checks = WITH_MORE_RIGHTS - {"replication"}
        only = f"--only {' '.join(checks)}"
    with serving(tmp_path) as bench:
        options = (
            f"--storage tank --backup-storage vault --vlan 30 --test-bridge vmbr9 {ADDRESSES}"
            f" --disturb-nodes {bench.power_switch} {only}"
        )
        bench.as_root("PUT", "/cluster/firewall/options", enable=1)
        bench.grant(options)
        before = everything(bench)

        run = bench.accept(options, typed="y\n")

        assert_passed(run, checks)
        assert everything(bench) == before
    facts = [run.result[key] for key in ("pve", "storages", "backup_storage")]
    assert facts == [PVE_9, ["zfspool"], "pbs, shared"]
    assert (len(bench.world.truth.failovers), bench.world.truth.ran_twice) == (2, [])
    assert_can_be_shared(bench, run)
