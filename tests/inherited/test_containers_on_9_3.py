"""PVE 9.3 moves no volume of a protected container, and hides variables from a reading token."""

from dataclasses import replace

import pytest

from tests.inherited.site import adopted, part, set_up
from tests.inherited.test_disk_moves import WITH_STOP, kinds, move_to
from tests.inherited.test_start_after_stop import said

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

CT = "wiki"


def site_with(version: str = "9.3.1", **config: str):
    spec = part(CT)
    nodes = [replace(node, version=version) for node in spec.nodes]
    guests = [replace(guest, config={**guest.config, **config}) for guest in spec.guests]
    return replace(spec, nodes=nodes, guests=guests)


def test_protected_container_is_not_shut_down_for_a_move_that_pve_refuses(tmp_path):
    with adopted(tmp_path, spec=site_with(protection="1")) as site:
        move_to(site, CT, "tank")
        site.sleep_through(30)

        shown = said(site, "qlop plan")
        assert "Write protection: false in the manifest." in shown
        assert "qlop approve" not in shown
        site.add(CT, "protection: false")
        site.sleep_through(30)
        site.type(f"qlop approve {CT}")
        site.sleep_through(90)
        assert kinds(site, CT) == WITH_STOP
        assert site.guest(CT).config["rootfs"].startswith("tank:")


def test_reading_token_does_not_take_hidden_variables_for_missing(tmp_path):
    with set_up(tmp_path, site_with(env="TZ=UTC"), reads_only=True) as site:
        site.type("qlop import --all --cluster hospital --out .")

        assert "env: the API token can't read variables" in site.manifest(CT).read_text()
