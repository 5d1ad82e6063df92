"""Read from the generated files of a load balancer the settings on which its users depend.

The files in the guest are the only record of what is in use. So a lost journal, or a guest from a
backup, hides no change. ``balancer_endpoints`` reads where clients connect.
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from enum import Enum
from hashlib import sha256

from qlop.model.guest import balancer_endpoints

ON, OFF = "on", "off"


class Key(Enum):
    """The keys of manifests whose changes can cut users off."""

    PORT = "publish.port"
    STICKY = "publish.sticky"
    TIMEOUT = "publish.timeout"
    LINES = "publish.haproxy"
    ACME = "publish.tls.acme"
    WAF = "publish.waf"
    WAF_MODE = "publish.waf.mode"
    PARANOIA = "publish.waf.paranoia"
    MAX_BODY = "publish.waf.maxBody"
    EXCEPTIONS = "publish.waf.exceptions"
    ADDRESS = "address"
    INTERFACE = "interface"
    DIRECTORY = "acme.directory"


@dataclass(frozen=True, slots=True, kw_only=True)
class Setting:
    """A value in a file. ``service`` is empty for the balancer itself. A list has only digests."""

    service: str
    key: Key
    value: str


_NUMBER = "([0-9]{1,20})"
_BACKEND = re.compile(r"^backend ([\w-]+)\n((?:  .*\n)+)", re.MULTILINE)
_WAF_SERVICE = re.compile(r"^# service ([\w-]+) \S+ (report|block) ", re.MULTILINE)
_EXCEPTION = re.compile(
    r"""^  modsecurity_rules 'SecRule \S+ "@rx (\S+)" "(\S+)"';$""", re.MULTILINE
)
_OF_BALANCER = {
    "/etc/keepalived/keepalived.conf": {
        Key.ADDRESS: r"^  virtual_ipaddress \{\n    (\S{1,40})$",
        Key.INTERFACE: r"^  interface (\S{1,40})$",
    },
    "/etc/qlop-guest/acme.sh": {Key.DIRECTORY: r" --server (\S+)"},
}


def parse_file(path: str, data: bytes) -> tuple[Setting, ...]:
    """Return the settings in a file that ``manifest.generated`` has generated."""
    found: Iterator[tuple[str, Key, str | None]]
    if path == "/etc/haproxy/haproxy.cfg":
        found = _of_routes(data.decode(errors="replace"))
    elif path.startswith("/etc/qlop-guest/waf/"):
        found = _of_waf(data.decode(errors="replace"))
    else:
        patterns = _OF_BALANCER.get(path, {}).items()
        found = (("", key, _first(one, data.decode(errors="replace"))) for key, one in patterns)
    return tuple(
        Setting(service=service, key=key, value=value)
        for service, key, value in found
        if value is not None
    )


def port_of(settings: Sequence[Setting], service: str) -> int | None:
    """Return ``publish.port`` of a service, None if the settings lack it."""
    ports = (one.value for one in settings if (one.service, one.key) == (service, Key.PORT))
    return next(map(int, ports), None)


def _of_routes(config: str) -> Iterator[tuple[str, Key, str | None]]:
    hosts = {str(one.service): one.host for one in balancer_endpoints.parse_config(config)}
    acme_hosts = {*re.findall(r" crt /etc/haproxy/qlop-certificates/(\S+)", config)}
    filtered = {*re.findall(r"^backend ([\w-]+)\.waf$", config, re.MULTILINE)}
    for service, section in _BACKEND.findall(config):
        own, _, rest = section.partition("  default-server ")
        lines, _, slots = rest.partition("\n")[2].rpartition("  server-template replica-")
        yield service, Key.PORT, _first(rf"\A[^:\n]*:{_NUMBER} ", slots)
        yield service, Key.STICKY, ON if "  balance source\n" in own else OFF
        yield service, Key.TIMEOUT, _first(rf"^  timeout server {_NUMBER}s$", own)
        yield service, Key.LINES, _digest(lines)
        yield service, Key.ACME, ON if hosts.get(service) in acme_hosts else OFF
        yield service, Key.WAF, ON if service in filtered else OFF


def _of_waf(text: str) -> Iterator[tuple[str, Key, str | None]]:
    if (found := _WAF_SERVICE.search(text)) is None:
        return
    service, mode = found.groups()
    yield service, Key.WAF_MODE, mode
    yield service, Key.MAX_BODY, _first(rf"^  client_max_body_size {_NUMBER};$", text)
    if mode == "block":  # Otherwise the rules refuse nothing.
        yield service, Key.PARANOIA, _first(rf"paranoia_level={_NUMBER}", text)
        exceptions = (
            _digest(f"{path} {action}")
            for path, actions in _EXCEPTION.findall(text)
            for action in actions.split(",ctl:")[1:]
        )
        yield service, Key.EXCEPTIONS, " ".join(sorted(exceptions))


def _first(pattern: str, text: str) -> str | None:
    found = re.search(pattern, text, re.MULTILINE)
    return found[1] if found else None


def _digest(text: str) -> str:
    """Return a digest instead of text, into which a person may have written a secret."""
    return sha256(text.encode()).hexdigest()[:12]
