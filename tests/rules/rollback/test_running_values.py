"""A rollback restores the values with which the guest ran, never one that was only pending."""

import pytest

from tests.laws.test_unseen_changes import SITE as CONTAINER
from tests.laws.test_unseen_changes import play

pytestmark = pytest.mark.slow  # plays stories

SITE = """
apiVersion: qlop/v1
kind: Cluster
metadata: {name: hospital}
spec: {nodes: [pve1, pve2, pve3], vmidRange: 10000-10099}
---
apiVersion: qlop/v1
kind: Service
metadata: {name: web}
spec:
  type: vm
  source: {clone: {template: debian-12-cloud, storage: local-lvm}}
  memory: 2GiB
  cpu: {cores: 1, type: host}
  cloudInit: {user: admin}
  networks: [{bridge: vmbr0, address: 10.0.20.15/24}]
  placement: {preferred: [pve1]}
  health: [{http: {port: 8080, path: /healthz}, startPeriod: 60s}]
  rollback: {mode: auto, watch: 3m}
"""
AHEAD = SITE + "  changes: {writeAhead: true}\n"
BAD_CHANGE = [
    (100, "sim", "guest 10000 app needs memory=2048"),
    (200, "replace", {"site.yaml": ["2GiB", "4GiB"]}),
    (300, "order", "approve web 1h"),
]


def by_hand(at, change):
    return [(at, "hand", f"PUT /nodes/pve1/qemu/10000/config {change}")]


def while_stopped(at, steps):
    return [(at - 5, "qlop", "stop"), *steps, (at + 10, "qlop", "start")]


CASES = {
    "nothing": [],
    "cores-during-the-watch": by_hand(320, "cores=2"),
    "type-during-the-watch": by_hand(320, "cpu=kvm64"),
    "deleted-during-the-watch": by_hand(320, "delete=cpu"),
    "other-value-before": while_stopped(195, by_hand(195, "memory=3072")),
    "same-value-before": while_stopped(195, by_hand(195, "memory=4096")),
    "journal-lost": while_stopped(220, [(220, "journal", "lost")]),
}


@pytest.mark.parametrize("case", CASES)
def test_rollback_restores_the_values_that_were_in_effect(case):
    played, guest = play([*BAD_CHANGE, *CASES[case]], manifests={"site.yaml": SITE}, until=700)

    assert [guest.config.get(key) for key in ("memory", "cores", "cpu")] == ["2048", "1", "host"]
    assert not guest.pending
    assert "trial of web: restored" in played.transcript


def test_rollback_names_other_pending_changes():
    steps = [*BAD_CHANGE, *by_hand(320, "vga=none")]

    played, _ = play(steps, manifests={"site.yaml": SITE}, until=700)

    assert "answers 500. The restart also applies pending changes of display" in played.transcript


WITH_DISK = SITE + "  disks: [{slot: scsi1, storage: local-lvm, size: 1GiB, cache: none}]\n"
REBOOT = (130, "hand", "POST /nodes/pve1/qemu/10000/status/reboot")


def edit(at, old, new):
    return (at, "replace", {"site.yaml": [old, new]})


@pytest.mark.parametrize("case", ["nothing", "journal-lost"])
def test_rollback_does_not_attach_the_old_copy_of_a_moved_disk(case):
    move = "POST /nodes/pve1/qemu/10000/move_disk disk=scsi1 storage=nas format=qcow2"
    steps = [*BAD_CHANGE, *CASES[case], edit(200, "none", "writeback"), (320, "hand", move)]

    played, guest = play(steps, manifests={"site.yaml": WITH_DISK}, until=700)

    assert guest.config["scsi1"].startswith("nas:")
    assert guest.config["memory"] == "2048"
    assert "not undone: scsi1" in played.transcript


def test_option_for_root_does_not_prevent_the_rollback_of_the_others():
    by_root = (230, "sim", "root pve1 qm set 10000 --args '-k de'")
    steps = [*BAD_CHANGE, edit(200, "type: vm", "type: vm\n  args: '-k de'"), by_root]

    played, guest = play(steps, manifests={"site.yaml": SITE}, until=700)

    assert (guest.config["memory"], guest.config["args"]) == ("2048", "-k de")
    assert "not undone: args" in played.transcript


@pytest.mark.parametrize(
    ("old", "new"), [("memory: 1GiB", "memory: 2GiB"), ("cores: 2", "cores: 1")]
)
def test_rollback_keeps_an_earlier_change_that_a_person_has_rebooted_for(old, new):
    needs = (170, *BAD_CHANGE[0][1:])
    steps = [edit(110, old, new), REBOOT, needs, *BAD_CHANGE[1:], *CASES["same-value-before"]]

    _, guest = play(steps, manifests={"site.yaml": AHEAD.replace(new, old)}, until=700)

    assert (guest.config["memory"], guest.config["cores"]) == ("2048", "1")


@pytest.mark.parametrize("mode", ["ignore", "report"])
def test_rollback_keeps_a_property_that_qlop_must_not_write(mode):
    site = WITH_DISK + f"  changes: {{fields: {{scsi1.cache: {mode}}}}}\n"
    cache = by_hand(230, "scsi1=local-lvm:vm-10000-disk-1,cache=writeback,size=1G")

    _, guest = play([*BAD_CHANGE, *cache], manifests={"site.yaml": site}, until=700)

    assert "cache=writeback" in guest.config["scsi1"]
    assert guest.config["memory"] == "2048"


def test_rollback_keeps_the_protection_the_backups_and_the_replication():
    disk = "scsi1=local-lvm:vm-10000-disk-1,size=1G"
    steps = [
        *by_hand(120, f"{disk},cache=none,backup=0,replicate=0"),
        edit(200, "none}]", "writeback}]\n  protection: true"),
        *by_hand(320, f"{disk},cache=writeback"),
    ]

    _, guest = play([*BAD_CHANGE, *steps], manifests={"site.yaml": WITH_DISK}, until=700)

    assert guest.config["scsi1"] == "local-lvm:vm-10000-disk-1,cache=none,size=1G"
    assert guest.config["protection"] == "1"


@pytest.mark.parametrize(("protection", "acl"), [("true", 1), ("false", 0)])
def test_container_is_rolled_back_with_its_backup_flag_and_its_protection(protection, acl):
    volume = "  mountPoints: [{storage: local-lvm, size: 1GiB, path: /data, acl: false, backup: false}]\n"
    site = CONTAINER + SITE[SITE.index("  health") :] + volume
    steps = [
        (100, "sim", "guest 10000 app needs tty=2"),
        edit(200, "tty: 2", "tty: 3"),
        edit(200, "false, backup: false}]", f"true, backup: true}}]\n  protection: {protection}"),
        (300, "order", "approve db 1h"),
    ]

    played, guest = play(steps, manifests={"site.yaml": site}, until=700)

    assert "trial of db: restored" in played.transcript
    assert {"backup=1", f"acl={acl}"} <= {*guest.config["mp0"].split(",")}


@pytest.mark.parametrize("is_deleted", [False, True])
def test_rollback_inserts_the_old_cd_only_if_it_exists(is_deleted):
    iso = "nas:iso/debian-12.8.0-amd64-netinst.iso"
    site = SITE + f"  cdDrives: [{{slot: ide0, iso: '{iso}'}}]\n"
    steps = [(250, "hand", f"DELETE /nodes/pve1/storage/nas/content/{iso}")] * is_deleted
    steps += [*BAD_CHANGE, edit(200, "nas:iso", "local:iso")]

    played, guest = play(steps, manifests={"site.yaml": site}, until=900)

    assert "trial of web: restored" in played.transcript
    assert guest.config["ide0"].startswith("local:" if is_deleted else "nas:")


def test_second_edit_before_the_reboot_keeps_the_old_values_of_cloud_init():
    steps = [*BAD_CHANGE, edit(200, "user: admin", "user: bob"), edit(230, "cores: 1", "cores: 2")]

    _, guest = play(steps, manifests={"site.yaml": AHEAD}, until=700)

    assert [guest.config[key] for key in ("ciuser", "cores")] == ["admin", "1"]


def test_option_that_pve_would_refuse_blocks_no_other():
    steps = [*BAD_CHANGE, edit(200, "cores: 1", "cores: 2"), *by_hand(320, "balloon=3072")]

    played, guest = play(steps, manifests={"site.yaml": SITE}, until=700)

    assert (guest.config["cores"], guest.is_running, guest.pending) == ("1", True, {})
    assert "not undone: memory" in played.transcript
    assert "action-failed" not in played.transcript


def test_rollback_restores_nics_and_properties_exactly():
    changed = "vlan: 30, rate: 5}, {bridge: vmbr0}]\n  description: new\n  startup: {order: 2}"
    site = SITE + "  description: old\n  changes: {impact: {disconnect: do}}\n"
    steps = [
        *BAD_CHANGE,
        edit(200, "  description: old\n", ""),
        edit(200, "/24}]", f"/24, {changed}"),
    ]
    _, before = play([], manifests={"site.yaml": site}, until=10)

    played, guest = play(steps, manifests={"site.yaml": site}, until=700)

    keys = ("net0", "net1", "ipconfig1", "memory")
    assert "net1=virtio" in played.transcript
    assert [guest.config.get(key) for key in keys] == [before.config.get(key) for key in keys]
    assert "not undone" not in played.transcript


REFUSED = (320, "sim", "fault 5xx route='PUT */config' status=400 text='not this value' times=all")


@pytest.mark.parametrize("follows_the_remedy", [False, True])
def test_rollback_that_pve_refuses_can_be_ended(follows_the_remedy):
    steps = [*BAD_CHANGE, REFUSED]
    if follows_the_remedy:
        steps += [edit(500, "auto, watch: 3m", "none"), edit(500, "4GiB", "2GiB")]
        steps.append((550, "sim", "faults clear"))
        steps.append((600, "hand", "POST /nodes/pve1/qemu/10000/status/stop"))

    played, guest = play(steps, manifests={"site.yaml": SITE}, until=900)

    assert "not this value" in played.transcript
    assert guest.is_running
    assert guest.snapshots
    (web,) = played.last.status.subjects
    assert any("rollback: {mode: none}" in one for one in web.warnings) != follows_the_remedy


def test_rollback_puts_a_disk_back_into_the_backups():
    steps = [*BAD_CHANGE, edit(200, "none", "none, backup: false, replicate: false")]

    played, guest = play(steps, manifests={"site.yaml": WITH_DISK}, until=700)

    assert "action-started: configure web (10000): scsi1" in played.transcript
    assert guest.config["scsi1"] == "local-lvm:vm-10000-disk-1,cache=none,size=1G"


@pytest.mark.parametrize("protection", ["true", "false"])
def test_replica_that_still_runs_with_the_old_values_is_not_rebooted(protection):
    site = CONTAINER.replace("10.0.20.14/24", "[10.0.20.14/24, 10.0.20.15/24]")
    site += SITE[SITE.index("  health") :] + "  update: {batchSize: 2, maxUnavailable: 2}\n"
    site += "  replicas: 2\n  changes: {writeAhead: true}\n"
    site += "  mountPoints: [{storage: local-lvm, size: 1GiB, path: /data, acl: false, backup: false}]\n"
    steps = [
        (100, "sim", "guest 10000 app needs tty=2"),
        edit(200, "tty: 2", "tty: 3"),
        edit(200, "false, backup: false}]", f"true, backup: true}}]\n  protection: {protection}"),
        (300, "order", "approve db-1 1h"),
    ]

    played, _ = play(steps, manifests={"site.yaml": site}, until=700)

    assert "trial of db-2: restored" in played.transcript
    assert "10001/status/reboot" not in played.transcript
    assert "tty" not in played.world.guests[10001].pending


def test_new_pending_value_does_not_revive_the_record_of_a_completed_change():
    steps = [edit(110, "1GiB", "2GiB"), edit(110, "user: admin", "user: bob"), REBOOT]
    steps += [(170, *BAD_CHANGE[0][1:]), *BAD_CHANGE[1:], *CASES["other-value-before"]]

    _, guest = play(steps, manifests={"site.yaml": AHEAD.replace("2GiB", "1GiB")}, until=700)

    assert (guest.config["memory"], guest.config["ciuser"]) == ("2048", "bob")


def test_journal_can_be_compacted_after_a_rollback_was_ended():
    steps = [*BAD_CHANGE, REFUSED, edit(500, "auto, watch: 3m", "none")]
    steps += [(540, "sim", "faults clear"), edit(550, "4GiB", "2GiB")]
    steps.append((600, "order", "approve web 1h"))

    played, guest = play(steps, manifests={"site.yaml": SITE}, until=900)

    assert guest.config["memory"] == "2048"
    assert not played.broken  # Each story checks the compaction of its journal.
