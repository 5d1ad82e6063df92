"""The daemon writes a manifest only for a guest that can be adopted with it."""

import pickle

import pytest

from qlop.cli.own_reads import read_cluster
from qlop.model.desired.patch import Wishes
from qlop.sources import files
from qlop.write_back.keep.new_guest import manifest_for
from tests.laws.recovery.clinic import Clinic, vm

pytestmark = pytest.mark.slow  # runs commands on a simulated cluster


def test_clone_of_a_managed_guest_gets_a_manifest_and_its_original_gets_none(
    tmp_path, monkeypatch
):
    site, results, complete = Clinic(tmp_path, vm("db", "")), [], read_cluster.complete
    node = site.world.guests[10000].node
    site.call("POST", f"/nodes/{node}/qemu/10000/clone", newid="108", name="db-test", full="1")
    site.wait(600)
    monkeypatch.setattr(
        read_cluster, "complete", lambda *read: results.append(read[0]) or complete(*read)
    )
    assert "`qlop import db-test`" in site.qlop("adopt db-test", 1)
    source = pickle.loads(pickle.dumps(results[0].inputs))
    tree = files.load(tmp_path / "desired")

    patch = manifest_for(tree, source, 108, Wishes())

    assert (patch.problem, patch.file) == ("", "db-test.yaml")
    (tmp_path / "desired" / patch.file).write_bytes(patch.content)
    assert "adopted: db-test" in site.qlop("adopt db-test")
    assert "already managed" in manifest_for(tree, source, 10000, Wishes()).problem
    assert "does not list it" in manifest_for(tree, source, 109, Wishes()).problem
