"""``qlop discover`` on the inherited site."""

import pytest

from pvesim import cluster_spec
from tests.inherited.site import adopted

pytestmark = [pytest.mark.real, pytest.mark.slow]


def apps(*names: str) -> cluster_spec.ClusterSpec:
    return cluster_spec.only(cluster_spec.site("inherited-apps"), *names)


def test_managed_guests_get_checks_with_one_commit(tmp_path):
    with adopted(tmp_path, spec=apps("lis", "erp-app", "billing"), keeps=True) as site:
        print(site.type("qlop discover --yes"))
        print(site.type("qlop discover billing --address 10.10.20.108", "yes"))
        print(site.in_git("billing.yaml"))
        print(site.type("qlop discover --yes"))
        assert "port: 8080" in site.in_git("erp-app.yaml")
