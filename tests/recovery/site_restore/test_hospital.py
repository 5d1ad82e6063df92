"""The example hospital comes back from its backups on an empty cluster.

QLOP_TEST_ALL_KILLS=1 kills qlop before and after each record of the journal, instead of some.
"""

import functools
import os
import random
from collections import Counter
from dataclasses import replace

import pytest

from qlop.model.orders.orders import Restore
from qlop.model.plan.site_restore import Way
from qlop.model.status.order_state import Stage
from qlop.model.units import GIB
from qlop.recovery.site_restore import duration
from qlop.recovery.site_restore.site_plan import Wishes
from tests import virtual_time
from tests.recovery.site_restore.lost_site import Site
from tests.scenarios import story
from tests.virtual_time import now_s

pytestmark = [pytest.mark.slow, pytest.mark.timeout(1500)]  # thirteen guests and their template

ALL_KILLS = bool(os.environ.get("QLOP_TEST_ALL_KILLS"))
NO_BACKUP = "apm-control-plan"
WISHES = Wishes(empty=frozenset({NO_BACKUP}))
DATA_GIB = {"simrs-db": 60, "documents": 30}


@functools.cache
def lost():
    """Return the example, the names of its guests, and their backups."""
    example = story.read("whole-example-site")

    async def live():
        site = Site(example.spec, example.manifests)
        await site.enable_firewall()
        await site.converge()
        for guest in site.cluster.world.guests.values():
            name = guest.config.get("name") or guest.config["hostname"]
            disks = [one for one in site.cluster.world.volumes.values() if one.vmid == guest.vmid]
            if not guest.is_template and name != NO_BACKUP:
                largest = max(disks, key=lambda one: one.size_bytes)
                largest.used_bytes = DATA_GIB.get(name, 6) * GIB
                site.do(f"backup {guest.vmid} nas")
        return site.names(), site.backups()

    return example, *virtual_time.run(live())


async def new_site(**changes):
    example, _, backups = lost()
    # Much slower than the rate that qlop assumes.
    spec = replace(example.spec, timing=replace(example.spec.timing, backup_s_per_gib=20))
    site = Site(spec, example.manifests, days_later=1, **changes)
    site.add_backups(backups)
    await site.enable_firewall()
    return site


def restores(site):
    tasks = site.cluster.world.tasks.values()
    return [task for task in tasks if task.upid.split(":")[5] in {"qmrestore", "vzrestore"}]


def check_all_are_back(site):
    _, names, backups = lost()
    late = {name: one for name, one in site.progress.guests.items() if one.stage is not Stage.DONE}
    assert not late
    assert site.names() == names
    counts = Counter(task.upid.split(":")[6] for task in restores(site))
    assert set(counts.values()) == {1}
    assert len(counts) == len(backups) - 3, "the balancers and the VPN are built"
    assert len([one for one in site.book.records() if isinstance(one, Restore)]) == len(counts)


def test_all_services_return_once_and_in_time_although_qlop_is_killed():
    lost()
    share, chance = 1.0 if ALL_KILLS else 0.02, random.Random(1)
    meters, predictions = [], []

    def measure(plan, found):
        meters[:] = meters or [duration.RateMeter(plan.guests)]
        meters[0].note(found)
        if meters[0].rate is not None:
            predictions.append(duration.predicted(plan.guests, meters[0].rate).total_seconds())

    async def restore():
        site = await new_site(kills=lambda: chance.random() < share)
        return site, await site.restore(WISHES, measure), now_s()

    site, plan, took_s = virtual_time.run(restore())

    check_all_are_back(site)
    ways = {row.name: row.way for row in plan.guests}
    assert next(iter(ways)) == "simrs-db"
    assert (ways["lb-1"], ways["vpn"], ways[NO_BACKUP]) == (Way.BUILD, Way.BUILD, Way.EMPTY)
    assert site.deaths >= 3
    assert site.last.status.guest_named("simrs-db").node == plan.guests[0].node
    if not ALL_KILLS:  # After most kills, qlop has to look for a lost answer.
        assert took_s == pytest.approx(predictions[0], rel=0.2)
