"""Explain why the request that qlop sends through a route has failed."""

from datetime import timedelta
from http import HTTPStatus

from qlop.features.balancer.plan.balancer_guest import BalancerGuest
from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.model.features.balancer import REQUEST_S, RequestResult, RouteAnswer, RouteRequest
from qlop.model.ids import ServiceName
from qlop.model.verdict import Held, Hold

NEXT_REQUEST_AFTER = timedelta(seconds=3)

_OWN_CHECK = "add an `http` health check on publish.port, with a path that works"
_MAY_WORK = frozenset({RequestResult.NO_ANSWER, RequestResult.NOT_UNDERSTOOD})
"""Other requests may get a good answer, so these results are no outage."""


def request_note(balancer: BalancerGuest, service: ServiceName) -> str:
    """Return the end of the note of a converged route, empty unless its request proves nothing."""
    answer = balancer.answers.get(service)
    if answer is None or answer.result is not RequestResult.UNKNOWN:
        return ""
    got = f"gets the status {answer.status}" if answer.status else "is refused"
    return f"; unknown whether requests of users work, because the test request {got}"


def request_hold(
    builder: PlanBuilder, balancer: BalancerGuest, service: ServiceName
) -> Held | None:
    """Return the hold of a route whose request has failed, else None."""
    guest = balancer.want.name
    answer, request = balancer.answers.get(service), balancer.request(service)
    if answer is None or request is None or not answer.has_failed:
        return None
    if not answer.is_repeated:
        builder.replan_at(builder.source.now + NEXT_REQUEST_AFTER)
        message = f"A test request through {guest} has failed. qlop tries again."
        return Held(reason=Hold.ROLLOUT, message=message, remedy="No action needed.")
    problem, remedy = _explained(guest, request, answer)
    sent = f"request for {request.protocol}://{request.host}:{request.listen}{request.path}"
    if request.protocol == "tcp":
        sent = f"connection to port {request.listen}"
    return Held(
        reason=Hold.LOAD_BALANCER,
        message=f"A test {sent} {problem}.",
        remedy=remedy,
        is_outage=answer.result not in _MAY_WORK,
    )


def _explained(guest: str, request: RouteRequest, answer: RouteAnswer) -> tuple[str, str]:
    service, status = request.service, answer.status
    match answer.result:
        case RequestResult.WRONG_CERTIFICATE:
            problem = "gets a certificate for another name"
            remedy = f"Put a certificate for {request.host} into the secret of publish.tls."
        case RequestResult.NO_ANSWER:
            problem = f"gets no answer in {REQUEST_S} s, so it is unknown whether the route works"
            remedy = f"Check the program on publish.port. If only this page is slow, {_OWN_CHECK}."
        case RequestResult.SERVER_ERROR | RequestResult.NOT_UNDERSTOOD:
            problem = f"gets the status {status} from the guests of {service}"
            remedy = (
                "Check that the program on publish.port serves plain HTTP for this host name."
                f" If the status is normal for this page, {_OWN_CHECK}."
            )
        case _ if status == HTTPStatus.BAD_GATEWAY:
            problem = f"gets the status 502, because the guests of {service} give no HTTP answer"
            remedy = "Correct publish.port. For another protocol than HTTP, write `protocol: tcp`."
        case _:
            problem = f"gets the status {status} from" if status else "is closed by"
            problem += f" {guest} itself, and reaches no guest of {service}"
            remedy = (
                "Remove the line in publish.haproxy that refuses it. With publish.waf, see"
                f" `qlop waf`. Otherwise run in {guest}: `journalctl -u haproxy -u qlop-waf`."
            )
    return problem, remedy
