"""Expiry dates and the policies of PVE are reported in time, and each remedy ends its warning."""

import pytest

from pvesim.messages import ApiError
from qlop.adapters.settings.high_availability import StandbySettings
from qlop.model.reading import Unknown
from qlop.upkeep.early_warnings import policies
from tests.simulated.api import InProcessApi
from tests.upkeep.early_warnings.site import DAY, NOW, TOKEN, USER, Site, settings

OPTIONS = "pvesh set /cluster/options"
STANDBY = {
    "peer": "127.0.0.1:3",
    "peer_token_id": f"{USER}!standby",
    "lease_token_id": f"{USER}!lease",
    "lease_token_secret": "secret",
}


async def warnings(site, *, standby=False):
    given = settings().model_copy(
        update={"standby": StandbySettings(**STANDBY)} if standby else {}
    )
    api = InProcessApi(
        site.cluster, site.clock, token=f"{TOKEN}={site.user.tokens['daemon'].secret}"
    )
    found = await policies.check(api, given, None, site.clock.now())
    return [one for some in found.values() for one in some]


@pytest.mark.parametrize(
    "policy",
    [
        "require-expiry=0",
        "require-expiry=1",
        f"max-lifetime={7 * DAY}",
        "disallow-expiry-extension=1,allow-extension-on-regenerate=1",
    ],
)
async def test_token_and_user_get_a_date_that_the_policy_allows(policy):
    site = Site()
    await site.root(f"{OPTIONS} --token-policy {policy}")
    site.user.expire = site.user.tokens["daemon"].expire = NOW + 15 * DAY
    assert await warnings(site) == []
    site.user.expire = site.user.tokens["daemon"].expire = NOW + DAY

    found = await warnings(site)

    assert [one.title for one in found] == [
        f"The PVE user {USER} expires",
        f"The API token {TOKEN} expires",
    ]
    for one in found:
        await site.follow(one.hint)
    assert await warnings(site) == []


async def test_hidden_expiry_is_unknown():
    site = Site()
    await site.root(f"pveum acl modify /access --users {USER} --roles NoAccess")

    found = await policies.check(site.api, settings(), None, site.clock.now())

    assert isinstance(found[policies.TOKENS], Unknown)


@pytest.mark.parametrize(
    "policy",
    [
        "require-expiry=1",
        "disallow-expiry-extension=1",
        f"disallow-expiry-extension=1,max-lifetime={DAY}",
    ],
)
async def test_policy_against_the_fence_is_reported_before_a_takeover(policy):
    site = Site()
    site.user.tokens["standby"].expire = 1
    assert await warnings(site, standby=True) == []
    await site.root(f"{OPTIONS} --token-policy {policy}")

    (found,) = await warnings(site, standby=True)

    assert "!standby is already expired, so its daemon can't take over" in found.detail
    await site.follow(found.hint)
    assert await warnings(site, standby=True) == []


async def test_fenced_token_is_judged_by_its_own_date():
    site = Site()
    site.user.tokens["standby"].expire = (NOW + DAY) // 60 + 1

    (found,) = await warnings(site, standby=True)

    assert found.title == f"The API token {USER}!standby expires"


@pytest.mark.parametrize("limit", ["unique=1", "lower=200", "upper=101"])
async def test_enforced_vmids_are_reported_before_a_guest_needs_its_own_again(limit):
    site, create = Site(), "pvesh create /nodes/pve1/qemu --vmid 101"
    await site.root(f"{OPTIONS} --next-id enforce=1")
    assert await warnings(site) == []
    await site.root(f"{OPTIONS} --next-id enforce=1,{limit}")

    (found,) = await warnings(site)

    with pytest.raises(ApiError, match="guest ID 101"):
        await site.root("qm destroy 101", create)
    await site.follow(found.hint)
    await site.root(create)
    assert (await warnings(site), site.cluster.world.options["next-id"]) == ([], limit)
