"""Check the health checks, rollouts and rollbacks of a service."""

from collections.abc import Iterator
from typing import NamedTuple

from qlop.manifest.convert import health_and_updates
from qlop.manifest.inherit.resolve import ValueOrigins
from qlop.manifest.schema.guest.health_and_updates import Check
from qlop.manifest.schema.service import ServiceSpec
from qlop.manifest.yaml.positions import Path
from qlop.model.desired.change_policy import RollbackMode
from qlop.model.guest.health import RunningCheck
from qlop.model.guest.protocols import MYSQL_PORT, Protocol
from qlop.model.messages.finding import Finding, Severity
from qlop.model.units import format_span


def check_health_and_updates(origins: ValueOrigins, spec: ServiceSpec) -> Iterator[Finding]:
    """Yield the errors in health checks, rollouts and rollbacks."""
    for position, check in enumerate(spec.health or ()):
        yield from _check_check(origins, spec, check, position)
    yield from _check_update(origins, spec)
    yield from _check_rollback(origins, spec)
    for position, name in enumerate(spec.depends_on or ()):
        if name == origins.entry.name:
            path: Path = ("dependsOn", position)
            yield origins.error(path, "itself", "dependsOn names the service itself")


def _check_check(
    origins: ValueOrigins, spec: ServiceSpec, check: Check, position: int
) -> Iterator[Finding]:
    path: Path = ("health", position)
    types = kinds_of(check)
    if len(types) != 1:
        message = (
            "a check needs exactly one of running, agent, tcp, protocol, http, command and query,"
            f" not {' and '.join(types) or 'none'}"
        )
        hint = "for several checks, write several entries"
        yield origins.error(path, "one-check", message, hint)
        return
    if check.agent and spec.type == "container":
        message = "a container has no guest agent"
        yield origins.error((*path, "agent"), "wrong-kind", message, "use tcp, http or running")
    if (check.agent or check.command) and spec.agent is not None and spec.agent.enabled is False:
        message = "the check uses the guest agent, which is disabled"
        yield origins.error((*path, *types), "contradiction", message, "write agent: true")
    if (program := check.command[0] if check.command else check.query) is not None:
        yield from _check_program(origins, spec, program, (*path, *types))
    for remark in check_network_keys(check):
        write = origins.error if remark.severity is Severity.ERROR else origins.warning
        yield write((*path, *remark.path), remark.code, remark.message, remark.hint)
    if (check.tcp or check.protocol or check.http or check.query) and not _has_address(spec):
        message = "the address of the guest is unknown: it has no fixed address and no agent"
        yield origins.warning(
            path, "no-address", message, "write its address in networks, or agent: true"
        )


def kinds_of(check: Check) -> list[str]:
    """Return the keys that say what a check does. A valid one has exactly one."""
    keys = ("running", "agent", "tcp", "protocol", "http", "command", "query")
    return [key for key in keys if getattr(check, key) is not None]


class Remark(NamedTuple):
    """A finding without its place in a file. ``path`` begins inside the check."""

    path: Path
    code: str
    message: str
    hint: str
    severity: Severity = Severity.ERROR


def check_network_keys(check: Check) -> Iterator[Remark]:
    """Yield what is wrong with the keys of checks over the network."""
    is_over_network = bool(check.tcp or check.protocol or check.http)
    for key, value in (("card", check.card), ("reportOnly", check.report_only)):
        if value and not is_over_network:
            message = f"{key} is only for tcp, protocol and http"
            yield Remark((key,), "no-effect", message, f"remove {key}")
    if check.report_only and check.heal is not None:
        message = "a check with reportOnly causes no healing"
        yield Remark(("reportOnly",), "contradiction", message, "remove reportOnly, or heal")
    if check.tcp is not None and check.tcp.port == MYSQL_PORT:
        message = (
            "MariaDB and MySQL block qlop's machine after 100 connections of a tcp check, and the"
            " check goes on passing"
        )
        hint = "remove it; a managed guest can have query: SELECT 1"
        yield Remark(("tcp", "port"), "harmful-check", message, hint, Severity.WARNING)
    if check.protocol is not None:
        protocol = Protocol(check.protocol.name)
        if check.protocol.host and protocol not in {Protocol.TLS, Protocol.DNS}:
            message = "host is only for tls and dns"
            yield Remark(("protocol", "host"), "no-effect", message, "remove host")
        if check.protocol.verify is not None and protocol is not Protocol.TLS:
            message = "verify is only for tls"
            yield Remark(("protocol", "verify"), "no-effect", message, "remove verify")


def _check_program(
    origins: ValueOrigins, spec: ServiceSpec, program: str, path: Path
) -> Iterator[Finding]:
    if not program.strip():
        hint = "write, for example, command: pg_isready or query: SELECT 1"
        yield origins.error(path, "missing", "an empty check would always pass", hint)
    if (spec.os_type or "").startswith("w"):
        message = "this check needs sh and timeout, which Windows lacks"
        yield origins.error(path, "wrong-kind", message, "use tcp, http or agent")


def _has_address(spec: ServiceSpec) -> bool:
    """Return whether the guests have fixed addresses, or PVE can find their addresses."""
    if spec.type == "container" or (spec.agent is not None and spec.agent.enabled is not False):
        return True
    return any(
        "/" in address
        for nic in spec.networks or ()
        for address in (*(nic.address or ()), *(nic.address6 or ()))
    )


def _check_update(origins: ValueOrigins, spec: ServiceSpec) -> Iterator[Finding]:
    canary = spec.update.canary if spec.update is not None else None
    if canary and canary >= (spec.replicas or 1):
        message = f"canary: {canary} covers all guests of the service"
        hint = "use more replicas, or a smaller canary"
        yield origins.warning(("update", "canary"), "no-effect", message, hint)


def _check_rollback(origins: ValueOrigins, spec: ServiceSpec) -> Iterator[Finding]:
    rollback = health_and_updates.rollback(spec)
    if rollback.mode is RollbackMode.NONE:
        return
    checks = health_and_updates.checks(spec)
    if all(isinstance(check, RunningCheck) for check in checks):
        message = (
            "no health check asks the application, so qlop keeps a change that breaks it, and"
            " deletes the snapshot"
        )
        hint = "add a check of the application, such as health: [{tcp: {port: 443}}]"
        if health_and_updates.reported_checks(spec):
            hint = "remove reportOnly from a check of the application"
        yield origins.warning(("rollback", "mode"), "no-effect", message, hint)
    for check in checks:
        if isinstance(check, RunningCheck):
            continue
        needed = check.start_period + check.failures * (check.interval + check.timeout)
        if rollback.watch < needed:
            message = (
                f"watch: {format_span(rollback.watch)} is too short: a check needs"
                f" {format_span(needed)} to fail (startPeriod, and failures times"
                " interval and timeout)"
            )
            hint = f"write watch: {format_span(needed)} or more"
            yield origins.error(("rollback", "watch"), "too-small", message, hint)
            return
