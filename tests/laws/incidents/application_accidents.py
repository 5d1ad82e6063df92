"""The accidents that only a site with applications has."""

from collections.abc import Callable
from functools import partial

from pvesim.guests import applications, connections
from tests.laws.incidents import accidents, update_accidents, work
from tests.laws.incidents.accidents import Names
from tests.laws.incidents.applications import (
    FLOATING,
    PAIR,
    SLOW,
    SLOW_START_S,
    WITHOUT_AGENT,
)
from tests.laws.incidents.oracle import CHECKED_S, START_PERIOD_S
from tests.laws.incidents.stage import Stage

_LOST_S = 10 * 60
_PHASES_S = (0, 7, 13)
"""A check fails at different moments of a cycle."""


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


def crash_with_slow_pve(stage: Stage, names: Names) -> None:
    """Each answer of PVE takes two seconds, so a cycle is under way when a check fails."""
    stage.do("fault slow seconds=2 times=all")
    for pause_s in _PHASES_S:
        stage.wait(pause_s)
        accidents.hang(stage, names, "crash-app")
        stage.close()
    stage.do("faults clear")


def move_floating_address(stage: Stage, _: Names, verb: str) -> None:
    """The partner answers at the address of a failed guest. It gives it back after the repair."""
    first, second = PAIR
    stage.do(f"guest {{}} floating {FLOATING}/32", second)
    accidents.hang(stage, [first], verb)
    stage.do(f"guest {{}} floating {FLOATING}/32", first)


def move_address_to_bridge(stage: Stage, names: Names) -> None:
    """The VM works after the change, and its check must still show a later crash."""
    name = _two_of(stage, lambda name: _reports_address(stage, name), names)[0]
    stage.do("guest {} stack eth0 br0", name)
    work.play(stage, "reboot", name)
    stage.wait(START_PERIOD_S + CHECKED_S)
    stage.close()
    accidents.hang(stage, [name], "crash-app")


def _reports_address(stage: Stage, name: str) -> bool:
    """Return whether only the agent knows the address of a guest."""
    has_cloud_init = "ipconfig0" in stage.truth.guest(name).config
    return stage.is_vm(name) and stage.has_agent(name) and not has_cloud_init


ACCIDENTS: dict[str, Callable[[Stage, Names], None]] = {
    "hung-application": partial(accidents.hang, verb="hang-app"),
    "crashed-application": partial(accidents.hang, verb="crash-app"),
    "hung-container": hang_containers,
    "hang-without-agent": hang_without_agent,
    "crash-of-slow-guest": crash_slow_guests,
    "slow-reboot-inside": reboot_slow_guests,
    "lost-network": lose_network,
    "crash-with-slow-pve": crash_with_slow_pve,
    "crash-at-restart": accidents.crash_at_restart,
    "crash-with-floating-address": partial(move_floating_address, verb="crash-app"),
    "hang-with-floating-address": partial(move_floating_address, verb="hang"),
    "address-on-bridge": move_address_to_bridge,
    **update_accidents.ACCIDENTS,
}
