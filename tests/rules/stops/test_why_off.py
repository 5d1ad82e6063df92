"""Starts, healing and the status agree on why a guest is off."""

import pytest

from qlop.model.status.down import outages
from tests.rules.stops.ward import ASK, CHECKED, add, edit, hold, in_gui, play, runs, times

pytestmark = pytest.mark.slow  # plays stories

BULK = (100, "hand", "root@pam POST /nodes/pve1/stopall")
AS_ROOT = (100, "hand", "root@pam POST /nodes/pve1/qemu/10000/status/shutdown")
PROTECT = [add(5, "web", "survive: {maxDataLoss: 5m}"), (60, "order", "approve ha/vm:10000 1h")]
SURVIVE = [ASK, "shutdown: {thenStop: true}"]


def down(played):
    return [outage.subject for outage in outages(played.last.status)]


def reboot(at):
    return [(at, "sim", "node pve1 down"), (at + 200, "sim", "node pve1 up")]


@pytest.mark.parametrize(
    "steps",
    [
        pytest.param([BULK], id="bulk shutdown"),
        pytest.param(
            [(90, "sim", "guest 10000 slow-shutdown 900"), in_gui(100, "shutdown")], id="slow"
        ),
        pytest.param([AS_ROOT, *reboot(1200)], id="reboot of the node much later"),
    ],
)
def test_guest_that_a_person_has_stopped_stays_off(steps):
    played = play(steps, until=2000, web=[ASK])

    assert (runs(played), hold(played, "web"), down(played)) == (False, "approval", [])


@pytest.mark.parametrize(
    "steps",
    [
        pytest.param([AS_ROOT, *reboot(300)], id="UPS script"),
        pytest.param([in_gui(100, "shutdown"), *reboot(300)], id="UPS script with a token"),
        pytest.param([BULK, *reboot(1200)], id="planned power outage"),
    ],
)
def test_guest_that_was_stopped_for_its_node_comes_back_with_it(steps):
    played = play(steps, until=2000, web=[ASK])

    (started,) = times(played, "web", "start")
    assert started > steps[-1][0]
    assert (runs(played), hold(played, "web")) == (True, None)


@pytest.mark.parametrize(
    "step",
    [
        (400, "hand", "PUT /cluster/ha/resources/vm:10000 state=stopped"),
        (400, "hand", "PUT /cluster/ha/resources/vm:10000 state=disabled"),
        in_gui(400, "suspend"),
    ],
)
def test_state_that_a_person_has_set_in_pve_ha_stays(step):
    played = play([*PROTECT, step], until=900, grants=["HA"], web=SURVIVE)

    assert [
        at for verb in ("start", "resume") for at in times(played, "web", verb) if at > 400
    ] == []
    assert hold(played, "web") == "approval"


def test_disarmed_ha_is_not_waited_for():
    disarm = (400, "hand", "POST /cluster/ha/status/disarm-ha resource-mode=ignore")
    upgrade = [(1, "sim", f"node pve{number} upgrade 9.2.11") for number in "123"]

    played = play(
        [*upgrade, *PROTECT, disarm, (500, "sim", "guest 10000 crash")],
        until=700,
        grants=["HA"],
        web=SURVIVE,
    )

    assert runs(played)


def test_stopping_a_hung_guest_ends_no_outage():
    steps = [(200, "sim", "guest 10000 hang"), in_gui(500, "stop")]

    played = play(steps, until=700, app=[ASK, CHECKED], web=[CHECKED])

    assert (runs(played), down(played)) == (False, ["app"])


def test_stop_that_qlop_has_asked_for_completes_its_step():
    steps = [
        (5, "sim", "guest 10000 acpi deaf"),
        edit(10, "web", "2GiB", "3GiB"),
        (60, "order", "approve web 1h"),
        in_gui(900, "stop"),
    ]

    assert runs(play(steps, until=1000, web=[ASK]))


def test_guest_that_is_off_on_purpose_does_not_stop_the_healing_of_others():
    healed = "health: [{command: 'curl -fs http://localhost:8080/healthz', heal: {mode: act, restartUnit: app}}]"
    lines = [ASK, "agent: true", healed]
    steps = [in_gui(300, "shutdown"), (400, "sim", "guest 10001 hang-app")]

    played = play(steps, until=1200, app=lines, web=lines)

    assert times(played, "web", "restart-unit")
    assert down(played) == []


def test_crash_after_an_ignored_shutdown_is_a_crash():
    steps = [
        (5, "sim", "guest 10000 acpi deaf"),
        in_gui(100, "shutdown"),
        (1500, "sim", "guest 10000 crash"),
    ]

    assert runs(play(steps, until=1600, web=[ASK, CHECKED]))


def test_guest_in_pve_ha_returns_after_a_planned_power_outage():
    bulk = (400, "hand", "root@pam POST /nodes/pve1/stopall vms=10000")

    assert runs(play([*PROTECT, bulk, *reboot(1800)], until=2400, grants=["HA"], web=SURVIVE))
