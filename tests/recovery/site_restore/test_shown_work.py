"""The restore of a site does what its plan showed, and names what is not protected afterwards."""

import functools
from datetime import timedelta

import pytest

from qlop.model.guest.guest import GuestKind
from qlop.model.plan.site_restore import Comeback, Way
from qlop.model.status.order_state import Stage
from qlop.model.verdict import Hold
from qlop.recovery.site_restore.shown_work import ShownWork
from qlop.recovery.site_restore.site_plan import Wishes
from qlop.recovery.site_restore.unprotected import unprotected
from qlop.reporting.render import site_progress, site_restore
from qlop.reporting.render.site_progress import GuestProgress, SiteProgress
from tests import virtual_time
from tests.e2e.served import PREAMBLE, service
from tests.recovery.site_restore import lost_site
from tests.recovery.site_restore.lost_site import Site
from tests.recovery.site_restore.test_bad_days import site_of
from tests.virtual_time import BEGAN, now_s

pytestmark = pytest.mark.slow  # builds a template

TEMPLATE = """---
apiVersion: qlop/v1
kind: Template
metadata: {name: base}
spec:
  image: debian-13
  storage: nas
  networks: [{bridge: vmbr0, address: 10.10.30.9/24, gateway: 10.10.30.1}]
"""
TEXT = (
    PREAMBLE.replace("1s", "30s", 1)
    + TEMPLATE
    + service("db", power="running", survive="{maxDataLoss: 5m}")
    + service("web", source="{clone: {template: base}}", disks="", power="running")
    + "---\napiVersion: qlop/v1\nkind: Service\nmetadata: {name: files}\nspec: {type: container,"
    " memory: 512MiB, source: {archive: debian-12}, rootfs: {storage: local-lvm, size: 1GiB}}\n"
)


@functools.cache
def backups():
    async def live():
        site = site_of(TEXT)
        await site.converge()
        for name in ("db", "web"):
            site.do(f"backup {site.last.status.guest_named(name).vmid} nas")
        return site.last.status.guest_named("db").vmid, site.backups()

    return virtual_time.run(live())


def on_new_site(test, *, web_has_backup=False, text=TEXT):
    db, found = backups()

    async def run():
        site = site_of(text, days_later=1)
        site.add_backups(one for one in found if web_has_backup or one.vmid == db)
        await test(site)

    virtual_time.run(run())


def fetched(site: Site):
    return {task.upid.split(":")[5] for task in site.cluster.world.tasks.values()} & {
        "download",
        "imgcopy",
    }


async def first_plan(site):
    await site.run_until(lambda result: bool(result.plan.actions))
    return site.last


def test_daemon_fetches_and_builds_nothing_for_guests_that_stay_missing():
    async def restore(site):
        plan = await site.plan(Wishes())
        for order in lost_site.site_orders.orders(plan, site.signer()):
            if type(order).__name__ == "Suspend":  # The daemon starts after the command.
                site.book.append(order)

        await site.restore(Wishes())
        end = now_s() + 600
        await site.run_until(lambda _: now_s() > end)

        assert not any("template" in note for note in ShownWork(plan).notes())
        assert (site.names(), fetched(site)) == (["db"], set())

        plan = await site.restore(Wishes(empty=frozenset({"web", "files"})))

        assert "builds the template" in next(ShownWork(plan).notes())
        assert site.names() == ["db", "files", "web"]

    on_new_site(restore)


@pytest.mark.parametrize(
    ("empty", "files"), [((), 0), (("files",), 1), (("web",), 2), (("web", "files"), 3)]
)
def test_command_fetches_only_the_files_of_guests_that_its_plan_builds(empty, files):
    async def look(site):
        shown = ShownWork(await site.plan(Wishes(empty=frozenset(empty))))
        seen = await first_plan(site)

        assert len(seen.plan.actions) == 3  # The archive, the image, and the CD of the build.
        assert len(shown.part_of(seen.plan).actions) == files
        if not empty:
            status = shown.without_rest(seen.status, seen.plan)
            assert [one.name for one in status.objects] == ["survive/db"]
            assert not site_progress.progress(seen.inputs, status, ()).is_busy

    on_new_site(look, web_has_backup=True)


def test_guest_outside_ha_is_named_with_the_command_that_protects_it(monkeypatch):
    backups()  # The first site needs its approvals, also if this test runs first.
    monkeypatch.setattr(lost_site, "APPROVED", ("nothing",))

    async def restore(site):
        await site.restore(Wishes())

        found = {one.subject: one for one in unprotected(site.last, has_daemon=False)}

        assert site.progress.guests["db"].stage is Stage.DONE
        assert "survive/db" in found
        assert any("`qlop approve " in one.remedy for one in found.values())
        assert "systemctl" in found["qlop"].remedy

        monkeypatch.setattr(lost_site, "APPROVED", ("ha",))
        end = now_s() + 600
        await site.run_until(lambda _: now_s() > end)

        assert list(unprotected(site.last, has_daemon=True)) == []

    on_new_site(restore)


def test_manifest_with_the_old_name_of_a_storage_is_named():
    async def look(site):
        notes = list(ShownWork(await site.plan(Wishes())).notes())

        assert notes[-1].startswith("all.yaml:")
        assert "no storage old. Change it in db" in notes[-1]

    on_new_site(look, text=TEXT.replace("storage: nas, format", "storage: old, format"))


@pytest.mark.parametrize("hold", [Hold.NOT_OURS, Hold.NO_TEMPLATE])
def test_nobody_waits_for_a_guest_that_the_plan_showed_as_held(hold):
    rows = [Comeback(name="db", way=Way.RESTORE, hold=hold, note="Why.")]
    end = site_progress.EndWatch(["db"])

    def after(seconds, stage):
        at, guests = BEGAN + timedelta(seconds=seconds), {"db": GuestProgress(stage, "")}
        found = SiteProgress(at=at, guests=guests, is_busy=True)
        return end.is_over(site_restore.with_shown_holds(rows, found))

    assert not after(0, Stage.UNSURE)
    assert not after(10, Stage.WORKING)
    assert after(20, Stage.UNSURE)


@pytest.mark.parametrize(
    ("kind", "source"),
    [
        (GuestKind.VM, "{clone: {template: lost}}"),
        (GuestKind.CONTAINER, "{archive: 'local:vztmpl/lost.tar.zst'}"),
    ],
)
def test_plan_holds_a_guest_whose_template_is_missing(kind, source):
    async def look(site):
        rows = {row.name: row for row in (await site.plan(Wishes())).guests}

        assert (rows["cache"].way, rows["cache"].hold) == (Way.BUILD, Hold.NO_TEMPLATE)
        assert "lost" in rows["cache"].note

    cache = service("cache", kind, source=source, disks="", whenMissing="recreate")
    on_new_site(look, text=TEXT + cache)
