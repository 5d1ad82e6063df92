"""Clones keep what the user data of their Template has set, and a rename costs no good version."""

import pytest

from pvesim.guests import power
from tests.features.templates.site import BASE, CLUSTER, SINGLE, on_site

pytestmark = pytest.mark.slow  # runs the daemon


@on_site(
    base=BASE + '  userData: "#cloud-config\\napt: {proxy: http://cache.test}"\n',
    web=SINGLE.replace("user: admin", 'user: admin, userData: "#cloud-config\\napt: {conf: A;}"'),
)
async def test_clone_has_the_apt_settings_of_its_template_and_its_own(site):
    await site.green()

    files = power.installed(site.cluster.world, site.guest(site.vmid("web-1"))).files

    assert b"http://cache.test" in files["/etc/apt/apt.conf.d/90cloud-init-aptproxy"]
    assert files["/etc/apt/apt.conf.d/94cloud-init-config"] == b"A;"


@on_site(web="", cluster=CLUSTER + "  policy: {prune: destroy}\n")
async def test_renamed_template_is_deleted_only_after_the_new_one_is_tested(site):
    await site.green()
    old = site.vmid("qlop-base")
    slow = BASE.replace("name: base", "name: gold") + '  userData: "#!/bin/sh\\nsleep 200"\n'

    await site.do(write={"base.yaml": slow})
    await site.until(lambda: old not in site.vms())

    assert "1:tested" in site.vms().values()
