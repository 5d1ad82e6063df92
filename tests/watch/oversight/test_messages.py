"""Each problem of an unmanaged guest is sent once, and its remedy ends it."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from qlop.daemon.web import health
from qlop.model.messages.remedy import commands_in
from qlop.reporting.problems.find import problems_of
from tests.e2e.served import PREAMBLE, managed_vm, service
from tests.watch.oversight.test_facts import GUESTS
from tests.watch.oversight.watch_desk import WatchDesk, watch_desk
from tests.watch.risks.office import PBS, spec_of

pytestmark = [pytest.mark.real, pytest.mark.slow]  # The daemon has a socket and a port.

FULL = ["storage san fill 100%", "volume san:100/vm-100-disk-0.raw write 500M"]
IN_HA = "pvesh create /cluster/ha/resources --sid vm:100 --max_relocate 0"


@pytest.fixture
def desk(tmp_path: Path) -> Iterator[WatchDesk]:
    with watch_desk(tmp_path, spec_of(GUESTS)) as desk:
        desk.wait(300)
        yield desk


@pytest.mark.parametrize(
    ("accidents", "title"),
    [
        (["guest 103 crash"], "Guest files (103) is not running."),
        (["lock 100 backup", "guest 100 crash"], "Guest erp (100) is not running."),
        (["lock 100 snapshot", "guest 100 crash"], "Guest erp (100) is not running."),
        (["guest 100 halt internal-error"], "Guest erp (100) is not running."),
        (FULL, "Guest erp (100) is not running."),
        ([IN_HA, "lock 100 backup", "guest 100 crash"], "Guest erp (100) is not running."),
        (["guest 100 hang"], "Guest erp (100) does not answer."),
    ],
)
def test_outage_is_sent_once_and_its_remedy_ends_it(
    desk: WatchDesk, accidents: list[str], title: str
) -> None:
    with desk.daemon():
        for one in accidents:
            (desk.root_runs if one == IN_HA else desk.do)(one, 30)
        desk.wait(600)
    with desk.daemon():
        desk.wait(200)
        assert len(desk.told(title)) == 1
        assert health.cluster_problems(desk.view(), at_most=5) == [title]
        assert desk.type("qlop status").startswith("DOWN: 1 guest.")
        (problem,) = [one for one in problems_of(desk.view().status) if one.outage]
        desk.do("storage san fill 0%", 0)

        for step in commands_in(problem.remedy):
            desk.root_runs(step.text, 60)
        desk.wait(240)

        assert len(desk.told(f"Resolved: {title}")) == 1
        assert desk.cluster.world.guests[int(problem.key[-3:])].is_running


@pytest.mark.parametrize(
    ("accident", "repair", "text"),
    [
        ("zpool pve2 rpool DEGRADED", "zpool pve2 rpool ONLINE", "rpool on pve2 is DEGRADED"),
        ("node pve3 down", "node pve3 up", "Node pve3 is offline"),
        ("storage nas fill 98%", "storage nas fill 10%", "nas"),
    ],
)
def test_problem_of_a_node_or_storage_is_sent_with_its_end(
    desk: WatchDesk, accident: str, repair: str, text: str
) -> None:
    with desk.daemon():
        desk.wait(200)
        desk.sent.clear()
        desk.do(accident, 800)
        desk.do(repair, 500)

        assert ["Resolved" in one for one in desk.told(text)] == [False, True]
        assert len(desk.sent) == 2


def test_risks_and_limits_come_in_one_message_and_never_again(tmp_path: Path) -> None:
    with watch_desk(tmp_path, spec_of(GUESTS, PBS), without="VM.GuestAgent.Audit") as desk:
        for _ in range(2):
            with desk.daemon():
                desk.wait(900)
                shown = desk.type("qlop status")

    (message,) = desk.sent
    assert "erp (100)" in message.body
    assert "NOTE: qlop can't see failed verifications" in message.body
    assert "NOTE: qlop can't see whether VMs hang" in message.body
    assert "qlop can't see: failed verifications" in shown
    assert not any("/agent/" in one for one in desk.reads)


def test_crash_does_not_improve_the_count_of_backups(desk: WatchDesk) -> None:
    desk.do("backup 100 nas")
    with desk.daemon():
        desk.do("guest 101 crash")
        assert "Backups: 1 of 3" in desk.type("qlop status")


def test_backup_that_has_become_late_is_sent(desk: WatchDesk) -> None:
    desk.root_runs(
        "pvesh create /cluster/backup --id nightly --schedule 01:00 --storage nas --all 1"
    )
    desk.skip_days(1)
    with desk.daemon():
        desk.wait(200)
        assert desk.told("erp (100)") == []
    desk.root_runs("pvesh set /cluster/backup/nightly --exclude 100")
    desk.skip_days(9)
    with desk.daemon():
        desk.wait(900)
        assert len(desk.told("erp (100): no recent backup")) == 1, desk.sent


def test_watcher_lets_a_person_accept_a_risk_and_end_that(desk: WatchDesk) -> None:
    with desk.daemon():
        desk.type("qlop accept erp -r Veeam")
        assert 'Accepted risks: erp (100) "Veeam"' in desk.type("qlop status")
        desk.type("qlop revoke erp")
        assert "Veeam" not in desk.type("qlop status")


@pytest.mark.parametrize("acts", [True, False], ids=["managing", "dry-run"])
def test_unmanaged_guest_fails_the_probe_of_a_daemon_with_manifests(
    tmp_path: Path, *, acts: bool
) -> None:
    spec = spec_of([*GUESTS, managed_vm("web", 10000)])
    with watch_desk(tmp_path, spec, reads_only=False) as desk:
        (desk.clone / "all.yaml").write_text(
            PREAMBLE.replace(": 1s\n", ": 15s\n") + service("web")
        )
        with desk.daemon(act=acts, watch=False):
            desk.do("guest 101 crash", 300)

            assert desk.type("qlop status").startswith("DOWN: 1 guest.")
            assert health.cluster_problems(desk.view(), at_most=5) == [
                "Guest crm (101) is not running."
            ]
            assert len(desk.told("crm (101) is not running")) == acts
            assert bool(desk.sent) == acts


@pytest.mark.parametrize(
    ("steps", "is_down"),
    [
        (["guest 100 hang", "qm stop 100"], True),
        (["guest 100 agent hang", "qm stop 100", "guest 100 start; guest 100 agent hang"], True),
        (["guest 100 halt internal-error", "qm stop 100"], True),
        (["guest 100 crash", "guest 100 delete"], False),
    ],
)
def test_guest_that_does_not_work_is_never_resolved(desk, steps, is_down):
    with desk.daemon():
        for step in steps:
            for accident in step.split("; "):
                (desk.root_runs if accident.startswith("qm ") else desk.do)(accident, 0)
            desk.wait(480)

        first, *later = desk.told("Guest erp")
        assert "Still down" not in first
        assert all("Still down" in title for title in later)  # Its remedy is now a start.
        assert len(later) <= 1
        assert desk.told("Resolved") == []
        assert bool(health.cluster_problems(desk.view(), at_most=5)) is is_down


@pytest.mark.parametrize(
    ("name", "fault", "repair"),
    [
        ("rpool", "zpool pve2 rpool DEGRADED", "zpool pve2 rpool ONLINE"),
        ("nas", "storage nas fill 99%", "storage nas fill 89%"),
        ("erp stays-off", "guest 100 crash", "guest 100 start"),
    ],
)
def test_accepted_fault_is_sent_when_it_happens_again(desk, name, fault, repair):
    with desk.daemon():
        desk.do(fault, 750)
        desk.type(f"qlop accept {name} -r tomorrow")
        desk.sent.clear()
        desk.do(repair, 400)
        assert (desk.sent, desk.view().status.orders) == ([], ())
        desk.do(fault, 750)
        assert len(desk.sent) == 1


def test_guests_of_a_dead_node_stay_down_after_its_removal(desk):
    with desk.daemon():
        node = desk.cluster.world.guests[101].node
        desk.do(f"node {node} down", 300)
        assert len(desk.told(f"crm (101) is on node {node}")) == 1
        desk.do(f"node {node} remove", 300)
        assert "crm (101)" in " ".join(health.cluster_problems(desk.view(), at_most=5))


def test_job_that_fails_on_a_disabled_storage_is_in_the_first_message(desk):
    desk.root_runs("pvesh create /cluster/backup --schedule 01:00 --storage nas --all 1")
    desk.root_runs("pvesm set nas --disable 1")
    desk.skip_days(9)
    with desk.daemon():
        desk.wait(900)
        assert len(desk.told("storage 'nas' is disabled")) == 1, desk.sent


def test_managing_daemon_knows_what_the_watcher_has_seen(tmp_path):
    with watch_desk(
        tmp_path, spec_of([*GUESTS, managed_vm("web", 10000)]), reads_only=False
    ) as desk:
        with desk.daemon():
            desk.wait(300)
            desk.do("guest 100 hang", 600)
        (desk.clone / "all.yaml").write_text(
            PREAMBLE.replace(": 1s\n", ": 15s\n") + service("web")
        )
        with desk.daemon(act=True, watch=False):
            assert desk.troubles() == {"erp": "hung"}


def test_restart_does_not_resolve_the_damage_of_a_deleted_backup(tmp_path):
    with watch_desk(tmp_path, spec_of(GUESTS, PBS), reads_only=False) as desk:
        desk.do("backup 100 pbs")
        (bad,) = (
            one.volid for one in desk.cluster.world.volumes.values() if one.content == "backup"
        )
        for step in (f"archive {bad} damage", "pbs pbs verify", "backup 100 pbs"):
            desk.do(step)
        with desk.daemon():
            desk.wait(200)
        desk.root_runs(f"pvesm free {bad}")
        desk.do("backup 100 nas")
        for flag in "10":
            desk.root_runs(f"pvesm set pbs --disable {flag}")
            with desk.daemon():
                desk.wait(200)
        (desk.clone / "all.yaml").write_text(PREAMBLE)
        assert "erp (100)  Backups on pbs have failed" in desk.type("qlop status")

        assert (len(desk.told("failed their verification")), desk.told("Resolved")) == (1, [])


def test_storage_that_is_disabled_by_day_repeats_no_note(tmp_path):
    with watch_desk(tmp_path, spec_of(GUESTS, PBS)) as desk, desk.daemon():
        for flag in "010":
            desk.root_runs(f"pvesm set pbs --disable {flag}", 240)

        assert len(desk.told("can't see failed verifications")) == 1


def test_file_system_with_a_reserve_is_full_at_94_percent(desk):
    with desk.daemon():
        desk.do("storage nas fill 91%")
        desk.type("qlop accept nas -r usual")
        desk.do("storage nas fill 94%", 750)

        assert len(desk.told("nas is 94% full")) == 1
        desk.type("qlop accept nas -r usual")
        desk.do("storage nas fill 99%", 750)
        assert len(desk.told("nas is 99% full")) == 1


def test_guest_that_stays_off_after_the_return_of_its_node_is_sent_again(desk):
    with desk.daemon():
        desk.do("node pve2 down", 300)
        desk.do("node pve2 up", 400)

        assert [len(desk.told(f"qm start {vmid}")) for vmid in (100, 101)] == [0, 1]


def test_new_mac_does_not_end_the_outage_of_a_container(desk):
    with desk.daemon():
        for number, step in enumerate(("wait 0", "guest 103 crash")):
            desk.do(step)
            desk.root_runs(
                f"pct set 103 --net0 name=eth0,bridge=vmbr0,hwaddr=BC:24:11:00:00:0{number}", 700
            )

        assert [*desk.troubles()] == ["files"]


def test_hung_managed_vm_is_resolved_after_its_stop_and_start(tmp_path):
    with watch_desk(tmp_path, spec_of(GUESTS), reads_only=False) as desk:
        desk.type(f"qlop import --all --out {desk.clone}")
        with desk.daemon(act=True, watch=False):
            desk.type("qlop adopt --all")
            desk.wait(300)
            desk.do("guest 100 hang", 700)
            desk.root_runs("qm stop 100")
            desk.root_runs("qm start 100", 400)

            assert len(desk.told("Resolved: Guest erp does not answer")) == 1


def test_removal_of_a_node_does_not_resolve_its_pool(desk):
    with desk.daemon():
        for step in ("zpool pve2 rpool SUSPENDED", "node pve2 down", "node pve2 remove"):
            desk.do(step, 450)

        assert (len(desk.told("ZFS pool")), desk.told("Resolved: ZFS")) == (1, [])
