"""Find out whether something that many guests share has failed, and not one guest.

If half of a group is unhealthy, the cause is probably the node, the network or qlop's own
connection. Restarts would not help then, and would take down what still works.
"""

from collections import Counter
from collections.abc import Iterator
from datetime import timedelta
from functools import cached_property

from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import Power
from qlop.model.guest.health import (
    AgentCheck,
    Check,
    Condition,
    NetworkCheck,
    ProgramCheck,
    RunningCheck,
    check_text,
)
from qlop.model.ids import GuestName, ServiceName
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.coming_back import starting_until
from qlop.model.reading import Known
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.existence import passed_checks
from qlop.rules.preconditions.readiness import readiness_for_dependents
from qlop.rules.stops.why_off import Cause, why_off

COOLDOWN = timedelta(minutes=5)
"""How long a guest still counts as unhealthy for its groups after it has recovered."""

RECONNECT = timedelta(minutes=1)
"""How long an application may need to notice that its dependency works again."""

_STOPPED = frozenset({Cause.PERSON, Cause.QLOP, Cause.BACKUP})

Network = tuple[str, str]
"""A bridge and a VLAN."""


class SharedFailures:
    """The health of the groups that guests belong to: service, node, network and cluster."""

    def __init__(self, builder: PlanBuilder) -> None:
        self._builder = builder
        desired = builder.inputs.desired
        self._checked = {
            want.name: guest
            for want in desired.guests.values()
            if want.power is Power.RUNNING
            and desired.services[want.service].checks
            and (guest := builder.ownership.owned.get(want.replica)) is not None
        }

    def group_of(self, want: DesiredGuest) -> str:
        """Return the group of a guest in which half of the guests are unhealthy, or ""."""
        totals, unhealthy = self._counts
        return next(
            (
                group
                for group in _groups(want, self._checked[want.name])
                if unhealthy[group] > 1 and 2 * unhealthy[group] >= totals[group]
            ),
            "",
        )

    def unhealthy_dependency(self, want: DesiredGuest) -> GuestName | None:
        """Return an unhealthy guest that ``want`` depends on, directly or through others."""
        services = self._builder.inputs.desired.services
        seen, rest = set[ServiceName](), sorted(services[want.service].depends_on)
        while rest:
            name = rest.pop()
            if name in seen or name not in services:
                continue
            seen.add(name)
            rest += sorted(services[name].depends_on)
            for guest in services[name].guests:
                if not self._serves(guest):
                    return guest
        return None

    def _serves(self, name: GuestName) -> bool:
        """Return whether a dependency works.

        Without health checks that qlop can run, it must have finished starting. A missing guest
        counts as failed if its manifest wants it to run.
        """
        if name in self._checked and not self._is_unasked(name):
            return self._is_healthy(name, RECONNECT)
        inputs = self._builder.inputs
        want = inputs.desired.guests[name]
        guest = self._builder.ownership.owned.get(want.replica)
        if guest is None:
            return want.power is not Power.RUNNING
        wait = inputs.desired.services[want.service].update.ready_after + RECONNECT
        return (
            readiness_for_dependents(self._builder, want)[0] is Condition.HEALTHY
            and starting_until(inputs, guest, wait) is None
        )

    def is_own_fault(self, want: DesiredGuest, *, with_silent: bool) -> bool:
        """Return whether the checks of a guest alone show that the network is not the cause.

        Either the guest reports that its application fails. Or its system hangs: it has stopped
        answering both over the network and through its agent, at the same time. A check that
        has failed only by silence (``is_silent``) counts only ``with_silent``.
        """
        inputs, guest = self._builder.inputs, self._checked[want.name]
        untried = passed_checks.untried(self._builder, want, guest)
        since = {
            state.check: state.since
            for state in inputs.observed.health[guest.vmid].checks
            if state.condition is Condition.UNHEALTHY and state.check not in untried
            if with_silent or not state.is_silent
        }
        checks = inputs.desired.services[want.service].checks
        failed = {one: since[check_text(one)] for one in checks if check_text(one) in since}
        return any(isinstance(one, ProgramCheck) for one in failed) or any(
            abs(failed[agent] - failed[other]) <= _time_to_fail(agent) + _time_to_fail(other)
            for agent in failed
            if isinstance(agent, AgentCheck) and not self._succeeding_checks(want.name)
            for other in failed
            if isinstance(other, NetworkCheck)
        )

    def neighbour_answers_after(
        self, want: DesiredGuest, *, uses_network: bool
    ) -> timedelta | None:
        """Return how long after a failure a neighbour proves that the path to it works.

        A neighbour is a healthy guest in the same network with a check over the network or, for
        checks of the guest agent, any guest with such a check. If the path was broken, its check
        would have failed too after this time. None if there is no healthy neighbour.

        A check of the guest itself that still succeeds, on another port, is such a proof too.
        """
        networks = _networks(self._checked[want.name])
        times = (
            _time_to_fail(check)
            for name, guest in self._checked.items()
            if name == want.name or self._is_healthy(name, timedelta())
            if not uses_network or networks & _networks(guest)
            for check in self._succeeding_checks(name)
            if isinstance(check, NetworkCheck if uses_network else AgentCheck)
        )
        return min(times, default=None)

    def _succeeding_checks(self, name: GuestName) -> list[Check]:
        inputs = self._builder.inputs
        states = inputs.observed.health[self._checked[name].vmid].checks
        others = {state.check for state in states if state.condition is not Condition.HEALTHY}
        checks = inputs.desired.services[inputs.desired.guests[name].service].checks
        asked = (check for check in checks if not isinstance(check, RunningCheck))
        return [check for check in asked if check_text(check) not in others]

    @cached_property
    def _counts(self) -> tuple[Counter[str], Counter[str]]:
        """Return the number of all guests, and of unhealthy guests, in each group.

        Guests are left out if they are probably unhealthy only because they depend on another one.
        So are those that somebody has stopped, and those whose checks qlop can't run.
        """
        totals, unhealthy = Counter[str](), Counter[str]()
        for name, guest in self._checked.items():
            if self._is_unasked(name):
                continue
            want = self._builder.inputs.desired.guests[name]
            is_healthy = self._is_healthy(name, COOLDOWN)
            if not is_healthy and self.unhealthy_dependency(want) is not None:
                continue
            if (
                guest.power is not Power.RUNNING
                and why_off(self._builder, guest).cause in _STOPPED
            ):
                continue
            groups = set(_groups(want, guest))
            totals.update(groups)
            unhealthy.update(() if is_healthy else groups)
        return totals, unhealthy

    def _is_unasked(self, name: GuestName) -> bool:
        health = self._builder.inputs.observed.health.get(self._checked[name].vmid)
        return health is not None and health.is_unasked

    def _is_healthy(self, name: GuestName, at_least: timedelta) -> bool:
        """Return whether a guest is healthy, and no check has failed for some time."""
        inputs = self._builder.inputs
        health = inputs.observed.health.get(self._checked[name].vmid)
        return (
            health is not None
            and health.condition is Condition.HEALTHY
            and (health.recovered_at is None or inputs.now - health.recovered_at >= at_least)
        )


def _time_to_fail(check: Check) -> timedelta:
    return check.failures * (check.interval + check.timeout)


def _groups(want: DesiredGuest, guest: ObservedGuest) -> Iterator[str]:
    """Yield the groups of a guest, as text for people."""
    yield f"of service {want.service}"
    yield f"on node {guest.node}"
    for bridge, vlan in sorted(_networks(guest)):
        yield f"in network {bridge}{f', VLAN {vlan}' if vlan else ''}"
    yield "in the cluster"


def _networks(guest: ObservedGuest) -> frozenset[Network]:
    config = guest.config.value if isinstance(guest.config, Known) else None
    if config is None:
        return frozenset()
    return frozenset(nic.network for nic in config.nics.values())
