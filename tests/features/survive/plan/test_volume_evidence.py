"""A guest is ready only if its targets list its volumes, and PVE accepts its settings."""

import pytest

from tests.laws.availability.promise_site import Case, play
from tests.simulated.api import InProcessApi

pytestmark = pytest.mark.slow  # runs a simulated site


@pytest.mark.parametrize(
    ("storage", "name", "text"),
    [
        ("tank", "vm-999-disk-0", "another VMID"),
        ("nas", "999/vm-999-disk-0.raw", "lacks the volume"),
    ],
)
def test_uncopied_or_lost_volume_of_another_vmid_ends_the_promise(storage, name, text):
    async def course(site):
        file = f"vmid=999 filename={name.removeprefix('999/')} size=1G"
        await site.do(hand=f"POST /nodes/pve1/storage/{storage}/content {file}")
        await site.do(sim=f"root pve1 qm set 10000 --scsi2 {storage}:{name}")
        if storage == "nas":
            await site.do(sim=f"volume nas:{name} remove")
        await site.after(130)
        return site.said()

    said = play(Case(storage=storage, waits_s=0), course)

    assert said.startswith("broken")
    assert text in said


def test_local_storage_that_is_marked_shared_gives_no_promise(monkeypatch):
    real = InProcessApi.call

    async def marked(self, call):
        rows = await real(self, call)
        if call.route != "/cluster/resources":
            return rows
        return [one | {"shared": 1} if one.get("storage") == "local-lvm" else one for one in rows]

    async def course(site):
        monkeypatch.setattr(InProcessApi, "call", marked)
        await site.after(130)
        return site.said()

    assert "does not see the volume" in play(Case(accidents=("lvm-disk",), waits_s=0), course)


def test_deleted_copy_ends_the_promise_until_the_next_run():
    async def course(site):
        await site.do(replace={"db.yaml": ['"5m"', '"4h"']})
        await site.after(200)
        await site.do(sim="volume tank:vm-10000-disk-0@pve2 remove")
        await site.after(900)
        assert "has no copy of tank:vm-10000-disk-0" in site.said()

        await site.do(hand="POST /nodes/pve1/replication/10000-0/schedule_now")
        await site.after(200)
        assert site.said().startswith("ready")

    play(Case(storage="tank", waits_s=0), course)


@pytest.mark.parametrize("option", ["--vcpus 4", "--hotplug disk,network,usb,memory"])
def test_conflicting_pending_values_end_the_promise_and_keep_the_rule(option):
    async def course(site):
        before = site.allowed()
        await site.do(sim=f"root pve1 qm set 10000 {option}")
        await site.after(130)
        assert "refuses its settings" in site.said()
        assert site.allowed() == before

    play(Case(waits_s=0), course)


def test_pending_disk_is_replicated():
    case = Case(storage="tank", waits_s=0)

    async def course(site):
        await site.do(sim="root pve1 qm set 10000 --sata1 tank:1")
        await site.after(400)
        return await site.cut_power(case)

    assert play(case, course) == 1
