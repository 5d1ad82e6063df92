"""A check passes although PVE HA has moved a guest in the check before it."""

import pytest

from tests.accept.bench import ADDRESSES, serving
from tests.accept.results import assert_passed

pytestmark = [pytest.mark.real, pytest.mark.timeout(400)]


def test_power_cut_passes_after_pve_ha_has_relocated_a_guest(tmp_path):
    with serving(tmp_path) as bench:
        options = (
            f"--storage nas --backup-storage vault {ADDRESSES} --disturb-nodes"
            f" {bench.power_switch} --yes --only ha power-cut"
        )
        moved = []

        def relocate(_):
            if not moved and "PVE HA starts crashed guests" in bench.output:
                guests = bench.world.guests.values()
                moved.extend(one for one in guests if "-vm" in one.config.get("name", ""))
                path = f"/nodes/{moved[0].node}/qemu/{moved[0].vmid}/migrate"
                bench.as_root("POST", path, target="pve3", online=1)

        bench.grant(options)
        run = bench.accept(options, after_call=relocate)

        assert_passed(run, {"ha", "power-cut"})
    assert run.output.count("the guests move to another node") == 2
