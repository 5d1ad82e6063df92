"""A large site is rehearsed beside the cycles, and an outdated plan promises nothing."""

import asyncio
from dataclasses import replace

import pytest

from qlop.model.features.risks import Loss
from qlop.model.reading import Known
from qlop.model.status.event import EventKind
from qlop.recovery.site_restore.rehearsal import rehearse
from qlop.watch.risks.run.kept_rehearsal import SMALL_SITE, KeptRehearsal, at_once
from tests import virtual_time
from tests.watch.risks.large_site import FIRST, LargeSite, large_spec

pytestmark = pytest.mark.slow  # runs a daemon on a simulated cluster

GUESTS = SMALL_SITE + 2
LOCAL = FIRST + 1
"""A guest that comes back from its backup."""


def promised(site):
    losses = site.runner.last.status.risks.losses
    return sum(one.is_restorable or one.is_recovered_by_ha for one in losses)


def test_crashed_guest_starts_before_the_rehearsal_ends():
    course = []

    def planner(source, cycle):
        rows = yield from rehearse(source, cycle)
        course.append("rehearsed")
        return rows

    async def main():
        site = LargeSite(large_spec(GUESTS), planner=planner)
        async with site.running():
            await asyncio.sleep(140)
            assert promised(site) == GUESTS
            course.clear()
            site.on_event = lambda event: course.append(event.kind)

            site.crash(LOCAL)
            await asyncio.sleep(60)

            assert course.index(EventKind.ACTION_STARTED) < course.index("rehearsed")
            assert promised(site) == GUESTS
        assert site.errors == []

    virtual_time.run(main())


def test_failed_rehearsal_fails_one_cycle_and_leaves_the_losses_unknown():
    errors = [ValueError("a bug")]

    def planner(_source, _cycle):
        if errors:
            raise errors.pop()
        while True:
            yield

    async def main():
        site = LargeSite(large_spec(GUESTS), planner=planner)
        async with site.running():
            for _ in range(4):
                await asyncio.sleep(3)
                site.daemon.triggers.request_cycle()
        return site

    site = virtual_time.run(main())

    assert [*map(str, site.errors)] == ["a bug"]
    assert [one.loses for one in site.runner.last.status.risks.losses] == [Loss.UNKNOWN] * GUESTS


@pytest.fixture(scope="module")
def cycle():
    async def main():
        site = LargeSite(large_spec(GUESTS), days=2)
        async with site.running():
            await asyncio.sleep(100)
        return site.runner.last

    return virtual_time.run(main())


def with_storage(observed, name, **fields):
    own = {at: replace(one, **fields) for at, one in observed.storages.items() if at[0] == name}
    return replace(observed, storages={**observed.storages, **own})


def with_guest(observed, **fields):
    guest = replace(observed.guests[LOCAL], **fields)
    return replace(observed, guests={**observed.guests, LOCAL: guest})


def with_backups(observed, kept):
    lists = observed.listed_backups
    own = lists.on_storage["pbs"].value
    on_storage = {**lists.on_storage, "pbs": Known({**own, LOCAL: own[LOCAL][kept]})}
    return replace(observed, listed_backups=replace(lists, on_storage=on_storage))


def with_reported(observed, address):
    servers = replace(observed.storage_servers, of_guests={LOCAL: frozenset({address})})
    return replace(observed, storage_servers=servers)


def serving_backups(observed):
    return with_reported(observed, observed.storage_servers.by_storage["pbs"])


@pytest.mark.parametrize(
    ("change", "promises"),
    [
        pytest.param(lambda seen: with_reported(seen, "10.9.9.9"), GUESTS, id="new address"),
        pytest.param(serving_backups, 0, id="address of the backup server"),
        pytest.param(lambda seen: with_guest(seen, lock="backup"), GUESTS, id="locked"),
        pytest.param(lambda seen: with_backups(seen, slice(1, None)), GUESTS, id="pruned"),
        pytest.param(lambda seen: with_backups(seen, slice(0)), GUESTS - 1, id="deleted"),
        pytest.param(lambda seen: with_storage(seen, "local-lvm", total_bytes=1), 3, id="full"),
        pytest.param(lambda seen: with_storage(seen, "nas", active=False), 0, id="inactive"),
        pytest.param(lambda seen: with_guest(seen, memory_bytes=2**40), 0, id="grown"),
    ],
)
def test_outdated_plans_promise_only_what_new_ones_would(cycle, change, promises):
    kept = KeptRehearsal(rehearse)
    kept.current(cycle.inputs, cycle.plan)
    kept.has_task = True
    source = replace(cycle.inputs, observed=change(cycle.inputs.observed))

    rows = kept.current(source, cycle.plan)

    shown = {vmid: row for vmid, row in rows.items() if not row.stays}
    assert (len(rows), len(shown)) == (GUESTS, promises)
    new = at_once(rehearse(source, cycle.plan))
    assert all(not new[vmid].stays and new[vmid].copy == row.copy for vmid, row in shown.items())
