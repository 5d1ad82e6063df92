"""A working guest is not stopped for a start that would fail."""

import pytest

from tests.laws.availability.promise_site import Case, play
from tests.laws.recovery.clinic import DAY_S, SWAP, Clinic, vm
from tests.simulated.api import InProcessApi

ISO = "local:iso/debian-12.8.0-amd64-netinst.iso"
LOSE_ISO = [f"volume {ISO}@pve{number} remove" for number in (1, 2, 3)]


async def _restart(site):
    await site.do(order="restart db 1h")
    await site.after(90)
    assert site.guest(10000).is_running
    return repr(site.last.plan.verdicts["db"])


@pytest.mark.parametrize(
    ("step", "text"),
    [
        ({"sim": "root pve1 qm set 10000 --vcpus 4"}, "4 vcpus"),
        ({"sim": "root pve1 qm set 10000 --numa 1 --numa0 cpus=0,memory=512"}, "NUMA nodes"),
        ({"hand": "DELETE /cluster/mapping/pci/gpu"}, "has no PCI mapping gpu"),
        (
            {
                "sim": "root pve1 qm create 500 --hostpci0 mapping=gpu --hostpci1 mapping=gpu --start 1"
            },
            "taken by guest 500",
        ),
    ],
)
def test_pending_value_that_prevents_the_start_holds_a_restart(step, text):
    async def course(site):
        await site.do(sim="root pve1 qm set 10000 --hostpci0 mapping=gpu")
        await site.do(**step)
        await site.after(60)
        return await _restart(site)

    assert text in play(Case(waits_s=0), course)


def test_vlan_list_holds_no_restart(monkeypatch):
    real = InProcessApi.call

    async def narrowed(self, call):
        rows = await real(self, call)
        more = {"bridge_vlan_aware": 1, "bridge_vids": "10 20"}
        return [one | more for one in rows] if call.route.endswith("/network") else rows

    async def course(site):
        site.guest(10000).config["net0"] += ",tag=99"
        await site.do(replace={"db.yaml": ['"vmbr0"', '"vmbr0", "vlan": 99']})
        monkeypatch.setattr(InProcessApi, "call", narrowed)
        await site.after(330)
        return await _restart(site)

    assert "Converged" in play(Case(waits_s=0), course)


def test_drain_does_not_stop_a_container_with_a_lost_disk():
    async def course(site):
        await site.do(sim=f"volume {site.guest(10000).config['rootfs'].split(',')[0]} remove")
        await site.do(order="drain pve1 20m")
        await site.after(60)
        assert not site.last.plan.awaiting_approval
        assert "Not moved, because the start would fail" in repr(site.last.plan)

    play(Case(is_container=True, waits_s=0), course)


@pytest.mark.slow  # runs commands
def test_lost_bridge_holds_a_restart_until_an_emergency(tmp_path):
    site = Clinic(tmp_path, vm().replace("vmbr0", "vmbr9"))
    node = site.world.nodes["pve1"]
    node.bridges = [one for one in node.bridges if one != "vmbr9"]
    site.world.nodes["pve2"].bridges = ["vmbr0", "vmbr9"]
    site.qlop("restart db --no-wait", None)
    held = site.qlop("apply", None)
    assert "has no bridge vmbr9" in held
    assert "`qlop approve db --emergency --for 1h -r REASON`" in held
    assert site.guests()[0].is_running

    site.qlop("approve db --emergency --for 1h --reason test", None)
    site.qlop("apply", 1)
    assert not site.guests()[0].is_running


@pytest.mark.slow  # runs commands
def test_lost_cd_of_the_template_holds_a_replacement(tmp_path):
    site = Clinic(tmp_path)
    for one in site.world.guests.values():
        if one.config.get("name") == "debian-12-cloud":
            one.config["ide0"] = f"{ISO},media=cdrom"
    site.do(*LOSE_ISO)
    site.edit("memory: 1GiB", "memory: 1GiB, machine: q35")
    site.qlop("approve db", None)

    assert ISO in site.qlop("apply", None)
    assert [one.is_running for one in site.guests()] == [True]


@pytest.mark.slow  # runs commands
def test_swap_waits_until_the_lost_cd_of_the_backup_is_removed(tmp_path):
    site = Clinic(tmp_path)
    site.do(f"guest 10000 set ide0={ISO},media=cdrom")
    site.wait(DAY_S)
    site.do("guest 10000 unset ide0", *LOSE_ISO)

    assert "empty the CD drive" in site.qlop(SWAP, None)
    assert [one.is_running for one in site.guests()] == [True, False]

    site.do(f"guest {site.guests()[1].vmid} unset ide0")
    site.qlop("apply", None)
    assert [one.is_running for one in site.guests()] == [False, True]


@pytest.mark.slow  # runs commands
def test_backup_job_that_would_leave_a_guest_down_gives_a_warning(tmp_path):
    site = Clinic(tmp_path)
    site.edit("storage: pbs,", "storage: pbs, mode: stop,")
    site.do(f"guest 10000 set ide0={ISO},media=cdrom", *LOSE_ISO)

    assert "mode: stop, the start would fail" in site.qlop("plan", None)


@pytest.mark.slow  # runs commands
def test_pending_memory_beyond_the_node_holds_a_restart(tmp_path):
    site = Clinic(tmp_path, vm(more="changes: {fields: {memory: report}},"))
    site.configure(10000, memory="900000")
    site.qlop("restart db --yes --no-wait", None)

    assert "has less memory than is pending" in site.qlop("apply", None)


def _change_rows(monkeypatch, change):
    real = InProcessApi.call

    async def changed(self, call):
        rows = await real(self, call)
        if not isinstance(rows, list):
            return rows
        return [new for one in rows if (new := change(one))]

    monkeypatch.setattr(InProcessApi, "call", changed)


@pytest.mark.slow  # runs commands
@pytest.mark.parametrize(
    "change",
    [
        lambda row: row | {"shared": 1} if row.get("storage") == "local-lvm" else row,
        lambda row: None if row.get("iface") == "vmbr0" else row,
    ],
    ids=["marked-shared", "sourced-bridge"],
)
def test_incomplete_list_holds_no_restart(tmp_path, monkeypatch, change):
    site = Clinic(tmp_path, vm(more="placement: {nodes: [pve2]},"))
    _change_rows(monkeypatch, change)
    site.qlop("restart db --no-wait", None)

    assert "would fail" not in site.qlop("apply")


def test_unlisted_content_type_is_a_doubt_and_holds_no_restart(monkeypatch):
    def only_containers(row):
        if row.get("storage") == "nas":
            return row | {"content": "rootdir"}
        return None if "-999-" in row.get("volid", "") else row

    async def course(site):
        name = "vm-999-disk-0.raw"
        await site.do(
            hand=f"POST /nodes/pve1/storage/nas/content vmid=999 filename={name} size=1G"
        )
        _change_rows(monkeypatch, only_containers)
        await site.do(sim=f"root pve1 pct set 10000 --mp0 nas:999/{name},mp=/photos")
        await site.do(qlop="kill"), await site.do(qlop="start")  # It reads the guest at once.
        await site.after(130)
        assert site.said().startswith("unknown")
        assert "content type images" in site.said()
        assert "Converged" in await _restart(site)

    play(Case(is_container=True, waits_s=0), course)


def test_drain_does_not_shut_down_a_vm_whose_twin_would_hold_its_start():
    async def course(site):
        card = site.guest(10000).config["net0"]
        await site.do(sim="root pve1 qm set 10000 --hostpci0 mapping=gpu")
        await site.after(60)  # The order must name the pending device.
        await _restart(site)
        await site.do(sim=f"root pve3 qm create 500 --net0 {card} --start 1")
        await site.after(60)
        await site.do(order="drain pve1 20m")
        await site.after(60)
        assert not site.last.plan.awaiting_approval
        assert "Not moved, because the start would be held" in repr(site.last.plan)
        assert site.guest(10000).is_running

    play(Case(waits_s=0), course)
