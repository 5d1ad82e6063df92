"""Find the services that a load balancer publishes."""

import re
from dataclasses import dataclass, replace

from qlop.manifest.convert.converted import Converted
from qlop.manifest.generated.service_files import Site
from qlop.manifest.schema.features.balancer import Publish
from qlop.model.features.balancer import Route, RouteRequest
from qlop.model.guest.health import HttpCheck

KIND = "LoadBalancer"
HTTP_PORT, HTTPS_PORT = 80, 443
CERTIFICATES = "/etc/haproxy/qlop-certificates"

_OF_CLIENT = re.compile(r"[ .](?:src|ssl_c_|f?hdr|cook)")
"""The address, certificate, headers and cookies of a client, in a line for HAProxy."""
_REFUSAL = re.compile(r"(?:tcp|http)-re\S+ +(?:content +)?(?:deny|reject|tarpit|silent-drop)")


@dataclass(frozen=True, slots=True, kw_only=True, eq=False)
class Published:
    """A published service. Without ``check``, HAProxy only checks that the port is open."""

    converted: Converted
    spec: Publish
    route: Route
    check: HttpCheck | None

    @property
    def protocol(self) -> str:
        """Return what clients speak: ``http``, ``https`` or ``tcp``."""
        if self.spec.protocol == "tcp":
            return "tcp"
        return "https" if self.spec.tls else "http"

    @property
    def acme_folder(self) -> str:
        """Return the folder for the certificate from ACME, empty if there is none."""
        uses_acme = self.spec.tls is not None and self.spec.tls.acme
        return self.route.certificate.rpartition("/")[0] if uses_acme else ""


def published_by(name: str, site: Site) -> list[Published]:
    """Return the valid services of this load balancer, sorted by name."""
    return [
        _published(converted, converted.publish)
        for _, converted in sorted(site.services.items())
        if converted.publish and converted.guests and converted.publish.balancer in {name, None}
    ]


def _published(converted: Converted, spec: Publish) -> Published:
    service, certificate = converted.service, ""
    checks = [one for one in service.checks if isinstance(one, HttpCheck) and _is_plain(one)]
    check = min(checks, key=lambda one: one.port != spec.port, default=None)
    if spec.tls is not None:
        name = f"{spec.host}/acme" if spec.tls.acme else service.name
        certificate = f"{CERTIFICATES}/{name}.pem"
    usual = HTTPS_PORT if spec.tls else HTTP_PORT
    route = Route(
        service=service.name,
        port=spec.port,
        check_port=check.port if check else spec.port,
        listen=spec.listen or (spec.port if spec.protocol == "tcp" else usual),
        host=spec.host or "",
        certificate=certificate,
    )
    if spec.drain_timeout is not None:
        route = replace(route, drain_timeout=spec.drain_timeout)
    found = Published(converted=converted, spec=spec, route=route, check=check)
    return replace(found, route=replace(route, request=_request(found)))


def _request(one: Published) -> RouteRequest:
    """Return the test request. It has the path of a health check on the same port, or else ``/``."""
    route, check = one.route, one.check
    request = RouteRequest(
        service=route.service,
        protocol=one.protocol,
        listen=route.listen,
        host=route.host or (check.host if check else "") or route.service,
        has_own_host=bool(route.host),
        certificate=route.certificate,
        selects_clients=_selects_clients(one.spec.haproxy or []),
    )
    if check is None or check.port != route.port:
        return request
    return replace(request, path=check.path, expected=(check.lowest, check.highest))


def _selects_clients(lines: list[str]) -> bool:
    """Return whether it depends on the client if these lines refuse a request."""
    words = {*" ".join(lines).split()}
    for line in filter(_REFUSAL.match, lines):
        if not {"if", "unless"} & {*line.split()}:
            return "allow" in words or "accept" in words
        if _OF_CLIENT.search(" ".join((line, *(one for one in lines if one.startswith("acl "))))):
            return True
    return False


def _is_plain(check: HttpCheck) -> bool:
    """Return whether HAProxy can repeat a check without secrets, certificates or escaping."""
    text = check.path + check.host
    if check.card:
        return False  # The balancer uses the first address.
    return check.scheme == "http" and not check.headers and text.isprintable() and "'" not in text
