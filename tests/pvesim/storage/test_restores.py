"""Backups and restores do what surprises people who know PVE from its documentation."""

from typing import Any

import pytest

from pvesim.lab import Lab
from pvesim.messages import SimResponse

VM, CT = "/nodes/pve1/qemu/101", "/nodes/pve1/lxc/201"
DISK = "nas:101/vm-101-disk-0.raw"
CONTENT = "/nodes/pve1/storage/nas/content"
TEMPLATE = "local:vztmpl/debian-12-standard_12.7-1_amd64.tar.zst"
NET = "name=eth0,bridge=vmbr0,hwaddr=BC:24:11:00:02:01,ip=10.0.0.9/24,type=veth"


@pytest.fixture
def lab() -> Lab:
    """Return a cluster with VM 101 and container 201, both with an archive."""
    one = Lab()
    one.clone(101, name="db", full=1, storage="nas")
    one.must("PUT", f"{VM}/config", description="owner", tags="prod", scsi1="nas:1,backup=0")
    form = {"vmid": 201, "ostemplate": TEMPLATE, "rootfs": "local-lvm:4", "hostname": "files"}
    mounts = {"mp0": "local-lvm:1,mp=/data", "mp1": "local-lvm:1,mp=/saved,backup=1"}
    assert one.do("POST", "/nodes/pve1/lxc", **form, **mounts, net0=NET) == "OK"
    for vmid in (101, 201):
        one.by_hand(f"backup {vmid} nas")
    return one


def _archive(lab: Lab, vmid: int) -> str:
    """Return the newest archive of a guest."""
    return str(max(row["volid"] for row in lab.get(CONTENT, content="backup", vmid=vmid)))


def _restore(lab: Lab, vmid: int, **form: Any) -> SimResponse:
    """Ask for a restore of VM 101, or of container 201 if the VMID is above 200."""
    if vmid < 200:
        return lab.call("POST", "/nodes/pve1/qemu", vmid=vmid, archive=_archive(lab, 101), **form)
    given = {"ostemplate": _archive(lab, 201), "restore": 1, "storage": "local-lvm", **form}
    return lab.call("POST", "/nodes/pve1/lxc", vmid=vmid, **given)


def _restored(lab: Lab, vmid: int, **form: Any) -> dict[str, Any]:
    """Restore a copy, and return its configuration."""
    assert lab.exit_of(str(_restore(lab, vmid, **form).value())) == "OK"
    kind = "qemu" if vmid < 200 else "lxc"
    config: dict[str, Any] = lab.get(f"/nodes/pve1/{kind}/{vmid}/config")
    return config


def _volumes(lab: Lab, vmid: int) -> list[str]:
    found = lab.cluster.world.volumes.values()
    return sorted(one.volid for one in found if one.vmid == vmid and one.content != "backup")


def test_unique_container_ignores_the_network_that_is_sent(lab: Lab) -> None:
    net = "name=eth0,bridge=vmbr0,link_down=1"

    unique = _restored(lab, 202, unique=1, net0=net)["net0"]
    other = _restored(lab, 203, net0=net)["net0"]

    assert "ip=10.0.0.9/24" in unique
    assert "link_down" not in unique
    assert "BC:24:11:00:02:01" not in unique
    assert "link_down=1" in other


def test_vm_honours_the_network_that_is_sent(lab: Lab) -> None:
    net = _restored(lab, 102, unique=1, net0="virtio,bridge=vmbr0,link_down=1")["net0"]

    assert "link_down=1" in net


def test_copy_has_the_identity_and_protection_of_its_original_unless_unique(lab: Lab) -> None:
    lab.must("PUT", f"{VM}/config", protection=1, onboot=1)
    lab.later(1)
    lab.by_hand("backup 101 nas")
    copy, unique = _restored(lab, 102), _restored(lab, 103, unique=1)
    original = lab.get(f"{VM}/config")

    same = ("smbios1", "net0", "meta", "description", "tags", "onboot", "protection")
    assert [copy[key] for key in same[:3]] == [original[key] for key in same[:3]]
    assert copy["vmgenid"] != original["vmgenid"]
    assert [unique[key] == original[key] for key in same[:3]] == [False, False, True]
    assert [unique[key] for key in same[4:]] == [original[key] for key in same[4:]]
    refused = lab.call("DELETE", "/nodes/pve1/qemu/102")
    assert refused.status == 500 or "protection mode" in lab.exit_of(str(refused.value()))


def test_disk_that_was_not_saved_is_a_line_of_the_notes(lab: Lab) -> None:
    config = _restored(lab, 102, unique=1)

    assert "scsi1" not in config
    assert config["description"].splitlines() == [
        "owner",
        "scsi1: nas:101/vm-101-disk-1.raw,backup=0,size=1G",
    ]


def test_vm_that_is_being_restored_has_neither_lock_nor_name(lab: Lab) -> None:
    _restore(lab, 102)
    lab.later(1)
    config = lab.get("/nodes/pve1/qemu/102/config")

    assert config.keys() - {"digest"} <= {"memory"}
    assert "lock" not in lab.listed(102)


def test_stub_of_a_failed_restore_starts_as_an_empty_machine(lab: Lab) -> None:
    lab.by_hand("archive 101 damage")
    text = lab.exit_of(str(_restore(lab, 102).value()))
    stub = "/nodes/pve1/qemu/102"

    assert lab.do("POST", f"{stub}/status/start") == "OK"

    assert text.endswith("failed: exit code 133")
    assert lab.get(f"{stub}/config").keys() == {"memory", "digest"}
    assert lab.get(f"{stub}/status/current")["status"] == "running"
    lab.by_hand("guest 102 stop")
    assert _restore(lab, 102).status == 500
    assert _restore(lab, 102, force=1).status == 200


def test_failed_restore_of_a_container_leaves_no_stub(lab: Lab) -> None:
    lab.by_hand("archive 201 damage")

    text = lab.exit_of(str(_restore(lab, 202).value()))

    assert text.startswith("unable to restore CT 202 - command 'lxc-usernsexec ")
    assert text.endswith("failed: exit code 2")
    assert lab.call("GET", "/nodes/pve1/lxc/202/config").status == 500
    assert _volumes(lab, 202) == []


def test_spoiled_archive_is_restored_to_a_guest_whose_services_fail(lab: Lab) -> None:
    lab.by_hand("archive 101 damage app")
    _restored(lab, 102, unique=1, start=1)
    lab.later(60)
    agent = "/nodes/pve1/qemu/102/agent"
    pid = lab.must("POST", f"{agent}/exec", command="systemctl\0is-active\0app")["pid"]

    assert lab.get(f"{agent}/exec-status", pid=pid)["out-data"] == "failed\n"


def test_deleting_a_half_restored_vm_leaves_its_volumes(lab: Lab) -> None:
    for vmid, form, left in ((102, {}, 1), (103, {"destroy-unreferenced-disks": 1}, 0)):
        _restore(lab, vmid)
        lab.later(2)
        lab.by_hand(f"task qmrestore {vmid} kill")
        assert lab.do("DELETE", f"/nodes/pve1/qemu/{vmid}", **form) == "OK"

        assert len([name for name in _volumes(lab, vmid) if "disk" in name]) == left


def test_container_restored_over_itself_loses_what_was_not_saved(lab: Lab) -> None:
    for volid in _volumes(lab, 201):
        lab.by_hand(f"volume {volid}@pve1 write 100M")
    lab.by_hand("backup 201 nas")
    config = _restored(lab, 201, force=1)

    used = {
        key: lab.cluster.world.volumes[config[key].partition(",")[0], "pve1"].used_bytes
        for key in ("rootfs", "mp0", "mp1")
    }
    assert used["mp0"] < 10_000_000
    assert min(used["rootfs"], used["mp1"]) > 100_000_000


def test_restore_over_a_running_guest_fails_late_for_vms_and_at_once_for_containers(
    lab: Lab,
) -> None:
    lab.by_hand("guest 101 start")
    lab.by_hand("guest 201 start")

    vm, container = _restore(lab, 101, force=1), _restore(lab, 201, force=1)

    assert (vm.status, container.reason) == (200, "can't overwrite running container")
    assert lab.exit_of(str(vm.value())) == "unable to restore VM 101 - vm is running"


def test_restore_over_a_protected_guest_is_refused(lab: Lab) -> None:
    for path in (VM, CT):
        lab.must("PUT", f"{path}/config", protection=1)

    vm, container = _restore(lab, 101, force=1), _restore(lab, 201, force=1)

    text = "unable to restore VM 101 - - protection mode enabled"
    assert lab.exit_of(str(vm.value())) == text
    assert container.reason == "unable to restore CT 201 - protection mode enabled"


def test_restore_over_a_vm_replaces_its_settings_and_snapshots(lab: Lab) -> None:
    lab.must("PUT", f"{VM}/config", name="newer", tags="other", cores=4, delete="scsi1")
    lab.cluster.world.guests[101].snapshots["before"] = {"snaptime": "1"}

    config = _restored(lab, 101, force=1)

    assert (config["name"], config["tags"], config["cores"]) == ("db", "prod", 2)
    assert [row["name"] for row in lab.get(f"{VM}/snapshot")] == ["current"]


def test_delete_during_a_restore_waits_and_deletes_the_fresh_guest(lab: Lab) -> None:
    lab.by_hand(f"volume {DISK} write 1G")
    lab.later(1)
    lab.by_hand("backup 101 nas")
    restoring = str(_restore(lab, 102).value())
    lab.later(1)
    path = "/nodes/pve1/qemu/102"

    start = str(lab.must("POST", f"{path}/status/start"))
    refused = lab.call("PUT", f"{path}/config", cores=1)
    deleting = str(lab.must("DELETE", path))

    assert "can't lock file" in lab.exit_of(start)
    assert "can't lock file" in refused.reason
    assert (lab.exit_of(restoring), lab.exit_of(deleting)) == ("OK", "OK")
    assert lab.call("GET", f"{path}/config").status == 500


def test_backup_of_a_guest_on_another_node_saves_nothing(lab: Lab) -> None:
    elsewhere = lab.must("POST", "/nodes/pve2/vzdump", vmid=101, storage="nas")
    nowhere = lab.do("POST", "/nodes/pve2/vzdump", vmid=999, storage="nas")

    assert (elsewhere, nowhere) == ("OK", "job errors")
    assert len(lab.get(CONTENT, content="backup")) == 2


def test_second_backup_on_a_node_waits_without_a_lock_on_its_guest(lab: Lab) -> None:
    lab.by_hand(f"volume {DISK} write 3G")
    first = str(lab.must("POST", "/nodes/pve1/vzdump", vmid=101, storage="nas"))
    second = str(lab.must("POST", "/nodes/pve1/vzdump", vmid=201, storage="nas"))
    impatient = lab.do("POST", "/nodes/pve1/vzdump", vmid=201, storage="nas", lockwait=0)

    assert impatient == "unexpected status"
    assert "INFO: trying to get global lock - waiting..." in lab.log_of(second)
    assert ("lock" in lab.listed(101), "lock" in lab.listed(201)) == (True, False)
    assert (lab.exit_of(first), lab.exit_of(second)) == ("OK", "OK")


def test_list_of_archives_shows_the_first_line_of_notes(lab: Lab) -> None:
    notes = r"{{guestname}} on {{node}}\nsecond line"
    form = {"vmid": 101, "storage": "nas", "notes-template": notes}
    lab.later(1)
    assert lab.do("POST", "/nodes/pve1/vzdump", **form) == "OK"
    row = max(lab.get(CONTENT, content="backup", vmid=101), key=lambda one: one["ctime"])

    assert row["notes"] == "db on pve1"
    assert lab.get(f"{CONTENT}/{row['volid']}")["notes"] == "db on pve1\nsecond line"


def _marks(lab: Lab, policy: str) -> list[str]:
    form = {"prune-backups": policy, "vmid": 101}
    rows = lab.get("/nodes/pve1/storage/nas/prunebackups", **form)
    return sorted(row["mark"] for row in rows)


def test_protected_archives_do_not_count_for_retention(lab: Lab) -> None:
    lab.by_hand("backup 101 nas age=1")
    lab.by_hand("backup 101 nas age=2 protected=1")

    assert _marks(lab, "keep-last=1") == ["keep", "protected", "remove"]
    assert _marks(lab, "keep-last=0") == ["keep", "keep", "protected"]
    form = {"prune-backups": "keep-last=1", "vmid": 101}
    assert lab.do("DELETE", "/nodes/pve1/storage/nas/prunebackups", **form) == "OK"
    assert len(lab.get(CONTENT, content="backup", vmid=101)) == 2


def test_backup_that_may_remove_nothing_is_refused_at_the_limit(lab: Lab) -> None:
    form = {"vmid": 101, "storage": "nas", "remove": 0, "prune-backups": "keep-last=1"}
    upid = str(lab.must("POST", "/nodes/pve1/vzdump", **form))

    assert lab.exit_of(upid) == "job errors"
    assert any("max backup limit of 1" in line for line in lab.log_of(upid))


def test_protected_archive_is_not_deleted_and_a_missing_one_is_no_error(lab: Lab) -> None:
    volid = _archive(lab, 101)
    lab.must("PUT", f"{CONTENT}/{volid}", protected=1)

    assert "cannot remove protected volume" in lab.do("DELETE", f"{CONTENT}/{volid}")
    assert lab.do("DELETE", f"{CONTENT}/{volid.replace('-101-', '-999-')}") == "OK"


def test_lock_of_a_killed_backup_is_not_removed_by_a_token(lab: Lab) -> None:
    lab.by_hand(f"volume {DISK} write 3G")
    lab.must("POST", "/nodes/pve1/vzdump", vmid=101, storage="nas")
    lab.later(3)
    lab.by_hand("task vzdump 101 kill")

    refused = lab.call("PUT", f"{VM}/config", delete="lock")

    assert refused.status != 200
    assert lab.get(f"{VM}/config")["lock"] == "backup"


def test_backup_that_is_stopped_cleans_up(lab: Lab) -> None:
    lab.by_hand(f"volume {DISK} write 3G")
    upid = lab.must("POST", "/nodes/pve1/vzdump", vmid=101, storage="nas")
    lab.later(3)

    lab.must("DELETE", f"/nodes/pve1/tasks/{upid}")
    lab.later(3)

    assert "lock" not in lab.get(f"{VM}/config")
    assert len(lab.get(CONTENT, content="backup", vmid=101)) == 1


def test_backup_in_stop_mode_shows_the_guest_as_stopped_for_a_while(lab: Lab) -> None:
    lab.by_hand("guest 101 start")
    lab.later(60)
    upid = str(lab.must("POST", "/nodes/pve1/vzdump", vmid=101, storage="nas", mode="stop"))
    seen = set()
    for _ in range(40):
        status = lab.get(f"{VM}/status/current")
        seen.add((status["status"], status.get("lock")))
        lab.later(0.25)

    assert lab.exit_of(upid) == "OK"
    assert {("running", "backup"), ("stopped", "backup")} <= seen
    assert lab.get(f"{VM}/status/current")["status"] == "running"


_NEEDED = {
    "VM.Allocate",
    "VM.Backup",
    "VM.Config.Options",
    "VM.Config.Network",
    "Datastore.AllocateSpace",
    "SDN.Use",
}


@pytest.mark.parametrize(
    ("lacks", "form", "refusal"),
    [
        ("VM.Allocate", {}, "Permission check failed"),
        ("VM.Backup", {}, "Permission check failed (/vms/101, VM.Backup)"),
        (
            "Datastore.AllocateSpace",
            {"storage": "nas"},
            "Permission check failed (/storage/nas, Datastore.AllocateSpace)",
        ),
        (
            "VM.Config.Options",
            {"name": "copy"},
            "Permission check failed (/vms/102, VM.Config.Options)",
        ),
        (
            "SDN.Use",
            {"net0": "virtio,bridge=vmbr0"},
            "Permission check failed (/sdn/zones/localnetwork/vmbr0, SDN.Use)",
        ),
        ("", {"name": "copy", "net0": "virtio,bridge=vmbr0"}, "OK"),
    ],
)
def test_restore_needs_rights_on_archive_storage_and_each_override(
    lab: Lab, lacks: str, form: dict[str, str], refusal: str
) -> None:
    answer = _restore(lab, 102, as_=_somebody(lab, _NEEDED - {lacks}), **form)

    assert answer.reason == refusal


def test_missing_right_on_the_bridge_of_the_archive_fails_in_the_task(lab: Lab) -> None:
    answer = _restore(lab, 102, as_=_somebody(lab, _NEEDED - {"SDN.Use"}))

    text = lab.exit_of(str(answer.value()))

    assert text == "403 Permission check failed (/sdn/zones/localnetwork/vmbr0, SDN.Use)"


def _somebody(lab: Lab, privileges: set[str]) -> str:
    """Return the credential of a user with these privileges everywhere."""
    lab.must("POST", "/access/roles", roleid="Some", privs=",".join(privileges))
    lab.must("POST", "/access/users", userid="anna@pve")
    secret = lab.must("POST", "/access/users/anna@pve/token/drill", privsep=0)["value"]
    lab.must("PUT", "/access/acl", path="/", roles="Some", users="anna@pve")
    return f"PVEAPIToken=anna@pve!drill={secret}"


def test_restored_template_is_a_template_again(lab: Lab) -> None:
    assert lab.do("POST", f"{VM}/template") == "OK"
    lab.later(1)
    lab.by_hand("backup 101 nas")

    config = _restored(lab, 102, unique=1)

    assert config["template"] == 1
    assert config["scsi0"].startswith("nas:102/base-102-disk-0.raw")


def test_restored_guest_is_handed_to_the_ha_manager_if_asked(lab: Lab) -> None:
    _restored(lab, 102, unique=1, **{"ha-managed": 1, "start": 1})
    lab.later(30)

    assert lab.get("/cluster/ha/resources/vm:102")["state"] == "started"
    assert lab.get("/nodes/pve1/qemu/102/status/current")["status"] == "running"


def test_running_backups_can_be_stopped_by_a_call(lab: Lab) -> None:
    lab.by_hand(f"volume {DISK} write 4G")
    upid = str(lab.must("POST", "/nodes/pve1/vzdump", vmid=101, storage="nas"))
    lab.later(3)

    answer = lab.must("POST", "/nodes/pve1/vzdump", stop=1)

    assert (answer, lab.exit_of(upid)) == ("OK", "interrupted by signal")
    assert "lock" not in lab.get(f"{VM}/config")


@pytest.mark.parametrize("guest", [VM, CT])
def test_backup_contains_the_firewall_rules_of_its_guest(lab: Lab, guest: str) -> None:
    lab.must("PUT", f"{guest}/firewall/options", enable=1)
    lab.must("POST", f"{guest}/firewall/rules", type="in", action="ACCEPT", dport=443, proto="tcp")
    lab.must("POST", f"{guest}/firewall/ipset", name="ward")
    lab.must("POST", f"{guest}/firewall/ipset/ward", cidr="10.0.5.0/24")
    vmid = int(guest.rpartition("/")[2])
    lab.by_hand(f"backup {vmid} nas")
    lab.later(1)

    _restored(lab, vmid + 1, unique=1)

    copy = guest.replace(str(vmid), str(vmid + 1))
    assert lab.get(f"{copy}/firewall/options")["enable"] == 1
    assert [rule["dport"] for rule in lab.get(f"{copy}/firewall/rules")] == ["443"]
    assert [row["cidr"] for row in lab.get(f"{copy}/firewall/ipset/ward")] == ["10.0.5.0/24"]


def test_clone_has_the_firewall_rules_of_its_source(lab: Lab) -> None:
    lab.must("POST", f"{VM}/firewall/rules", type="in", action="DROP")

    assert lab.do("POST", f"{VM}/clone", newid=102, full=1) == "OK"

    assert len(lab.get("/nodes/pve1/qemu/102/firewall/rules")) == 1


@pytest.mark.parametrize("vmid", [102, 202])
def test_bandwidth_limit_makes_a_restore_slower(lab: Lab, vmid: int) -> None:
    def seconds(**form: int) -> float:
        began = lab.cluster.world.now
        _restored(lab, vmid, force=1, **form)
        return lab.cluster.world.now - began

    assert seconds(bwlimit=1024) > 10 * seconds()


def test_limit_of_the_storage_applies_if_the_call_has_none(lab: Lab) -> None:
    lab.must("PUT", "/storage/nas", bwlimit="restore=1024")
    upid = str(_restore(lab, 102).value())

    lab.later(60)

    assert lab.get(f"/nodes/pve1/tasks/{upid}/status")["status"] == "running"


def test_token_cannot_restore_a_directory_of_the_node_as_mount_point(lab: Lab) -> None:
    lab.cluster.world.guests[201].config["mp2"] = "/srv/scans,mp=/scans"
    lab.by_hand("backup 201 nas")

    text = lab.exit_of(str(_restore(lab, 202).value()))

    assert (
        text
        == "unable to restore CT 202 - restoring 'mp2' to bind mount is only possible for root"
    )
    assert _volumes(lab, 202) == []


@pytest.mark.parametrize(
    ("option", "ending"),
    [
        ("usb0=host=1-2", "only root can set 'usb0' config for real devices"),
        ("hostpci0=0000:01:00.0", "only root can set 'hostpci0' config for non-mapped devices"),
        ("scsi2=/dev/sdb,size=1G", "Content type 'images' is not available on storage 'local'"),
        ("usb0=spice serial1=/dev/ttyS0 args=-x hookscript=local:snippets/x", "OK"),
    ],
)
def test_token_restores_no_devices_of_the_node(lab: Lab, option: str, ending: str) -> None:
    lab.later(60)
    lab.by_hand(f"guest 101 set {option}")
    lab.by_hand("backup 101 nas")

    assert lab.exit_of(str(_restore(lab, 102).value())).endswith(ending)


def test_only_root_restores_the_raw_lines_of_a_container(lab: Lab) -> None:
    lab.later(60)
    lab.by_hand("guest 201 set lxc.cap.drop=mknod")
    lab.by_hand("guest 201 set lxc.apparmor.profile=unconfined")
    lab.by_hand("backup 201 nas")

    ending = lab.exit_of(str(_restore(lab, 202).value()))
    restore = f"pct restore 203 {_archive(lab, 201)} --storage local-lvm"
    lab.by_hand(f"root pve1 {restore} && pct set 203 --mp2 /srv,mp=/srv")
    lab.later(60)

    by_root = lab.get("/nodes/pve1/lxc/203/config")
    assert ending == "WARNINGS: 1"
    assert "lxc" not in lab.get("/nodes/pve1/lxc/202/config")
    assert by_root["lxc"] == [["lxc.cap.drop", "mknod"], ["lxc.apparmor.profile", "unconfined"]]
    assert by_root["mp2"] == "/srv,mp=/srv"
