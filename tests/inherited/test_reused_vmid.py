"""A new guest under the VMID of a deleted one does not hide the deletion."""

import pytest

from pvesim.accidents import colleague
from pvesim.accidents.colleague import Step
from tests.inherited.site import adopted

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.


def test_deleted_guest_is_missing_and_the_new_one_can_be_adopted(tmp_path):
    with adopted(tmp_path, "erp-app", "debian-12-cloud", keeps=True) as site:
        site.stop_daemon()  # No cycle sees the VMID while it is free.
        clone = {"newid": "104", "name": "shop", "full": "1"}
        steps = [
            *colleague.deleting(site.cluster.world, site.guest("erp-app"), purge=True),
            Step(method="POST", path="/nodes/pve1/qemu/9000/clone", params=clone),
            Step(method="POST", path="/nodes/pve1/qemu/104/status/start", params={}),
        ]
        colleague.act(site.cluster, "budi@pve", steps)
        site.wait(240)
        assert site.guest("shop").is_running
        site.start_daemon()
        site.wait(60)

        shown = " ".join(site.type("qlop explain erp-app").split())
        assert "no longer exists. budi@pve deleted it" in shown
        assert "qlop forget erp-app" in shown

        site.type("qlop keep erp-app", "erp-app")
        site.type("qlop adopt shop", "y")
        site.wait(60)

        assert "service=shop" in site.guest("shop").config["description"]
        assert site.tasks("shop") == []
