"""No waiting change keeps a guest off, and several guests start in their order."""

import pytest

from tests.rules.stops.ward import add, edit, hold, play, runs, times

pytestmark = pytest.mark.slow  # plays stories

REFUSED = ["pool: lab", "startup: {order: 2}"]
BACKUP = (30, "hand", "POST /nodes/pve1/vzdump vmid=10000 storage=nas")
CRASH = (200, "sim", "guest 10000 crash")
FIVE = {name: [] for name in "abcde"}
REBOOTS = [edit(10, name, "2GiB", "3GiB") for name in "bcde"]


@pytest.mark.parametrize("line", [*REFUSED, "vmid: 10050"])
def test_crashed_guest_starts_although_its_change_is_refused(line):
    played = play([add(100, "web", line), CRASH], until=260, web=[])

    assert runs(played)
    assert hold(played, "web") in {"denied", "unsupported-change"}


def test_suspended_guest_stays_off():
    steps = [add(100, "web", REFUSED[0]), (150, "order", "suspend web 1h"), CRASH]

    assert not runs(play(steps, until=400, web=[]))


@pytest.mark.parametrize("line", REFUSED)
@pytest.mark.parametrize("how", ["swap", "restore"])
def test_restored_guest_starts_with_its_network_although_another_change_is_refused(how, line):
    vlan = [edit(60, "web", "vmbr0,", "vmbr0, vlan: 30,"), (70, "order", "approve web 1h")]
    archive = "=nas:backup/vzdump-qemu-10000-2026_03_02-08_00_30.vma" if how == "swap" else ""
    loss = [(200, "sim", "guest 10000 delete")] if how == "restore" else []
    steps = [
        BACKUP,
        *vlan,
        add(100, "web", line),
        *loss,
        (300, "order", f"restore web{archive} 1h"),
    ]

    played = play(steps, until=420, web=["backup: {schedule: '02:30', storage: nas}"])

    (running,) = (
        one for vmid, one in played.world.guests.items() if vmid > 9999 and one.is_running
    )
    assert running.vmid == (10001 if how == "swap" else 10000)
    assert "tag=30" in running.config["net0"]


@pytest.mark.parametrize("changes", [[], [add(150, "a", "description: new")]])
def test_fuse_about_other_guests_holds_no_start(changes):
    approvals = [(60, "order", "approve b,c,d,e 1h")]

    played = play([*REBOOTS, *approvals, *changes, CRASH], until=260, **FIVE)

    assert (runs(played), hold(played, "b")) == (True, "fuse")


def test_reboots_that_were_approved_for_later_happen_without_a_second_question():
    approvals = [(60, "order", "approve-later b,c,d,e 1h")]

    played = play([*REBOOTS, *approvals], until=900, **FIVE)

    assert all(times(played, name, "reboot")[0] >= 660 for name in "bcde")
    assert played.last.status.ready == 5


def test_guests_start_in_their_order_with_its_delay():
    crashes = [(200, "sim", f"guest {vmid} crash") for vmid in (10000, 10001, 10002)]
    orders = [
        (5, "sim", "guest 10001 set startup=order=4"),
        (5, "sim", "guest 10002 set startup=order=3,up=120"),
    ]

    played = play(
        [*orders, (6, "qlop", "stop"), (7, "qlop", "start"), *crashes],
        until=500,
        a=[],
        app=[],
        db=[],
    )

    (last,), (app,), (db,) = (times(played, name, "start") for name in ("a", "app", "db"))
    assert db + 120 <= app < last < db + 140


def test_refused_network_is_not_repeated_without_a_pause():
    off = [add(10, "web", "power: stopped"), (20, "order", "approve web 1h")]
    on = [
        edit(100, "web", "power: stopped", "tags: [new]"),
        edit(100, "web", "vmbr0,", "vmbr0, vlan: 30,"),
    ]
    faults = [
        (90, "sim", f"fault 5xx route='{method} /nodes/{{node}}/qemu/{{vmid}}/config' times=1000")
        for method in ("PUT", "POST")
    ]

    played = play([*off, *faults, *on], until=300, web=[])

    assert runs(played)
    assert 2 < len(times(played, "web", "configure")) < 12


@pytest.mark.parametrize(("order", "fuses"), [("approve-later", 1), ("approve-all-later", 0)])
def test_loss_of_data_passes_the_fuse_at_night_if_its_number_was_confirmed(order, fuses):
    site = {name: ["backup: {schedule: '08:01', storage: nas, keep: {last: 9}}"] for name in FIVE}
    shorter = [edit(150, name, "last: 9", "last: 2") for name in FIVE]

    played = play([*shorter, (200, "order", f"{order} all 1h")], until=900, **site)

    assert (len(played.last.status.fuses), played.last.status.awaiting_approval) == (fuses, ())
