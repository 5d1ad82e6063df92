"""Describe the request with which qlop tests a route of a load balancer."""

from dataclasses import dataclass

from qlop.model.ids import ServiceName

OWN_ADDRESS = "127.0.0.1"
"""The test requests come from here. ``allowFrom`` does not apply to them."""
ANSWER_HEADER = "Qlop-Answer"
"""HAProxy adds this header if a server has answered a test request."""
REQUEST_NOTE = f"# qlop sends test requests from {OWN_ADDRESS}."
"""A configuration with this line has the rules for test requests."""
REQUEST_S = 2
"""The time limit of a test request. The cycle waits for it."""


@dataclass(frozen=True, slots=True, kw_only=True, order=True)
class RouteRequest:
    """The test request that a guest of a balancer sends through a route."""

    service: ServiceName
    protocol: str
    listen: int
    host: str
    has_own_host: bool = True
    """Otherwise qlop does not know which name clients use."""
    certificate: str = ""
    path: str = "/"
    expected: tuple[int, int] = (200, 399)
    """The lowest and highest status that the health check accepts."""
    selects_clients: bool = False
    """Lines in ``publish.haproxy`` may refuse this request, and admit those of users."""
