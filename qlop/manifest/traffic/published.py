"""Find the services that a load balancer publishes."""

from dataclasses import dataclass, replace

from qlop.manifest.lower_service import Lowered
from qlop.manifest.schema.traffic.balancer import Publish
from qlop.manifest.traffic.service_files import Site
from qlop.model.desired.traffic.balancer import Route
from qlop.model.guest.health import HttpCheck

KIND = "LoadBalancer"
HTTP_PORT, HTTPS_PORT = 80, 443
CERTIFICATES = "/etc/haproxy/qlop-certificates"


@dataclass(frozen=True, slots=True, kw_only=True, eq=False)
class Published:
    """A published service. Without ``check``, HAProxy only checks that the port is open."""

    lowered: Lowered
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
        _published(lowered, lowered.publish)
        for _, lowered in sorted(site.services.items())
        if lowered.publish and lowered.guests and lowered.publish.balancer in {name, None}
    ]


def _published(lowered: Lowered, spec: Publish) -> Published:
    service, certificate = lowered.service, ""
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
    return Published(lowered=lowered, spec=spec, route=route, check=check)


def _is_plain(check: HttpCheck) -> bool:
    """Return whether HAProxy can repeat a check without secrets, certificates or escaping."""
    text = check.path + check.host
    return check.scheme == "http" and not check.headers and text.isprintable() and "'" not in text
