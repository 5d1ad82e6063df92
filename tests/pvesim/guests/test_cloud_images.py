"""A cloud image becomes a VM that cloud-init configures, and then a template."""

import json

import pytest

from tests.pvesim.cloud_images import CLEAN, KEY, VM, boot, clones, lab_with_image, sh, start


@pytest.fixture
def lab():
    return lab_with_image()


def _errors(lab):
    return json.loads(sh(lab, "cat /run/cloud-init/result.json"))["v1"]["errors"]


def _root_gib(lab, vm):
    return round(int(sh(lab, "df -Pk /", vm).splitlines()[1].split()[1]) / 1024**2)


@pytest.mark.parametrize("joliet", [3, None])
def test_cd_installs_the_agent_and_sets_the_address(lab, joliet):
    subnet = {"type": "static", "address": "192.0.2.77/25"}
    boot(
        lab, network=json.dumps({"config": [{"name": "eth0", "subnets": [subnet]}]}), joliet=joliet
    )

    assert _errors(lab) == []
    assert " inet 192.0.2.77/25 " in sh(lab, "ip -o address")


def test_cd_with_another_label_is_not_read(lab):
    boot(lab, label="data")

    assert lab.call("POST", f"{VM}/agent/ping").reason == "QEMU guest agent is not running"


def test_user_data_runs_once_for_an_instance(lab):
    write = "write_files: [{path: /srv/a/b, content: one}]"
    boot(lab, f"#cloud-config\n{write}\npackages: [nginx]\nruncmd: ['echo two >> /srv/a/b']")
    assert lab.do("POST", f"{VM}/status/reset") == "OK"
    lab.later(60)

    assert sh(lab, "cat /srv/a/b; systemctl is-active nginx") == "onetwo\nactive\n"
    assert _errors(lab) == []


@pytest.mark.parametrize(
    ("user_data", "module"),
    [
        ("#cloud-config\npackages: [typo]", "package_update_upgrade_install"),
        ("#cloud-config\nwrite_files: [7]", "write_files"),
        ("#!/bin/sh\nfalse", "scripts_user"),
    ],
)
def test_result_names_the_module_that_failed(lab, user_data, module):
    boot(lab, user_data)

    assert [error.split("'")[1] for error in _errors(lab)] == [module]


def test_vm_powers_off_without_a_mirror_or_on_request(lab):
    lab.by_hand("packages down")
    boot(lab)
    assert lab.get(f"{VM}/status/current")["status"] == "stopped"

    lab.by_hand("packages up")
    assert lab.do("DELETE", VM) == "OK"
    boot(lab, "#cloud-config\npower_state: {mode: poweroff}")
    assert lab.get(f"{VM}/status/current")["status"] == "stopped"


def test_image_that_does_not_boot_has_no_agent(lab):
    lab.by_hand("images no-boot")
    boot(lab)

    assert lab.call("POST", f"{VM}/agent/ping").status == 500


def test_clones_get_user_address_and_space_from_the_drive_of_pve(lab):
    boot(lab)
    first, _ = clones(lab)

    assert sh(lab, "cat /home/ada/.ssh/authorized_keys", first) == f"{KEY}\n"
    assert " inet 192.0.2.201/24 " in sh(lab, "ip -o address", first)
    assert _root_gib(lab, first) == 5
    assert lab.get(f"{VM}/config")["scsi0"] == "local-lvm:base-200-disk-0,size=3G"
    assert lab.do("DELETE", VM) == "OK"  # Clones on LVM-thin do not need their template.
    assert _root_gib(lab, first) == 5


@pytest.mark.parametrize(
    ("flaw", "clean", "expected"),
    [
        ("ok", CLEAN, (2, 2, 5)),
        ("ok", "true", (1, 2, 5)),
        ("keeps-machine-id", CLEAN, (1, 2, 5)),
        ("keeps-host-keys", CLEAN, (2, 1, 5)),
        ("no-growth", CLEAN, (2, 2, 3)),
    ],
)
def test_flaws_show_in_the_clones(lab, flaw, clean, expected):
    lab.by_hand(f"images {flaw}")
    boot(lab)
    vms = [*clones(lab, clean)]

    ids = {sh(lab, "cat /etc/machine-id", vm) for vm in vms}
    keys = {sh(lab, "cat /etc/ssh/ssh_host_ed25519_key.pub", vm).split()[1] for vm in vms}
    assert (len(ids), len(keys), _root_gib(lab, vms[0])) == expected


def test_stopped_clone_migrates_with_its_drive(lab):
    boot(lab)
    assert len([*clones(lab)]) == 2
    assert lab.do("POST", f"{VM}/clone", newid=203, full=1) == "OK"

    assert lab.do("POST", "/nodes/pve1/qemu/203/migrate", target="pve2") == "OK"

    start(lab, "/nodes/pve2/qemu/203")
    assert "errors" in sh(lab, "cat /run/cloud-init/result.json", "/nodes/pve2/qemu/203")


def test_import_of_a_missing_file_leaves_no_vm(lab):
    disk = "local-lvm:0,import-from=local:import/none.qcow2"

    assert lab.do("POST", "/nodes/pve1/qemu", vmid=200, scsi0=disk) == (
        "unable to create VM 200 - failed to stat '/var/lib/vz/import/none.qcow2'"
    )
    assert 200 not in lab.cluster.world.guests
