"""``qlop doctor`` reminds of the key of each backup storage that encrypts."""

from dataclasses import replace
from pathlib import Path

import pytest

from pvesim import cluster_spec
from tests.e2e import served


@pytest.mark.real
@pytest.mark.slow  # runs all checks twice
def test_only_an_encrypting_or_disabled_storage_is_named(tmp_path: Path) -> None:
    spec = served.spec()
    with served.serve_site(
        tmp_path, replace(spec, storages=(*spec.storages, cluster_spec.PBS))
    ) as site:
        site.declare()
        plain = site.qlop("doctor")
        site.do("pbs pbs key new")
        site.cluster.world.storages["pbs"].disabled = True
        encrypting = site.qlop("doctor")

    assert "encrypts" not in plain.stdout
    assert ["Storage pbs is disabled" in one.stdout for one in (plain, encrypting)] == [
        False,
        True,
    ]
    assert "Keep /etc/pve/priv/storage/pbs.enc outside the cluster" in encrypting.stdout
    assert encrypting.returncode == plain.returncode
