"""Calls are refused without permission, because of locks, and if something does not exist."""

from dataclasses import replace
from typing import Any

import pytest

from pvesim.cluster_spec import AclSpec, ClusterSpec, UserSpec, hospital
from pvesim.lab import Lab

FEW = "PVEAPIToken=few@pve!t=s"
ARCHIVE = "nas:backup/vzdump-qemu-100-2026_01_01-00_00_00.vma.zst"


def granted(**roles: str) -> Lab:
    """Return a cluster in which ``few@pve`` has these roles. ``_`` in a name stands for ``/``."""
    spec: ClusterSpec = hospital()
    few = UserSpec(userid="few@pve", tokens={"t": "s"})
    acl = [
        AclSpec(path=path.replace("_", "/"), who="few@pve", role=role)
        for path, role in roles.items()
    ]
    return Lab(replace(spec, users=(*spec.users, few), acl=(*spec.acl, *acl), pools=("team",)))


@pytest.mark.parametrize(
    ("method", "path", "form", "needs"),
    [
        (
            "DELETE",
            "/nodes/pve1/storage/nas/content/nas:iso/x.iso",
            {},
            "/storage/nas, Datastore.Allocate",
        ),
        (
            "DELETE",
            f"/nodes/pve1/storage/nas/content/{ARCHIVE}",
            {},
            "/storage/nas, Datastore.AllocateSpace",
        ),
        (
            "GET",
            "/nodes/pve1/storage/nas/content/nas:iso/x.iso",
            {},
            "/storage/nas, Datastore.AllocateSpace|Datastore.Audit",
        ),
        (
            "GET",
            f"/nodes/pve1/storage/nas/content/{ARCHIVE}",
            {},
            "/storage/nas, Datastore.AllocateSpace",
        ),
        (
            "GET",
            "/nodes/pve1/storage/local-lvm/content/local-lvm:vm-9000-disk-0",
            {},
            "/storage/local-lvm, Datastore.Audit",
        ),
        ("POST", "/nodes/pve1/startall", {}, "/, VM.PowerMgmt"),
        ("POST", "/nodes/pve1/stopall", {"vms": "9000"}, "/vms/9000, VM.PowerMgmt"),
        (
            "POST",
            "/nodes/pve1/vzdump",
            {"vmid": "9000"},
            "/storage/local, Datastore.AllocateSpace",
        ),
    ],
)
def test_method_checks_privileges_itself(
    method: str, path: str, form: dict[str, Any], needs: str
) -> None:
    """pve-storage ``PVE/API2/Storage/Content.pm``; pve-manager ``Nodes.pm``, ``VZDump.pm``."""
    answer = granted().call(method, path, as_=FEW, **form)

    assert (answer.status, answer.reason) == (403, f"Permission check failed ({needs})")


@pytest.mark.parametrize(
    ("form", "needs"), [({}, "Datastore.Allocate"), ({"vmid": 9000}, "Datastore.AllocateSpace")]
)
def test_preview_of_a_pruning_needs_the_right_to_prune_from_9_3(
    form: dict[str, Any], needs: str
) -> None:
    """pve-storage 9.1.16 ``assert_prune_permission``."""
    lab, path = granted(_="PVEAuditor"), "/nodes/pve1/storage/nas/prunebackups"
    form = {**form, "prune-backups": "keep-all=1"}
    assert lab.call("GET", path, as_=FEW, **form).status == 200

    lab.by_hand("node pve1 upgrade 9.3.1")
    answer = lab.call("GET", path, as_=FEW, **form)

    assert answer.reason == f"Permission check failed (/storage/nas, {needs})"


def test_refusal_names_no_privilege_if_several_are_possible() -> None:
    """pve-access-control ``check_api2_permissions``: a failed ``or`` has no details."""
    lab = granted(_vms_9000="PVETemplateUser")
    answer = lab.call("POST", "/nodes/pve1/qemu/9000/clone", as_=FEW, newid=200)

    assert (answer.status, answer.reason) == (403, "Permission check failed")


def test_no_access_overrides_other_roles_at_same_path() -> None:
    """pve-access-control ``roles``."""
    lab = granted(_vms="PVEVMAdmin")
    place = {"path": "/vms/9000", "users": "few@pve"}
    lab.must("PUT", "/access/acl", roles="NoAccess,PVEVMAdmin", **place)
    answer = lab.call("GET", "/nodes/pve1/qemu/9000/config", as_=FEW)

    assert answer.status == 403


def test_pool_privileges_include_new_guest() -> None:
    """pve-access-control ``permissions``: a pool's privileges apply to its guests at once."""
    lab = granted(_pool_team="PVEVMAdmin")
    assert lab.call("GET", "/nodes/pve1/qemu/200/config", as_=FEW).status == 403
    upid = lab.call("POST", "/nodes/pve1/qemu", as_=FEW, vmid=200, pool="team").value()
    assert lab.exit_of(str(upid)) == "OK"

    assert lab.call("GET", "/nodes/pve1/qemu/200/config", as_=FEW).status == 200


@pytest.mark.parametrize(
    ("form", "status", "text"),
    [
        ({"vmid": "9000", "dumpdir": "/tmp"}, 400, "Only root may set this option."),
        ({"vmid": "9000", "pool": "p"}, 400, "option conflicts with option 'vmid'"),
        ({"pool": "nosuch"}, 500, "pool 'nosuch' does not exist"),
    ],
)
def test_conflicting_backup_options_are_refused(
    form: dict[str, Any], status: int, text: str
) -> None:
    """pve-manager ``verify_vzdump_parameters``, ``assert_param_permission_common``."""
    answer = Lab().call("POST", "/nodes/pve1/vzdump", **form)

    assert answer.status == status
    assert text in {answer.reason, *(answer.errors or {}).values()}


def test_backup_of_guest_on_other_node_does_nothing(lab: Lab) -> None:
    """pve-manager ``PVE/API2/VZDump.pm``: there is no task."""
    lab.clone(100)

    assert lab.must("POST", "/nodes/pve2/vzdump", vmid=100, storage="nas") == "OK"


def test_other_node_does_not_know_task(lab: Lab) -> None:
    """pve-common ``upid_open``, ``upid_read_status``: the file is missing."""
    upid = lab.must("POST", "/nodes/pve1/qemu", vmid=100)
    answer = lab.call("GET", f"/nodes/pve2/tasks/{upid}/status")

    assert (answer.status, answer.errors) == (400, {"upid": "no such task"})
    assert lab.get(f"/nodes/pve2/tasks/{upid}/log") == [
        {"n": 1, "t": "unable to open file - No such file or directory"}
    ]


@pytest.mark.parametrize(
    ("filename", "form", "text"),
    [
        ("x", {}, "unable to parse volume filename 'x'"),
        ("vm-109-disk-0.raw", {"format": "qcow2"}, "different storage formats (qcow2 != raw)"),
    ],
)
def test_image_name_must_match_its_format(filename: str, form: dict[str, str], text: str) -> None:
    """pve-storage ``PVE/API2/Storage/Content.pm``, ``parse_name_dir``."""
    path = "/nodes/pve1/storage/nas/content"
    answer = Lab().call("POST", path, filename=filename, **{"vmid": "109", "size": "1G", **form})

    assert text in {answer.reason, *(answer.errors or {}).values()}


def test_existing_image_is_not_overwritten(lab: Lab) -> None:
    """pve-storage ``alloc_image``."""
    form = {"vmid": "109", "filename": "vm-109-disk-0.raw", "size": "1G"}
    lab.must("POST", "/nodes/pve1/storage/nas/content", **form)
    answer = lab.call("POST", "/nodes/pve1/storage/nas/content", **form)

    assert answer.status == 500
    assert answer.reason.endswith("/images/109/vm-109-disk-0.raw' already exists")


@pytest.mark.parametrize(
    ("method", "path"),
    [("GET", "migrate"), ("PUT", "cloudinit"), ("POST", "template")],
)
def test_locked_vm_refuses_migration_check_cloudinit_and_template(
    lab: Lab, method: str, path: str
) -> None:
    """qemu-server ``migrate_vm_precondition``, ``cloudinit_update``, ``template``."""
    guest = lab.clone(100)
    lab.by_hand("lock 100 backup")

    assert lab.call(method, f"{guest}/{path}").reason == "VM is locked (backup)"


@pytest.mark.parametrize(
    ("template", "text"),
    [
        ("mine", "Only root can pass arbitrary filesystem paths."),
        (
            "nas:iso/x.iso",
            "unable to use volume nas:iso/x.iso - content type needs to be 'vztmpl'",
        ),
    ],
)
def test_container_needs_valid_template(template: str, text: str) -> None:
    """pve-container ``create_vm``, pve-storage ``check_volume_access``."""
    answer = Lab().call("POST", "/nodes/pve1/lxc", vmid=100, ostemplate=template)

    assert answer.reason.startswith(text)


@pytest.mark.parametrize(
    ("mount", "text"),
    [
        ("nas:x", "unable to parse directory volume name 'x'"),
        ("nas", "Only root can pass arbitrary filesystem paths."),
        ("/srv", "Permission check failed (mount point type bind is only allowed for root@pam)"),
    ],
)
def test_container_root_must_be_a_volume(mount: str, text: str) -> None:
    """pve-container ``check_ct_modify_config_perm``."""
    template = "nas:vztmpl/debian-13-standard_13.1-2_amd64.tar.zst"
    form = {"vmid": "100", "ostemplate": template, "rootfs": mount}

    assert Lab().call("POST", "/nodes/pve1/lxc", **form).reason.startswith(text)


@pytest.mark.parametrize(
    ("method", "path", "form", "text"),
    [
        ("PUT", "options", {"delete": "mine"}, "no such option 'mine'"),
        ("POST", "rules", {"type": "in", "action": "DROP", "source": "+no"}, "no such ipset 'no'"),
        (
            "POST",
            "rules",
            {"type": "in", "action": "DROP", "iface": "eth0"},
            "value does not match the regex pattern 'net\\d+'",
        ),
        (
            "POST",
            "rules",
            {"type": "in", "action": "DROP", "proto": "tcp", "dport": "65536"},
            "invalid format - invalid port '65536'\n",
        ),
        ("POST", "ipset/no", {"cidr": "10.0.0.1"}, "no such IPSet 'no'"),
        ("POST", "ipset/good", {"cidr": "no"}, "no such alias 'no'"),
        ("POST", "ipset", {"name": "good"}, "IPSet 'good' already exists"),
        ("POST", "ipset/good", {"cidr": "10.0.0.1"}, "address '10.0.0.1' already exists"),
        ("DELETE", "ipset/good", {}, "IPSet 'good' is not empty"),
        ("GET", "ipset/good/10.0.0.2", {}, "no such IP/Network"),
        ("GET", "aliases/no", {}, "no such alias"),
    ],
)
def test_invalid_firewall_change_is_refused(
    lab: Lab, method: str, path: str, form: dict[str, Any], text: str
) -> None:
    """pve-firewall ``PVE/API2/Firewall/{VM,Rules,IPSet,Aliases}.pm``."""
    firewall = f"{lab.clone(100)}/firewall"
    lab.must("POST", f"{firewall}/ipset", name="good")
    lab.must("POST", f"{firewall}/ipset/good", cidr="10.0.0.1")
    answer = lab.call(method, f"{firewall}/{path}", **form)

    assert answer.status in {400, 500}
    assert text in {answer.reason, *(answer.errors or {}).values()}


@pytest.mark.parametrize(
    ("method", "path", "form", "text"),
    [
        (
            "POST",
            "/pools",
            {"poolid": "no/x"},
            "create pool failed: parent 'no' of pool 'no/x' does not exist",
        ),
        (
            "POST",
            "/pools",
            {"poolid": "-x"},
            "create pool failed: pool name must start with a letter",
        ),
        (
            "PUT",
            "/pools",
            {"poolid": "team", "storage": "nas", "delete": "1"},
            "update pools failed: Storage 'nas' is not a pool member",
        ),
        (
            "DELETE",
            "/pools/team",
            {},
            "delete pool failed: pool 'team' is not empty (contains pool 'team/web')",
        ),
    ],
)
def test_invalid_pool_change_is_refused(
    method: str, path: str, form: dict[str, Any], text: str
) -> None:
    """pve-manager ``PVE/API2/Pool.pm``."""
    lab = granted()
    lab.must("POST", "/pools", poolid="team/web")

    assert lab.call(method, path, **form).reason == text


def test_unknown_ha_option_is_refused(lab: Lab) -> None:
    """pve-ha-manager ``update_single_resource_config_inplace``."""
    lab.clone(100)
    lab.must("POST", "/cluster/ha/resources", sid="vm:100", state="ignored")

    answer = lab.call("PUT", "/cluster/ha/resources/vm:100", delete="mine")
    assert answer.reason == "update resources config failed: no such option 'mine'"


@pytest.mark.parametrize("form", [{"notes": "x"}, {"protected": "1"}])
def test_only_backups_have_notes_and_protection(lab: Lab, form: dict[str, str]) -> None:
    """pve-storage ``update_volume_attribute``."""
    volid = lab.must(
        "POST",
        "/nodes/pve1/storage/nas/content",
        vmid=109,
        filename="vm-109-disk-0.raw",
        size="1G",
    )
    answer = lab.call("PUT", f"/nodes/pve1/storage/nas/content/{volid}", **form)

    assert answer.reason.startswith("only backups ")


def test_volume_of_other_storage_is_refused() -> None:
    """pve-storage ``real_volume_id``."""
    answer = Lab().call("GET", "/nodes/pve1/storage/nas/content/local:iso/x.iso")

    assert answer.errors == {"volume": "storage ID mismatch (local != nas)\n"}


@pytest.mark.parametrize(
    ("volume", "role", "needs"),
    [
        (ARCHIVE, "PVEDatastoreUser", "/vms/100, VM.Backup"),
        ("nas:9000/vm-9000-disk-0.qcow2", "PVEDatastoreUser", "/vms/9000, VM.Config.Disk"),
    ],
)
def test_volume_of_guest_needs_privilege_on_guest(volume: str, role: str, needs: str) -> None:
    """pve-storage ``check_volume_access``."""
    lab = granted(_storage_nas=role)

    answer = lab.call("GET", f"/nodes/pve1/storage/nas/content/{volume}", as_=FEW)

    assert answer.status == 403
    assert needs in answer.reason
