"""A guest is ready only if the other nodes really have what their configuration lists."""

import pytest

from tests.laws.availability.promise_site import Case, play

pytestmark = pytest.mark.slow  # runs the daemon


@pytest.mark.parametrize(
    ("tie", "field", "value", "text"),
    [
        ("bridge", "unapplied", frozenset({"vmbr1"}), "not active"),
        ("device", "unplugged", frozenset({"10de:2204"}), "not found"),
        ("storage", "qemu_major", 9, "machine version 10.0"),
    ],
)
def test_windows_vm_is_ready_only_for_the_repaired_node(tie, field, value, text):
    case = Case(ties=((tie, ""),), waits_s=5)

    async def course(site):
        nodes = site.cluster.world.nodes
        good = getattr(nodes["pve3"], field)
        for name in ("pve2", "pve3"):
            setattr(nodes[name], field, value)
        await site.do(sim="root pve1 qm set 10000 --ostype win11 --machine pc-q35-10.0")
        await site.after(130)
        assert not site.said().startswith("ready")
        assert text in site.said()

        setattr(nodes["pve3"], field, good)
        await site.after(130)
        assert site.said().startswith("ready")
        assert site.outlook().targets == ("pve3",)
        assert await site.cut_power(case) == 1

    play(case, course)


def test_mediated_device_is_not_promised_on_a_card_that_another_guest_has():
    async def course(site):
        await site.do(replace={"db.yaml": ['"gpu"', '"gpu", "mdev": "nvidia-1"']})
        await site.do(sim="root pve1 qm set 10000 --hostpci0 mapping=gpu,mdev=nvidia-1")
        await site.do(sim="root pve2 qm create 500 --hostpci0 mapping=gpu --start 1")
        await site.after(60)
        return site.said(), site.outlook().targets

    said, targets = play(Case(ties=(("device", ""),), waits_s=5), course)

    assert "hostpci0.mdev" in said
    assert targets == ("pve3",)


def test_storage_without_disk_images_prevents_the_promise_and_the_reboot():
    async def course(site):
        await site.do(hand="PUT /storage/nas content=backup,iso")
        await site.after(60)
        assert site.said().startswith("broken")
        assert "does not allow images" in site.said()

        await site.do(replace={"db.yaml": ['"2GiB"', '"3GiB"']})
        await site.after(60)
        assert "Not rebooted" in repr(site.last.plan.verdicts["db"])
        assert not site.last.plan.awaiting_approval

    play(Case(waits_s=5), course)


def test_naming_the_nodes_ends_the_doubt_about_a_setting():
    async def course(site):
        await site.do(sim="root pve1 qm set 10000 --vga virtio-gl")
        await site.after(60)
        assert site.said().startswith("unknown")
        assert "vga.type" in site.said()

        await site.do(
            replace={"db.yaml": ['"preferred"', '"nodes": ["pve1", "pve3"], "preferred"']}
        )
        await site.after(130)
        assert site.said().startswith("ready")

    play(Case(waits_s=5), course)


def test_unread_machine_versions_are_unknown_and_keep_the_rule():
    async def course(site):
        before = site.allowed()
        await site.do(sim="fault 5xx route=*/qemu/machines times=all")
        await site.do(sim="root pve1 qm set 10000 --machine pc-q35-10.0")
        await site.after(130)
        assert site.said().startswith("unknown")
        assert site.allowed() == before

    play(Case(waits_s=5), course)


def test_lost_disk_on_a_shared_storage_ends_the_promise():
    async def course(site):
        await site.do(sim=f"volume {_volume(site, 'scsi0')} remove")
        await site.after(930)
        assert site.said().startswith("broken")
        assert f"lacks the volume {_volume(site, 'scsi0')}" in site.said()

    play(Case(waits_s=5), course)


def _volume(site, slot):
    return site.guest(10000).config[slot].partition(",")[0]


@pytest.mark.parametrize("slot", ["ide0", "scsi0"])
@pytest.mark.parametrize("cause", ["manifest", "order"])
def test_guest_that_could_not_start_again_is_not_stopped(slot, cause):
    async def course(site):
        await site.do(sim=f"volume {_volume(site, slot)} remove")
        if cause == "order":
            await site.do(order="restart db 1h")
        else:
            more = '"3GiB", "changes": {"impact": {"reboot": "do"}}'
            await site.do(replace={"db.yaml": ['"2GiB"', more]})
        await site.after(120)
        assert "Not rebooted" in repr(site.last.plan.verdicts["db"])
        assert site.guest(10000).is_running

    play(Case(ties=(("cd", ""),), waits_s=65), course)


def test_privilege_that_does_not_propagate_proves_no_missing_snippet():
    async def course(site):
        assert site.guest(10000).is_running
        assert site.said().startswith("unknown")

    play(Case(version="8.4.5", is_root=False, ties=(("snippet", ""),), waits_s=65), course)
