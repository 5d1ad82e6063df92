"""Another spelling of a Template builds no version, and a lost mark ends no following."""

import asyncio

import pytest

from tests.features.templates.site import BASE, CHANGED, SINGLE, on_site

pytestmark = pytest.mark.slow  # runs a simulated site

FOLDER = "https://mirror.example/debian"
MIRROR = f"{{url: '{FOLDER}/debian-13-generic-amd64.qcow2', checksum: '{FOLDER}/SHA256SUMS'}}"


@on_site(base=f'{BASE}  userData: "#cloud-config\\ntimezone: UTC"\n', web=SINGLE)
async def test_other_mirror_and_a_comment_build_nothing_but_another_value_does(site):
    await site.green()
    await site.do(replace={"base.yaml": ["debian-13", MIRROR]})
    await site.do(replace={"base.yaml": ["UTC", "UTC  # for logs"]})
    await asyncio.sleep(60)
    assert site.is_green
    assert site.templates() == ["v1 pve1"]

    await site.do(replace={"base.yaml": [MIRROR, "debian-13"]})
    await site.do(replace={"base.yaml": ["UTC", "Asia/Jakarta"]})
    await site.until(lambda: "2:install" in site.vms().values())


@on_site(web=SINGLE.replace("base}", "base, follow: true}") + "  whenMissing: recreate\n")
async def test_claimed_follower_gets_the_next_version(site):
    await site.green()
    vmid = site.vmid("web-1")
    await site.do(hand=f"PUT /nodes/pve1/qemu/{vmid}/config delete=description")
    await asyncio.sleep(60)
    await site.do(order=f"claim web-1={vmid} 1h")
    await site.green()

    await site.do(replace=CHANGED)

    await site.until(lambda: "yields=template:base@2" in site.guest(vmid).config["description"])
