"""The accidents that only a site with applications has."""

from collections.abc import Callable
from functools import partial

from pvesim.guests import applications, connections
from tests.laws.incidents import accidents
from tests.laws.incidents.accidents import Names
from tests.laws.incidents.applications import SLOW, SLOW_START_S, WITHOUT_AGENT
from tests.laws.incidents.stage import Stage

_LOST_S = 10 * 60


def _two_of(stage: Stage, chosen: Callable[[str], bool], names: Names) -> Names:
    """Return guests of a kind. Those that were drawn come first."""
    running = (name for name in stage.truth.vmids if stage.truth.works(name))
    return [*filter(chosen, dict.fromkeys((*names, *running)))][:2]


def hang_containers(stage: Stage, names: Names) -> None:
    accidents.hang(stage, _two_of(stage, lambda name: not stage.is_vm(name), names))


def hang_without_agent(stage: Stage, names: Names) -> None:
    accidents.hang(stage, _two_of(stage, WITHOUT_AGENT.__contains__, names))


def crash_slow_guests(stage: Stage, names: Names) -> None:
    """The outage goes on for two minutes after the start."""
    accidents.stop(stage, _two_of(stage, SLOW.__contains__, names), "crash")


def reboot_slow_guests(stage: Stage, names: Names) -> None:
    """No task explains this outage, and it lasts for longer than three minutes."""
    names = _two_of(stage, SLOW.__contains__, names)
    for name in names:
        stage.expect_outage(
            name, "slow reboot", accidents.HANG_S, is_visible=stage.has_check(name)
        )
    stage.do("guest {} reboot 90", *names)
    stage.wait(90 + SLOW_START_S)
    stage.await_alarms()


def lose_network(stage: Stage, names: Names) -> None:
    """The guests work, so the oracle calls each alarm about one of them false."""
    guest = stage.truth.guest(names[0])
    vlan = connections.vlan_of(guest, next(applications.addresses(guest))[1])
    stage.do(f"vlan {vlan} drop")
    stage.wait(_LOST_S)
    stage.do(f"vlan {vlan} pass")
    stage.wait(30)


ACCIDENTS: dict[str, Callable[[Stage, Names], None]] = {
    "hung-application": partial(accidents.hang, verb="hang-app"),
    "crashed-application": partial(accidents.hang, verb="crash-app"),
    "hung-container": hang_containers,
    "hang-without-agent": hang_without_agent,
    "crash-of-slow-guest": crash_slow_guests,
    "slow-reboot-inside": reboot_slow_guests,
    "lost-network": lose_network,
}
