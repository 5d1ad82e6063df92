"""The restore of a small site: its order, its refusals, and guests that must not come back."""

import functools
from dataclasses import replace
from datetime import timedelta

import pytest

from pvesim import cluster_spec
from qlop.model.messages.command_error import CommandError
from qlop.model.orders.orders import Revoke
from qlop.model.plan.site_restore import OfferedDump, Way
from qlop.model.status.order_state import Stage
from qlop.model.verdict import Hold
from qlop.recovery.site_restore import refusals, site_orders
from qlop.recovery.site_restore.site_plan import Wishes
from tests import virtual_time
from tests.e2e.served import PREAMBLE, service
from tests.recovery.site_restore.lost_site import Site
from tests.scenarios import setup_token
from tests.simulated.prober import SimProber
from tests.virtual_time import BEGAN

pytestmark = pytest.mark.slow  # runs a simulated site

SERVICES = {
    "app": "dependsOn: [db], startup: {order: 1}, health: [{tcp: {port: 80}}]",
    "db": "startup: {order: 9}",
    "archive": "tags: [old]",
    "cache": "whenMissing: recreate",
    "notes": "tags: [without-backup]",
    "qlop": "tags: [operator]",
}
TEXT = PREAMBLE.replace("1s", "30s", 1) + "".join(
    f"---\napiVersion: qlop/v1\nkind: Service\nmetadata: {{name: {name}}}\nspec: {{{more},"
    " type: container, memory: 4GiB, rootfs: {storage: local-lvm, size: 4GiB},"
    f" networks: [{{bridge: vmbr0, address: 10.0.0.{number}/24}}],"
    " source: {archive: 'local:vztmpl/debian-12-standard_12.7-1_amd64.tar.zst'}}\n"
    for number, (name, more) in enumerate(SERVICES.items(), 1)
)
ONE_NODE = TEXT.replace("[pve1, pve2, pve3]", "[new1]")


def site_of(text=TEXT, *, memory_gib=None, **changes):
    spec = cluster_spec.hospital()
    if memory_gib:
        node = replace(spec.nodes[0], name="new1", memory_gib=memory_gib)
        spec = replace(spec, nodes=(node,), guests=(), volumes=())
    texts = {"all.yaml": text}
    return Site(setup_token.set_up(spec, texts, ()), texts, **changes)


@functools.cache
def old_site():
    async def live():
        site = site_of()
        await site.converge()
        for guest in site.last.status.subjects:
            if guest.name != "notes":
                site.do(f"backup {guest.vmid} nas")
        return site

    return virtual_time.run(live())


def on_new_site(test):
    """Run a test in virtual time. It gets a function that returns a new site with the backups."""

    def new(*arguments, days_later=1, **changes):
        site = site_of(*arguments, days_later=days_later, **changes)
        site.add_backups(old_site().backups())
        return site

    def run():
        old_site()
        virtual_time.run(test(new))

    return run


@on_new_site
async def test_guest_without_a_backup_and_the_old_qlop_stay_missing(new):
    site = new()

    plan = await site.restore(Wishes())

    assert [(row.name, row.way) for row in plan.guests] == [
        ("db", Way.RESTORE),
        ("app", Way.RESTORE),
        ("archive", Way.RESTORE),
        ("cache", Way.BUILD),
        ("notes", Way.LOST),
        ("qlop", Way.LEFT),
    ]
    assert site.names() == ["app", "archive", "cache", "db"]
    assert site_orders.orders(await site.plan(Wishes()), site.signer()) == []

    await site.restore(Wishes(empty=frozenset({"notes"})))

    assert site.names() == ["app", "archive", "cache", "db", "notes"]


@on_new_site
async def test_smaller_cluster_gets_the_urgent_guests_in_their_order(new):
    site = new(ONE_NODE, memory_gib=10)

    plan = await site.restore(Wishes())

    holds = {row.name: row.hold for row in plan.guests if row.hold}
    assert holds == {"archive": Hold.NO_CAPACITY, "cache": Hold.NO_CAPACITY}
    assert site.names() == ["app", "db"]
    actions = [getattr(record, "action", "") for record in site.journal.records()]
    restored = dict.fromkeys(one.partition("/")[0] for one in actions if "/restore/" in one)
    assert list(restored) == ["db", "app"]
    assert site.progress.guests["archive"].stage is Stage.HELD


@on_new_site
async def test_dependent_guest_starts_only_after_the_dump(new):
    site = new()
    times = [BEGAN - timedelta(hours=1), BEGAN + timedelta(hours=5)]
    dumps = [OfferedDump(name="records", at=at) for at in times]
    wishes = Wishes(dumps={"db": {"records": dumps}}, with_dumps=True)

    await site.restore(wishes)

    assert site.last.status.guest_named("app").power.value == "stopped"
    [order] = [one for one in site.last.status.orders if getattr(one, "dump", "")]
    assert (order.name, order.dump_at) == ("db", times[1])
    assert f"qlop revoke {order.id}" in site.progress.guests["app"].message

    site.book.append(Revoke(**site.signer()(), order=order.id))
    await site.restore(wishes)

    assert site.progress.guests["app"].stage is Stage.DONE


@on_new_site
async def test_dump_needs_consent_and_must_be_newer_than_the_backup(new):
    for hours, consent in ((5, False), (-5, True)):
        dump = OfferedDump(name="records", at=BEGAN + timedelta(hours=hours))
        dumps = {"db": {"records": [dump]}}
        plan = await new().plan(Wishes(dumps=dumps, with_dumps=consent))

        assert not any(row.restores_dump for row in plan.guests)


@on_new_site
async def test_answering_address_and_new_backup_show_that_the_old_site_runs(new):
    site = new()
    plan = await site.plan(Wishes())
    assert await refusals.signs_of_life(plan, site.prober) == []

    assert await refusals.signs_of_life(plan, SimProber(old_site().cluster, site.clock)) == [
        "10.0.0.1, the address of app, answers tcp :80."
    ]

    site = new(days_later=0)
    signs = await refusals.signs_of_life(await site.plan(Wishes()), site.prober)
    assert "A backup of db began at" in signs[0]


@on_new_site
async def test_unusable_cluster_is_refused_with_what_to_do(new):
    with pytest.raises(CommandError, match="No storage has a backup"):
        await site_of().plan(Wishes())
    with pytest.raises(CommandError, match="does not have: pve1, pve2, pve3") as error:
        await new(memory_gib=64).plan(Wishes())
    assert "all.yaml:" in error.value.remedy
    assert "nodes: [new1]" in error.value.remedy
    with pytest.raises(CommandError, match="pve1 is online"):
        await new().plan(Wishes(node="pve1"))


@on_new_site
async def test_backup_from_after_the_chosen_time_is_not_used(new):
    plan = await new().plan(Wishes(at=BEGAN - timedelta(days=1)))

    assert Way.RESTORE not in {row.way for row in plan.guests}


def test_guest_of_a_dead_node_is_restored_unless_its_disks_are_shared():
    text = PREAMBLE.replace("1s", "30s", 1) + "".join(
        service(name, power="running", placement=f"{{preferred: [{node}]}}", disks=disks)
        for name, node, disks in (
            ("local", "pve3", "[{slot: scsi0, storage: local-lvm, size: 1GiB}]"),
            ("shared", "pve3", "[{slot: scsi0, storage: nas, size: 1GiB}]"),
            ("other", "pve1", "[{slot: scsi0, storage: local-lvm, size: 1GiB}]"),
        )
    )

    async def lose_node():
        site = site_of(text)
        await site.converge()
        for guest in site.last.status.subjects:
            site.do(f"backup {guest.vmid} nas")
        site.do("node pve3 down")
        await site.run_until(lambda result: not result.inputs.observed.is_online("pve3"))
        with pytest.raises(CommandError, match="pve3 is offline"):
            await site.plan(Wishes())
        for guest in list(site.cluster.world.guests.values()):
            if guest.node == "pve3":
                site.do(f"guest {guest.vmid} forget")
        return site, await site.restore(Wishes(node="pve3"))

    site, plan = virtual_time.run(lose_node())

    assert {row.name: row.way for row in plan.guests} == {"local": Way.RESTORE, "shared": Way.LEFT}
    assert site.progress.guests["local"].stage is Stage.DONE
    assert "shared" not in site.names()
