"""After the loss of a site, qlop finds the newest backup of each guest, or says what it can't see."""

import asyncio
from dataclasses import replace
from datetime import timedelta

import pytest

from pvesim import cluster_spec
from qlop.cycle.observer.plan_questions import backup_search
from qlop.model.messages.command_error import CommandError
from qlop.model.orders.orders import ConfirmMissing, Revoke
from qlop.model.plan.site_restore import Way
from qlop.model.verdict import Hold, held_in
from qlop.ports import ErrorKind, PortError
from qlop.recovery.site_restore import refusals
from qlop.recovery.site_restore.site_plan import Wishes
from tests import virtual_time
from tests.e2e.served import PREAMBLE
from tests.recovery.site_restore.lost_site import Site
from tests.scenarios import setup_token

DAY_S = 24 * 3600


def manifests(*names, cluster="hospital", more=""):
    head = PREAMBLE.replace("1s", "30s", 1)
    assert "name: hospital" in head
    return head.replace("name: hospital", f"name: {cluster}") + "".join(
        f"---\napiVersion: qlop/v1\nkind: Service\nmetadata: {{name: {name}}}\nspec: {{{more}"
        " type: container, memory: 256MiB, rootfs: {storage: local-lvm, size: 1GiB},"
        " networks: [{bridge: vmbr0, address: dhcp}],"
        " source: {archive: 'local:vztmpl/debian-12-standard_12.7-1_amd64.tar.zst'}}\n"
        for name in names
    )


def site_of(text, days_later=0):
    texts = {"all.yaml": text}
    spec = setup_token.set_up(cluster_spec.hospital(), texts, ())
    return Site(spec, texts, days_later=days_later)


async def used(text, days_later=0):
    site = site_of(text, days_later)
    await site.converge()
    return site


def back_up(site, name, storage="nas"):
    vmid = next(one.vmid for one in site.last.status.subjects if one.name == name)
    return site.do(f"backup {vmid} {storage}").split()[-1]


def after_loss(text, *sites):
    new = site_of(text, days_later=400)
    for site in sites:
        new.add_backups(site.backups())
    return new


def fail_reads(site, *parts):
    """Let PVE fail to open the backups with one of ``parts``. Return what ends that."""
    call, broken = site.api.call, [*parts]

    class Api:
        def __getattr__(self, name, api=site.api):
            return getattr(api, name)

        async def call(self, one):
            volume = str(one.params.get("volume"))
            if one.path.endswith("extractconfig") and any(part in volume for part in broken):
                raise PortError(ErrorKind.TRANSIENT, "missing key")
            return await call(one)

    site.api = Api()
    return broken.clear


def rows(plan):
    return {row.name: row for row in plan.guests}


async def run_for(site, seconds):
    end = virtual_time.now_s() + seconds
    await site.run_until(lambda _: virtual_time.now_s() > end)


def hold_of(site, name):
    return held_in(site.last.plan.verdicts[name].verdict)


async def test_guest_that_was_in_use_last_is_restored_and_the_other_one_named():
    first = await used(manifests("a", "b", "records"))
    back_up(first, "records")
    second = await used(manifests("records"), days_later=200)
    newest = back_up(second, "records")

    row = rows(await after_loss(manifests("records"), first, second).plan(Wishes()))["records"]

    assert (row.way, row.backup) == (Way.RESTORE, newest)
    assert "Guest 10002 was records too" in row.note


async def test_earlier_guest_is_restored_for_an_earlier_time():
    first = await used(manifests("a", "b", "records"))
    oldest = back_up(first, "records")
    second = await used(manifests("records"), days_later=200)
    back_up(second, "records")
    site = after_loss(manifests("records"), first, second)

    plan = await site.restore(Wishes(at=first.clock.now() + timedelta(days=1)))

    assert rows(plan)["records"].backup == oldest
    assert site.names() == ["records"]


async def test_newer_backup_of_another_cluster_hides_none():
    ours = await used(manifests("db"))
    volume = back_up(ours, "db")
    theirs = await used(manifests("db", cluster="clinic"), days_later=1)
    back_up(theirs, "db")

    row = rows(await after_loss(manifests("db"), ours, theirs).plan(Wishes()))["db"]

    assert (row.way, row.backup) == (Way.RESTORE, volume)
    assert "it is of cluster clinic" in row.note


async def test_backup_without_the_owner_mark_counts_by_its_hardware_id():
    old = await used(manifests("db"))
    back_up(old, "db")
    await asyncio.sleep(60)
    old.do("guest 10000 notes")
    newest = back_up(old, "db")

    assert rows(await after_loss(manifests("db"), old).plan(Wishes()))["db"].backup == newest


async def test_backup_is_found_although_another_guest_has_its_vmid():
    old = await used(manifests("db"))
    volume = back_up(old, "db")
    site = site_of(manifests("db"), days_later=400)
    site.add_backups(old.backups())
    site.do("guest 9000 clone 10000")

    other = site.cluster.world.guests[10000]

    row = rows(await site.restore(Wishes()))["db"]

    assert (row.backup, row.hold) == (volume, None)
    guests = site.cluster.world.guests
    assert guests[10000] is other
    assert [vmid for vmid, guest in guests.items() if guest.config.get("hostname") == "db"] == [
        10001
    ]


async def test_backups_without_a_manifest_are_listed_with_the_rename():
    old = await used(manifests("lab", "web"))
    volume = back_up(old, "lab")
    back_up(old, "web")

    plan = await after_loss(manifests("laboratory", "web"), old).plan(Wishes())

    assert {name: one.volume for (name, _), one in plan.without_manifest.items()} == {
        "lab": volume
    }
    assert "`qlop rename lab laboratory`" in rows(plan)["laboratory"].note
    assert "--empty" not in rows(plan)["laboratory"].note


@pytest.mark.slow  # 520 backups
async def test_search_has_no_limit_and_goes_on_in_the_next_cycle(monkeypatch):
    monkeypatch.setattr(backup_search, "WAIT_S", 0.2)
    old = await used(manifests("db"))
    volume = back_up(old, "db")
    await asyncio.sleep(60)
    old.do("guest 9000 clone 100")
    old.do("backup 100 nas")
    site = after_loss(manifests("db"), old)
    (other,) = (one for one in old.backups() if one.vmid == 100)
    site.add_backups(
        replace(other, vmid=vmid, volid=other.volid.replace("-100-", f"-{vmid}-"))
        for vmid in range(2000, 2520)
    )

    assert rows(await site.plan(Wishes()))["db"].backup == volume


async def test_unfinished_search_can_not_be_ignored():
    old = await used(manifests("db"))
    back_up(old, "db")
    plan = await after_loss(manifests("db"), old).plan(Wishes(ignores_unreadable=True))
    plan.builder.catalogue.is_searched = False

    with pytest.raises(CommandError, match="Not all backups could be listed"):
        refusals.check(plan)


async def test_unreadable_backup_holds_the_creation_until_it_can_be_read():
    old = await used(manifests("db"))
    back_up(old, "db")
    site = after_loss(manifests("db"), old)
    repair = fail_reads(site, "10000")

    with pytest.raises(CommandError) as error:
        await site.plan(Wishes())
    await run_for(site, 300)

    assert "missing key" in error.value.remedy
    assert "--empty" not in error.value.remedy
    assert "missing key" in hold_of(site, "db").message
    assert site.names() == []

    repair()
    await run_for(site, 150)

    assert hold_of(site, "db").reason is Hold.MISSING
    assert rows(await site.restore(Wishes()))["db"].way is Way.RESTORE
    assert site.names() == ["db"]


async def test_guest_with_an_unreadable_backup_is_restored_by_a_second_run():
    old = await used(manifests("db", "web"))
    back_up(old, "db"), back_up(old, "web")
    site = after_loss(manifests("db", "web"), old)
    repair = fail_reads(site, "10000")

    first = rows(await site.restore(Wishes(ignores_unreadable=True)))
    assert site.names() == ["web"]
    repair()
    second = rows(await site.restore(Wishes()))

    assert (first["db"].way, second["db"].way) == (Way.LOST, Way.RESTORE)
    assert "missing key" in first["db"].note
    assert "--empty" not in first["db"].note
    assert site.names() == ["db", "web"]


async def test_confirmation_of_other_guests_creates_none_with_an_unreadable_backup():
    old = await used(manifests("db"))
    back_up(old, "db")
    site = after_loss(manifests("db", "new"), old)
    fail_reads(site, "10000")
    await run_for(site, 60)

    site.book.append(ConfirmMissing(**site.signer()(), replicas=frozenset({("new", 1)})))
    await run_for(site, 600)

    assert site.names() == ["new"]
    assert "missing key" in hold_of(site, "db").message


@pytest.mark.parametrize("is_same_vmid", [True, False])
async def test_backup_before_an_unreadable_one_is_offered_and_not_taken(is_same_vmid):
    first = await used(manifests("db") if is_same_vmid else manifests("a", "db"))
    older = back_up(first, "db")
    second = await used(manifests("db"), days_later=1)
    newer = back_up(second, "db")
    site = after_loss(manifests("db"), first, second)
    fail_reads(site, newer)

    row = rows(await site.plan(Wishes()))["db"]
    agreed = rows(await site.restore(Wishes(ignores_unreadable=True)))["db"]

    assert row.way is Way.LOST
    assert newer in row.note
    assert "--ignore-unreadable" in row.note
    assert (agreed.backup, site.names()) == (older, ["db"])


async def test_backup_before_a_damaged_one_is_offered():
    old = await used(manifests("db"))
    back_up(old, "db")
    await asyncio.sleep(DAY_S)
    old.do(f"archive {back_up(old, 'db')} damage")
    site = after_loss(manifests("db"), old)
    await site.restore(Wishes())

    row = rows(await site.plan(Wishes()))["db"]

    assert "`qlop restore db --at 2026-11-24T04:00:0" in row.note


async def test_guest_of_a_dead_node_is_restored_without_a_journal():
    text = manifests("db", more="placement: {preferred: [pve3]},")
    site = await used(text)
    volume = back_up(site, "db")
    site.do("node pve3 down")
    await site.run_until(lambda result: not result.inputs.observed.is_online("pve3"))
    site.do("guest 10000 forget")
    site.do("guest 9003 forget")
    site.journal = type(site.journal)()

    plan = await site.restore(Wishes(node="pve3"))

    assert rows(plan)["db"].backup == volume
    assert site.names() == ["db"]


async def test_old_journal_on_a_new_cluster_creates_no_guest_that_has_a_backup():
    earlier, later = await used(manifests("db")), await used(manifests("db", "lab"), days_later=1)
    back_up(later, "lab")
    site = after_loss(manifests("db", "lab"), later)
    site.journal = earlier.journal

    await run_for(site, 300)

    assert site.names() == []
    assert "`qlop restore lab`" in hold_of(site, "lab").remedy


async def test_guest_with_an_unreadable_backup_stays_missing_after_its_suspension():
    old = await used(manifests("db", "web"))
    back_up(old, "db"), back_up(old, "web")
    site = after_loss(manifests("db", "web"), old)
    fail_reads(site, "10000")
    await site.restore(Wishes(ignores_unreadable=True))

    (suspension,) = site.last.inputs.orders.suspensions
    site.book.append(Revoke(**site.signer()(), order=suspension.id))
    await run_for(site, 300)

    assert site.names() == ["web"]
    assert "missing key" in hold_of(site, "db").message


async def test_absent_backup_storage_of_the_manifest_is_not_taken_for_an_empty_one():
    old = await used(manifests("db"))
    back_up(old, "db")
    text = manifests("db", more="backup: {storage: gone, schedule: daily},")

    row = rows(await after_loss(text, old).plan(Wishes()))["db"]

    assert row.way is Way.LOST
    assert "storage gone is not available" in row.note
