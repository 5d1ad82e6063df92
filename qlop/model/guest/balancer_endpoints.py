"""Find the endpoints in a configuration of HAProxy, and those that a new one ends."""

import re
from collections.abc import Iterator
from dataclasses import dataclass, replace

from qlop.model.ids import ServiceName

_FRONTEND = re.compile(r"^frontend port\.([0-9]{1,5})\n((?:  .*\n)+)", re.MULTILINE)
_HOST = r"if (?:TRUE|\{ \S+ -i ([\w.-]+) \})"
_CHOICE = re.compile(rf"use_backend ([\w-]+)\.writes {_HOST}")
_REDIRECT = re.compile(rf"redirect scheme https code 308 {_HOST}")
_TCP = re.compile(r"default_backend ([\w-]+)")


@dataclass(frozen=True, slots=True, kw_only=True)
class Endpoint:
    """Where clients reach a service. Without ``host``, they can use every name."""

    service: ServiceName
    protocol: str
    port: int
    host: str = ""

    @property
    def url(self) -> str:
        """Return the address for clients."""
        return f"{self.protocol}://{self.host or '*'}:{self.port}"

    @property
    def text(self) -> str:
        """Return the endpoint for people: ``simrs at https://simrs.example:443``."""
        return f"{self.service} at {self.url}"


def parse_config(text: str) -> Iterator[Endpoint]:
    """Yield the endpoints in a configuration that ``manifest.generated.balancer.haproxy`` has written."""
    redirected = {*_REDIRECT.findall(text)}
    for port, section in _FRONTEND.findall(text):
        protocol = "https" if f"bind :{port} ssl" in section else "http"
        for service in _TCP.findall(section):
            yield Endpoint(service=service, protocol="tcp", port=int(port))
        for service, host in _CHOICE.findall(section):
            yield Endpoint(service=service, protocol=protocol, port=int(port), host=host)
            if port == "443" and host in redirected:
                yield Endpoint(service=service, protocol="http", port=80, host=host)


def ended(old: tuple[Endpoint, ...], config: str) -> list[Endpoint]:
    """Return the endpoints that a new configuration lacks, although it has their services."""
    new = {*parse_config(config)}
    services = {one.service for one in new}
    return [
        one for one in old if one.service in services and not new & {one, replace(one, host="")}
    ]
