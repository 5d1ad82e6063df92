"""Give each published service a verdict in each guest of its balancer: ``route/lb-1/simrs``."""

from datetime import timedelta

from qlop.model.desired.traffic.balancer import Route
from qlop.model.guest.guest import Power
from qlop.model.guest.health import Condition
from qlop.model.local_time import utc_text
from qlop.model.observed.balancer import Slot
from qlop.model.observed.reading import Known
from qlop.model.plan.verdict import Act, Converged, Held, Hold, Verdict
from qlop.model.subject import Subject, SubjectKind
from qlop.planner.builder.plan_builder import PlanBuilder
from qlop.planner.builder.proposal import replica_of
from qlop.planner.preconditions.readiness import readiness_of
from qlop.planner.traffic.balancer_guest import BalancerGuest

DISAGREEMENT_S = 60
"""HAProxy notices a failure earlier than qlop. After this time, both should agree."""

EXPIRY_WARNING = timedelta(days=14)
"""For a short-lived certificate, the last quarter of its time counts."""


def set_verdicts(builder: PlanBuilder, balancer: BalancerGuest, change: Act | Held | None) -> None:
    """Set the verdicts. ``change`` is the pending change of the servers."""
    for route in balancer.routes.values():
        subject = Subject(SubjectKind.ROUTE, f"{balancer.want.name}/{route.service}")
        builder.set_object_verdict(subject.object_id, change or _verdict(builder, balancer, route))


def _verdict(builder: PlanBuilder, balancer: BalancerGuest, route: Route) -> Verdict:
    name, desired = balancer.want.name, builder.source.desired
    wants = [desired.guests[guest] for guest in desired.services[route.service].guests]
    if not all(replica_of(want) in balancer.slots for want in wants):
        return _not_configured(builder, balancer)
    states = []
    for want in (want for want in wants if want.power is Power.RUNNING):
        slot, condition = balancer.slots[replica_of(want)], readiness_of(builder, want)[0]
        has_joined = slot.server is not None and not slot.server.is_drained
        is_down = has_joined and not slot.is_up
        if is_down and condition is Condition.HEALTHY and slot.age_s >= DISAGREEMENT_S:
            return Held(
                reason=Hold.LOAD_BALANCER,
                message=f"{want.name} is healthy, but fails the check of {name} on port"
                f" {route.check_port}.",
                remedy="Check publish.port, and the network and the firewall between them.",
            )
        if not has_joined and condition is Condition.UNKNOWN:
            message = f"{want.name} joins when it is healthy."
            return Held(reason=Hold.ROLLOUT, message=message, remedy="No action needed.")
        states.append(f"{want.name} {_state(slot)}")
    return _certificate_hold(builder, balancer, route) or Converged(note=", ".join(states))


def _state(slot: Slot) -> str:
    if slot.server is None:
        return "not joined"
    if slot.server.is_drained:
        return "drained"
    return "up" if slot.is_up else "down"


def _not_configured(builder: PlanBuilder, balancer: BalancerGuest) -> Verdict:
    name = balancer.want.name
    verdict = builder.verdicts[name].verdict
    if not isinstance(verdict, Converged):
        return verdict
    if readiness_of(builder, balancer.want)[0] is Condition.UNKNOWN:
        return Held(
            reason=Hold.ROLLOUT, message=f"{name} is starting.", remedy="No action needed."
        )
    return Held(
        reason=Hold.LOAD_BALANCER,
        message=f"HAProxy in {name} is not running, or has another configuration.",
        remedy=f"Run in {name}: `systemctl status haproxy`.",
    )


def _certificate_hold(builder: PlanBuilder, balancer: BalancerGuest, route: Route) -> Held | None:
    if not route.certificate or not isinstance(balancer.found, Known):
        return None
    problem, now = "is missing, so browsers can't connect", builder.source.cluster_now
    if route.certificate in balancer.found.value.certificates:
        start, end = balancer.found.value.certificates[route.certificate]
        if end - now > min(EXPIRY_WARNING, (end - start) / 4):
            return None
        problem = f"{'expires' if now < end else 'expired'} at {utc_text(end)}"
    return Held(
        reason=Hold.LOAD_BALANCER,
        message=f"The certificate of {route.host} {problem}.",
        remedy="Replace the secret of publish.tls. With ACME, run in"
        f" {balancer.want.name}: `journalctl -u qlop-acme`.",
    )
