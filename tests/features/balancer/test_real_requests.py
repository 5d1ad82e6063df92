"""The test requests tell working routes from broken ones, in the real HAProxy."""

from dataclasses import replace

import pytest

from pvesim.real.network import closed_network
from qlop.model.ids import ServiceName
from tests.e2e.served import wait_until
from tests.features.balancer.machines import RealBalancer, application
from tests.features.balancer.manifests import HOST, SINGLE, desired, second_service
from tests.features.balancer.test_real_certificates import certificate

pytestmark = [pytest.mark.real, pytest.mark.slow]

LB = ServiceName("lb")
HIDDEN = "haproxy: ['http-request deny if { path /healthz }']"
ROUTES = {
    "login": ("", ("WORKS", 401)),
    "broken": ("", ("SERVER_ERROR", 500)),
    "other-protocol": ("", ("REFUSED", 502)),
    "other-name": ("", ("NOT_UNDERSTOOD", 400)),
    "denied": ("haproxy: [http-request deny deny_status 404]", ("REFUSED", 404)),
    "closed": ("haproxy: [http-request reject]", ("REFUSED", 0)),
    "wards": ("haproxy: ['http-request deny unless { src 10.0.30.0/24 }']", ("UNKNOWN", 403)),
    "password": ("haproxy: [http-request auth]", ("UNKNOWN", 401)),
    "secure": ("tls: {localSecret: web}", ("WORKS", 200)),
    "moved": ("tls: {localSecret: web}", ("WRONG_CERTIFICATE", 0)),
    "tcp": ("protocol: tcp, listen: 81", ("WORKS", 0)),
    "tcp-denied": (
        "protocol: tcp, listen: 82, haproxy: [tcp-request content reject]",
        ("REFUSED", 0),
    ),
}


def service(number: int, name: str, more: str) -> str:
    """Return a published service for which HAProxy only checks that the port is open."""
    host = "" if "tcp" in more else f"host: {name}.example, "
    text = second_service(f"{{port: 8080, {host}{more}}}").replace("name: api", f"name: {name}")
    text = text.replace("http: {port: 8080, path: /healthz}", "tcp: {port: 8080}")
    return text.replace("20.3{", f"{100 + number}.3{{").replace(
        "10.0.20.1}", f"10.0.{100 + number}.1}}"
    )


def test_each_route_gets_the_result_that_its_users_have() -> None:
    more = "---\n".join(service(i, name, ROUTES[name][0]) for i, name in enumerate(ROUTES))
    edits = (*SINGLE, (HOST, f"{HOST}, {HIDDEN}"))
    with closed_network() as network, application(network.address) as app:
        app.statuses = {
            "login.example": 401,
            "broken.example": 500,
            "other-protocol.example": -1,
            "other-name.example": 400,
        }
        balancer = RealBalancer(network.add_machine("lb", "10.0.20.21/24"))
        key = certificate(balancer.machine, "web", "DNS:secure.example")
        site = desired(*edits, more=more)
        # After a change of only the host, nothing checks the file with the certificate.
        own = site.services[LB]
        own = replace(own, files=tuple(replace(file, check=()) for file in own.files))
        assert balancer.equip(replace(site, services={LB: own}), key) == ""
        names = sorted(map(ServiceName, ("web", *ROUTES)))
        balancer.set(*(replace(app.servers[0], service=name) for name in names))

        expected = {"web": ("WORKS", 200)} | {name: one for name, (_, one) in ROUTES.items()}
        # On a busy machine, a request may take longer than its limit.
        wait_until(
            lambda: balancer.answers(site) == expected, why=lambda: str(balancer.answers(site))
        )
