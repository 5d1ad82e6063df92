"""The team clones templates that it has built by hand, and the plan says what each clone gets."""

from dataclasses import replace

import pytest

from pvesim.cluster_spec import GuestSpec
from tests.inherited.site import adopted, part

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

CARD = {"net0": "virtio,bridge=vmbr0"}


def vm_template(vmid: int, name: str, **config: str) -> GuestSpec:
    config = {"name": name, "template": "1", "memory": "512", **CARD, **config}
    return GuestSpec(vmid=vmid, node="pve2", config=config)


def container_template(vmid: int, name: str, **config: str) -> GuestSpec:
    config = {"hostname": name, "template": "1", "ostype": "debian", "unprivileged": "1", **config}
    return GuestSpec(vmid=vmid, node="pve2", kind="lxc", config=config)


def with_guests(*guests: GuestSpec):
    spec = part("wiki")
    return replace(spec, guests=[*spec.guests, *guests])


def write(site, name: str, template: str, more: str = "", kind: str = "vm") -> None:
    site.manifest(name).write_text(
        f"apiVersion: qlop/v1\nkind: Service\nmetadata: {{name: {name}}}\nspec:\n"
        f"  {{type: {kind}, memory: 512MiB, source: {{clone: {{template: {template}}}}}, {more}}}\n"
    )


def said(site, command: str) -> str:
    return " ".join(site.type(command).split())


def names(site) -> set[str]:
    guests = site.cluster.world.guests.values()
    return {guest.config.get("name") or guest.config.get("hostname") for guest in guests}


def test_size_for_another_bus_is_led_to_the_disk_of_the_template(tmp_path):
    template = vm_template(7100, "rocky", virtio0="local-lvm:5", boot="order=virtio0")
    with adopted(tmp_path, spec=with_guests(template)) as site:
        write(site, "lab", "rocky", "disks: [{slot: scsi0, size: 30GiB}]")
        plan = said(site, "qlop plan .")
        assert "The template has virtio0 (5GiB)" in plan
        assert "write slot: virtio0" in plan

        site.edit("lab", "disks: [{slot: scsi0, size: 30GiB, storage: local-lvm}]")
        for option in ("", "--markdown"):
            plan = said(site, f"qlop plan . {option}")
            assert "virtio0: 5GiB from the template" in plan
            assert "The template has its data on virtio0 (5GiB)" in plan

        site.edit("lab", "disks: [{slot: virtio0, size: 30GiB}]")
        site.push("Add lab")
        site.sleep_through(300)
        assert "size=30G" in site.guest("lab").config["virtio0"]
        assert "scsi0" not in site.guest("lab").config


def test_second_template_of_a_name_holds_new_guests_and_leaves_the_others(tmp_path):
    old = vm_template(7100, "rocky", scsi0="local-lvm:5")
    new = vm_template(7101, "rocky-new", scsi0="local-lvm:6")
    with adopted(tmp_path, spec=with_guests(old, new)) as site:
        write(site, "lab", "rocky")
        site.push("Add lab")
        site.sleep_through(300)
        site.in_gui("rocky-new", "PUT", "/config", name="rocky")

        site.edit("lab", "onBoot: true")
        write(site, "ward", "rocky")
        site.push("Add ward")
        site.sleep_through(300)
        assert "ward" not in names(site)
        assert "templates 7100 and 7101" in said(site, "qlop explain ward")
        assert site.guest("lab").is_running
        assert site.guest("lab").config["onboot"] == "1"

        site.in_api("PUT", "/nodes/pve2/qemu/7100/config", name="rocky-old")
        site.sleep_through(300)
        assert "size=6G" in site.guest("ward").config["scsi0"]


def test_size_below_that_of_the_template_has_no_effect(tmp_path):
    vm = vm_template(7100, "rocky", scsi0="local-lvm:12")
    container = container_template(7101, "alpine", rootfs="local-lvm:12")
    with adopted(tmp_path, spec=with_guests(vm, container)) as site:
        write(site, "lab", "rocky", "disks: [{slot: scsi0, size: 6GiB}]")
        write(site, "ward", "alpine", "rootfs: {size: 6GiB}", kind="container")
        plan = said(site, "qlop plan .")
        assert "rootfs: 12GiB from the template" in plan
        assert plan.count("The disk has 12GiB") == 2
        site.push("Add two clones")
        site.sleep_through(300)
        assert "disks.scsi0.size (it has 12GiB)" in said(site, "qlop explain lab")

        site.edit("lab", "disks: [{slot: scsi0, size: 7GiB}]")
        site.add("ward", "rootfs: {size: 7GiB}")
        site.sleep_through(120)
        report = said(site, "qlop report HEAD")
        assert report.count("The disk has 12GiB") == 2
        assert "grows" not in report
        assert "size=12G" in site.guest("lab").config["scsi0"]
        assert "size=12G" in site.guest("ward").config["rootfs"]


def test_snapshot_schedule_beside_a_bind_mount_has_no_effect(tmp_path):
    spec = part("wiki")
    guests = [
        replace(guest, config={**guest.config, "mp0": "/mnt/scans,mp=/scans"})
        if guest.config.get("hostname") == "wiki"
        else guest
        for guest in spec.guests
    ]
    with adopted(tmp_path, spec=replace(spec, guests=guests)) as site:
        site.edit("wiki", "snapshots: {schedule: hourly}")
        plan = said(site, "qlop plan .")
        assert "next scheduled snapshot" not in plan
        assert "no scheduled snapshot can be taken" in plan
        assert '"no-effect"' in said(site, "qlop plan . --json")

        site.push("Take snapshots of the wiki")
        site.sleep_through(3700)
        assert "PVE can take no snapshot: mp0" in said(site, "qlop report HEAD")
        assert site.told("no scheduled snapshot can be taken")
        assert not site.guest("wiki").snapshots


def test_plan_shows_the_own_tag_a_shared_address_and_each_remedy_once(tmp_path):
    template = vm_template(
        7100,
        "rocky",
        scsi0="local-lvm:5",
        scsi1="local-lvm:1",
        ide2="local-lvm:cloudinit",
        tags="rocky;linux",
        ipconfig0="ip=10.10.30.9/24",
    )
    with adopted(tmp_path, spec=with_guests(template)) as site:
        write(site, "lab", "rocky", "replicas: 2")
        disks = "disks: [{slot: scsi0, storage: nas}, {slot: scsi1, storage: nas}]"
        write(site, "ward", "rocky", disks)

        plan = said(site, "qlop plan .")

        assert "-> [linux, qlop, rocky]" in plan
        assert plan.count("Write full: true and storage: nas") == 1
        for text in (plan, said(site, "qlop plan . --markdown")):
            assert "lab-1 and lab-2 would have the same address 10.10.30.9" in text
