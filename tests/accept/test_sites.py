"""Some checks pass on each site of pvesim. ``python -m tests.accept --site NAME`` runs them all."""

import pytest

from pvesim import cluster_spec
from tests.accept.bench import SITES, emptied, serving
from tests.accept.production import everything
from tests.accept.results import assert_can_be_shared, assert_passed

pytestmark = [pytest.mark.real, pytest.mark.timeout(600)]


def test_guests_are_replicated_on_thick_zfs(tmp_path):
    """In this run, the simulator also ends its connections as often as PVE does."""
    options = f"{SITES['zfs']} --yes --only replication"
    with serving(tmp_path, emptied(cluster_spec.site("zfs")), keeps_connections=False) as bench:
        bench.grant(options)
        before = everything(bench)

        run = bench.accept(options)

        assert_passed(run, {"replication"})
        assert everything(bench) == before


@pytest.fixture(scope="module")
def two_nodes(tmp_path_factory):
    """Return a run whose resizes fail until it says so, its bench, and all that the run has changed."""
    options = f"{SITES['two-nodes']} --yes --only growth backup"
    spec = emptied(cluster_spec.site("two-nodes"))
    with serving(tmp_path_factory.mktemp("bench"), spec) as bench:
        bench.grant(options)
        before = everything(bench)
        bench.server.do("fault task-fails task=resize seconds=0 times=all text='no space left'")

        def repair(_request):
            if "still waiting" in bench.output:
                bench.world.faults.clear()

        run = bench.accept(options, after_call=repair)
        after = everything(bench)
        yield run, bench, {key for key in before | after if before.get(key) != after.get(key)}


def test_only_the_listed_backups_stay_on_a_server_that_refuses_to_delete_them(two_nodes):
    run, bench, changed = two_nodes
    backups = {key: one for key, one in bench.world.volumes.items() if one.content == "backup"}
    listed = run.output.partition("Delete them on the backup server:")[2].partition("Nothing else")

    assert_passed(run, {"growth", "backup"})
    assert len({one.vmid for one in backups.values()}) == 2
    assert changed == {f"volume {key}" for key in backups}
    assert listed[0].split() == sorted(one.volid for one in backups.values())
    assert "Everything except the backups was removed." in run.output
    assert_can_be_shared(bench, run)


def test_long_wait_shows_the_last_error(two_nodes):
    run, *_ = two_nodes

    first = next(line for line in run.output.splitlines() if "still waiting" in line)

    assert "does not run. qlop says: The attempt to grow a disk of the guest failed" in first
    assert "Last error: no space left" in first
