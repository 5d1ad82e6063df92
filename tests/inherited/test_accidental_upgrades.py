"""A change that makes cloud-init run again upgrades no packages, unless the manifest asks for it."""

import pytest

from pvesim.guests import power
from tests.inherited.site import InheritedSite, adopted

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

DNS = "dns: {servers: [10.10.20.120]}"


def installed(site: InheritedSite):
    return power.installed(site.cluster.world, site.guest("intranet")).setup


def crash(site: InheritedSite) -> None:
    site.do("guest 114 crash", wait_s=240)
    assert site.guest("intranet").is_running


@pytest.mark.parametrize(
    ("commits", "upgrades"),
    [
        pytest.param([DNS], False, id="name-server"),
        pytest.param([f"{{{DNS}, cloudInit: {{upgrade: true}}}}"], True, id="asked-for"),
        pytest.param(
            [f"{{{DNS}, cloudInit: {{upgrade: false}}}}", "cloudInit: {upgrade: null}"],
            False,
            id="key-removed",
        ),
    ],
)
def test_boot_after_a_change_upgrades_only_if_the_manifest_asks(tmp_path, commits, upgrades):
    with adopted(tmp_path, "intranet") as site:
        instances = installed(site).served
        for commit in commits:
            site.add("intranet", commit)
            site.wait(60)

        crash(site)

        assert len(installed(site).served) == len(instances) + 1
        assert installed(site).upgrades is upgrades
        assert "NEEDS YOU (0)" in site.type("qlop status")


def test_other_change_and_revert_before_a_boot_make_no_new_instance(tmp_path):
    with adopted(tmp_path, "intranet") as site:
        instances = installed(site).served
        site.add("intranet", "protection: true")
        site.wait(60)
        assert "ciupgrade" not in site.guest("intranet").config
        site.add("intranet", DNS)
        site.wait(60)
        site.revert()
        site.wait(60)

        crash(site)

        assert installed(site).served == instances


@pytest.mark.parametrize("by_hand", ["undo", "ask"])
def test_undoing_an_edit_before_a_boot_makes_no_new_instance(tmp_path, by_hand):
    with adopted(tmp_path, "intranet") as site:
        instances = installed(site).served
        site.add("intranet", f"changes: {{byHand: {by_hand}}}")
        site.wait(60)
        site.in_gui("intranet", "PUT", "/config", ciuser="budi")
        site.sleep_through(200)
        if by_hand == "ask":
            site.type("qlop undo intranet", "y")
            site.wait(100)
        site.add("intranet", DNS)
        site.wait(60)
        site.revert()
        site.wait(60)

        crash(site)

        assert site.guest("intranet").config["ciuser"] != "budi"
        assert installed(site).served == instances
