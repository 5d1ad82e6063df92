"""A second accident during an emergency costs no data, and leaves a way on."""

from dataclasses import replace

import pytest

from pvesim import cluster_spec
from qlop.model.verdict import Converged, Hold
from tests.scenarios import setup_token, stage, story

pytestmark = pytest.mark.slow  # plays stories

CLUSTER = """
apiVersion: qlop/v1
kind: Cluster
metadata: {name: clinic}
spec: {nodes: [pve1, pve2, pve3], storages: [local, local-lvm, nas], vmidRange: 10000-10999}
"""
VM = """type: vm
  source: {clone: {template: debian-12-cloud, storage: local-lvm}}
  cloudInit: {user: admin}
  agent: true"""
CONTAINER = """type: container
  source: {archive: "local:vztmpl/debian-12-standard_12.7-1_amd64.tar.zst"}
  rootfs: {storage: local-lvm, size: 8GiB}
  placement: {preferred: [pve1]}"""
HTTP = "health: [{http: {port: 8080}}]"
COMMAND = "health: [{command: 'curl -fs http://localhost:8080/healthz'}]"
UNASKED = "changes: {impact: {reboot: do, downtime: do}}"
DISKS = "rollback: {mode: auto, watch: 10m, disks: true}"
BACKUP = "backup: {schedule: '08:30', storage: nas, keep: {last: 3}}"
MORE_MEMORY = (20, "replace", {"web.yaml": ["memory: 2GiB", "memory: 3GiB"]})
BY_HAND = (5, "hand", "POST /nodes/pve1/vzdump vmid=10000 storage=nas mode=snapshot")
SWAP = "restore web=nas:backup/vzdump-qemu-10000-2026_03_02-08_00_05.vma 24h"
HANG = (15, "sim", "guest 10000 hang")


def service(*keys, name="web", number=10, kind=VM):
    network = f"networks: [{{bridge: vmbr0, address: 10.0.20.{number}/24}}]"
    spec = "\n  ".join((kind, "memory: 2GiB", network, *keys))
    return f"apiVersion: qlop/v1\nkind: Service\nmetadata: {{name: {name}}}\nspec:\n  {spec}\n"


def approve(at):
    return at, "order", "approve web 1h"


def play(web, steps, until, **others):
    """Play a story with the token of ``qlop setup``, with which qlop makes the backups itself."""
    manifests = {"cluster.yaml": CLUSTER, "web.yaml": web}
    manifests |= {f"{name}.yaml": text for name, text in others.items()}
    played = stage.play(
        replace(
            story.read("hung-vm-is-swapped"),
            manifests=manifests,
            spec=setup_token.set_up(cluster_spec.hospital(), manifests, ()),
            token=setup_token.TOKEN,
            script=tuple(story.Step(at=at, verb=verb, what=what) for at, verb, what in steps),
            until=until,
            expect=story.Expectation(),
        )
    )
    assert not played.broken
    return played, next(one.verdict for one in played.last.status.subjects if "web" in one.name)


def running(played):
    return [vmid for vmid, one in played.world.guests.items() if vmid >= 10000 and one.is_running]


@pytest.mark.parametrize(
    "care",
    [
        [],
        [(200, "order", "restart web 10m")],
        [(200, "hand", "POST /nodes/pve2/vzdump vmid=10003 storage=nas")],
    ],
    ids=["backup", "restart", "backup by PVE"],
)
@pytest.mark.parametrize("check", [HTTP, "onBoot: true"])
def test_busy_guest_opens_no_fuse_for_the_others(care, check):
    others = {f"a{n}": service(UNASKED, name=f"a{n}", number=20 + n) for n in range(3)}
    edit = {f"{name}.yaml": ["memory: 2GiB", "memory: 3GiB"] for name in ("web", *others)}

    played, _ = play(
        service(UNASKED, BACKUP, check), [(100, "replace", edit), *care], 2100, **others
    )

    guests = [played.world.guests[vmid] for vmid in range(10000, 10003)]
    assert [(one.config["memory"], one.pending) for one in guests] == [("2048", {})] * 3


def test_long_backup_opens_no_fuse_for_shutdowns():
    others = {f"a{n}": service(UNASKED, name=f"a{n}", number=20 + n) for n in range(3)}
    edit = {f"{name}.yaml": ["agent: true", "power: stopped"] for name in ("web", *others)}
    edit = {name: [old, f"{old}\n  {new}"] for name, (old, new) in edit.items()}
    disk = "disks: [{slot: scsi1, storage: local-lvm, size: 30GiB}]"
    fill = (50, "sim", "volume local-lvm:vm-10003-disk-1@pve2 write 20G")

    played, _ = play(
        service(UNASKED, BACKUP, disk), [fill, (100, "replace", edit)], 2100, **others
    )

    assert len(running(played)) == 4


@pytest.mark.parametrize(
    ("later", "expected"),
    [
        pytest.param([], ("3072", Hold.VERIFYING), id="health-stays-unknown"),
        pytest.param(["app wrong", "agent answer"], ("2048", Hold.APPROVAL), id="fails-later"),
    ],
)
def test_silent_agent_alone_rolls_no_disks_back(later, expected):
    steps = [MORE_MEMORY, (100, "sim", "guest 10000 agent hang")]
    steps += [(500, "sim", f"guest 10000 {one}") for one in later]

    played, held = play(service(COMMAND, UNASKED, DISKS), steps, 900)

    assert (played.world.guests[10000].config["memory"], held.reason) == expected
    assert "qmrollback" not in {task.type for task in played.world.tasks.values()}


def test_guest_that_a_person_has_paused_is_resumed_and_keeps_its_change():
    steps = [MORE_MEMORY, (80, "hand", "POST /nodes/pve1/qemu/10000/status/suspend")]

    played, held = play(service(HTTP, UNASKED, "rollback: {mode: auto}"), steps, 400)

    guest = played.world.guests[10000]
    assert (guest.config["memory"], bool(guest.run.paused), held.reason) == (
        "3072",
        False,
        Hold.VERIFYING,
    )


def test_change_is_not_judged_by_a_failure_from_before_its_forced_stop():
    steps = [(19, "sim", "guest 10000 hang"), MORE_MEMORY, approve(600)]

    played, verdict = play(service(HTTP, UNASKED, DISKS), steps, 1400)

    assert (played.world.guests[10000].config["memory"], type(verdict)) == ("3072", Converged)


def test_commit_repairs_a_vm_whose_health_stays_unknown():
    steps = [
        (100, "replace", {"web.yaml": ["agent: true", "agent: true\n  bootOrder: [net0]"]}),
        (1000, "replace", {"web.yaml": ["[net0]", "[scsi0]"]}),
        approve(1700),
    ]

    played, verdict = play(service(COMMAND, UNASKED), steps, 1900)

    assert (played.world.guests[10000].config["boot"], type(verdict)) == ("order=scsi0", Converged)


def test_halted_vm_is_stopped_by_force_and_started():
    played, verdict = play(
        service(), [(15, "sim", "guest 10000 halt internal-error"), approve(200)], 400
    )

    assert (played.world.guests[10000].run.paused, type(verdict)) == ("", Converged)


@pytest.mark.parametrize(
    ("keys", "approvals"), [((), [300, 600]), (["shutdown: {thenStop: true}"], [300])]
)
def test_hung_container_is_drained(keys, approvals):
    steps = [HANG, (20, "order", "drain pve1 1m"), *map(approve, approvals)]

    played, _ = play(service(UNASKED, *keys, kind=CONTAINER), steps, 900)

    assert (running(played), played.world.guests[10000].node != "pve1") == ([10000], True)


def test_no_backup_delays_the_forced_stop_of_a_swap():
    swap = SWAP.replace("05.vma", "00.vma.zst")
    steps = [(1200, "sim", "guest 10000 hang"), (1300, "order", swap)]

    played, held = play(service(HTTP, BACKUP), steps, 2000)

    assert "stop it by force" in held.message
    assert not any("08_30" in one.volid for one in played.world.volumes.values())


LATE_SWAP = [BY_HAND, (100, "order", SWAP), (103, "qlop", "kill"), (4000, "qlop", "start")]


@pytest.mark.parametrize("accident", ["recover", "app wrong", "crash"])
@pytest.mark.parametrize("answers", [[], [approve(4500)]])
def test_late_swap_waits_for_its_answer(accident, answers):
    steps = [*LATE_SWAP, (4200, "sim", f"guest 10000 {accident}"), *answers]

    played, _ = play(service(HTTP), steps, 4700)

    assert running(played) == [10001 if answers else 10000]


def test_backups_go_on_while_a_late_swap_waits():
    played, _ = play(service(BACKUP.replace("08:30", "09:30")), LATE_SWAP, 5600)

    assert running(played) == [10000]
    assert any("10000-2026_03_02-09_30" in one.volid for one in played.world.volumes.values())


def test_restart_order_frees_no_other_change_from_the_budget():
    steps = [(10, "sim", "guest 10000 app wrong"), (120, *MORE_MEMORY[1:]), approve(200)]
    cluster = CLUSTER.replace("vmidRange", "policy: {budget: {cluster: 1}}, vmidRange")
    lab = service(HTTP, name="lab", number=20)

    played, held = play(
        service(HTTP), [*steps, (300, "order", "restart web 10m")], 800, cluster=cluster, lab=lab
    )

    assert (played.world.guests[10001].config["memory"], held.reason) == ("2048", Hold.BUDGET)


def test_rolling_restart_asks_nothing():
    web = service(HTTP, "replicas: 3", number="1{index}").replace("address: ", 'address: "')
    orders = [(200 + index, "order", f"restart web-{index} 1h") for index in (1, 2, 3)]

    played, _ = play(web.replace("/24", '/24"'), orders, 500)

    assert played.transcript.count("action-started: restart") == 3
    assert "approval-wanted" not in played.transcript


def test_late_forced_stop_names_the_swap_that_follows():
    _, held = play(service(HTTP), [BY_HAND, HANG, (100, "order", SWAP)], 4000)

    assert "Then the restore goes on" in held.remedy
    assert "To keep this guest: `qlop revoke " in held.remedy


def test_backup_is_not_repeated_because_its_list_fails():
    steps = [(100, "sim", "fault 5xx route=*/storage/nas/content times=all")]

    played, _ = play(service(BACKUP), steps, 2600)

    assert len([one for one in played.world.volumes.values() if one.content == "backup"]) == 2
