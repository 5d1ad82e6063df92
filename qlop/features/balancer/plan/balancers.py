"""Plan the changes of servers in load balancers."""

from collections.abc import Iterator, Sequence

from qlop.features.balancer.plan import (
    balancer_verdicts,
    cut_off,
    drain_wait,
    renamed_routes,
    servers,
)
from qlop.features.balancer.plan.balancer_guest import BalancerGuest, balancer_guests, name_of
from qlop.features.balancer.plan.servers import Leaving
from qlop.model.action import expect
from qlop.model.action.action import SetServers
from qlop.model.action.verb import Verb, verb_of
from qlop.model.features.balancer import BalancerQuestion, Server, digest_of
from qlop.model.guest.guest import Power
from qlop.model.guest.impact import Impact
from qlop.model.plan.plan import PlannedAction, ProposedAction
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known
from qlop.model.verdict import Act, Held, held_in
from qlop.rules.builder.guest_errors import GUEST_HOLD
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import in_sequence, on_guest, precondition_of
from qlop.rules.ownership.marks import config_of
from qlop.rules.preconditions import availability, suspend


def plan_servers(builder: PlanBuilder) -> None:
    """Drain the guests that the plan changes, hold them until then, and let healthy guests join."""
    balancers = list(balancer_guests(builder))
    if not balancers:
        return
    leaving = servers.leaving_guests(builder, {name for one in balancers for name in one.routes})
    for replica, first in [*leaving.items()]:
        holds = (drain_wait.port_hold(builder, balancer, first) for balancer in balancers)
        if held := next(filter(None, holds), None):
            builder.hold_from(first.action.subject, first.id, held)
            leaving = {other: one for other, one in leaving.items() if other != replica}
    pending: list[tuple[BalancerGuest, Act | Held | None]] = []
    for balancer in balancers:
        question = BalancerQuestion(
            vmid=balancer.guest.vmid,
            node=balancer.guest.node,
            certificates=tuple(filter(None, (r.certificate for r in balancer.routes.values()))),
            is_urgent=any(service in balancer.routes for service, _ in leaving)
            or any(map(balancer.is_unproved, balancer.routes)),
            requests=tuple(filter(None, map(balancer.request, balancer.routes))),
        )
        builder.ask(Questions(load_balancers=frozenset({question})))
        renamed_routes.save_servers_first(builder, balancer)
        cut_off.hold_writes(builder, balancer)
        change = _plan_change(builder, balancer, leaving)
        balancer_verdicts.set_verdicts(builder, balancer, change)
        pending.append((balancer, change))
    for first in leaving.values():
        holds = (
            drain_wait.why_action_waits(builder, balancer, change, first)
            for balancer, change in pending
        )
        if held := next(filter(None, holds), None):
            builder.hold_from(first.action.subject, first.id, held)


def _plan_change(
    builder: PlanBuilder, balancer: BalancerGuest, leaving: Leaving
) -> Act | Held | None:
    """Plan the change of the servers, or return why it waits. None: nothing has to change."""
    if not isinstance(balancer.found, Known):
        return balancer.unreadable
    name, wanted = balancer.want.name, servers.wanted_servers(builder, balancer, leaving)
    verdict, running = builder.verdicts[name], builder.in_flight.get(balancer.want.replica)
    is_done = wanted == balancer.found.value.servers and balancer.found.value.is_saved
    if running is not None and (not is_done or running.intended.verb is Verb.SET_SERVERS):
        return held_in(verdict.verdict)
    if is_done:
        return None
    if name in builder.unplanned:
        return GUEST_HOLD
    planned, history = _action(builder, balancer, wanted, leaving), builder.inputs.history
    held = suspend.hold_of(builder, [planned]) or availability.why_unavailable(
        builder, name, balancer.guest
    )
    # Each rollout repeats the same drains. So only failures lead to a backoff.
    if planned.id in history.failures or planned.id in history.unsent:
        held = held or builder.backoff_hold(planned.id)
    if held is not None:
        return held
    builder.put_first(planned)
    return Act(actions=(planned.id,))


def _action(
    builder: PlanBuilder, balancer: BalancerGuest, wanted: tuple[Server, ...], leaving: Leaving
) -> PlannedAction:
    guest = balancer.guest
    used = {replica for replica, slot in balancer.slots.items() if slot.server is not None}
    reasons = "; ".join(_reasons(builder, balancer, wanted, leaving))
    step = ProposedAction(
        action=SetServers(
            **on_guest(balancer.want.name, guest),
            servers=wanted,
            removed=tuple(sorted(used - {server.replica for server in wanted})),
        ),
        reason=reasons or "the saved list of servers differs from the running one",
        impact=Impact.NONE,
        precondition=precondition_of(config_of(guest), Power.RUNNING),
        expects=expect.FILE.of(digest_of(wanted)),
    )
    return in_sequence([step], *balancer.want.replica)[0]


def _reasons(
    builder: PlanBuilder, balancer: BalancerGuest, wanted: Sequence[Server], leaving: Leaving
) -> Iterator[str]:
    by_replica = {server.replica: server for server in wanted}
    for replica, slot in sorted(balancer.slots.items()):
        server, name = by_replica.get(replica), name_of(builder, replica)
        if server == slot.server:
            continue
        if server is None:
            yield f"{name} is removed"
        elif server.is_drained:
            yield f"{name} is drained (next: {verb_of(leaving[replica].action).value})"
        else:
            yield f"{name} joins"
