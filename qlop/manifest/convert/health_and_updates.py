"""Convert health checks, rollouts and rollbacks to the model, with defaults."""

import re
from collections import Counter
from collections.abc import Mapping
from dataclasses import replace
from datetime import timedelta
from hashlib import sha256
from typing import Any

from qlop.manifest.convert import devices, secrets
from qlop.manifest.schema import maintenance_windows
from qlop.manifest.schema.guest import health_and_updates
from qlop.manifest.schema.service import ServiceSpec
from qlop.model.desired.change_policy import ReplacementOrder, Rollback, RollbackMode, Update
from qlop.model.features.healing import HealingMode, HealingRule, HealingStep, StepKind
from qlop.model.guest import health
from qlop.model.guest.health import Check
from qlop.model.guest.protocols import PROTOCOLS, Protocol
from qlop.model.times.windows import Window

_NOT_IN_FINGERPRINT = {
    "allow_from",
    "access",
    "profiles",
    "replicas",
    "vmid",
    "vmid_range",
    "tags",
    "description",
    "placement",
    "on_boot",
    "publish",
    "startup",
    "changes",
    "windows",
    "exporters",
    "load_test",
    "update",
    "depends_on",
    "backup",
    "survive",
    "ha",
    "replication",
    "os_updates",
    "grow_filesystems",
    "provision",  # Its digest is added later.
}
"""Settings that do not change the guests themselves."""

_PROGRAM_INTERVAL = timedelta(seconds=30)
"""Each such check is several calls of PVE, or a login."""
_PROGRAM = re.compile(r"\s*(?:[\w./-]*/)?([\w.-]+)(?:\s|$)")
"""Arguments and variables may be passwords, so only the program is in the name of a check."""


def checks(spec: ServiceSpec) -> tuple[Check, ...]:
    """Return the checks that decide. Rules find a check by its name, so these differ."""
    found, names = [*map(converted_check, _deciding(spec))], Counter[str]()
    for position, check in enumerate(found):
        if isinstance(check, health.ProgramCheck):
            names[check.name] += 1
            if names[check.name] > 1:
                found[position] = replace(check, name=f"{check.name} ({names[check.name]})")
    return tuple(found)


def reported_checks(spec: ServiceSpec) -> tuple[health.NetworkCheck, ...]:
    """Return the checks that only report."""
    found = (converted_check(part) for part in spec.health or () if part.report_only)
    return tuple(check for check in found if isinstance(check, health.NetworkCheck))


def _deciding(spec: ServiceSpec) -> list[health_and_updates.Check]:
    return [part for part in spec.health or () if not part.report_only]


def healing(spec: ServiceSpec, known: Mapping[str, Window], zone: str) -> tuple[HealingRule, ...]:
    """Return the healing rules of a service. ``known`` are the windows of the cluster."""
    return tuple(
        _healing_rule(part.heal, check, maintenance_windows.chosen_windows(closed, known, zone))
        for part, check in zip(_deciding(spec), checks(spec), strict=True)
        if part.heal is not None
        for closed in (part.heal.not_during or (),)
    )


def _healing_rule(
    part: health_and_updates.Heal, check: Check, not_during: tuple[Window, ...]
) -> HealingRule:
    steps = []
    if part.restart_unit is not None:
        unit = part.restart_unit if "." in part.restart_unit else f"{part.restart_unit}.service"
        steps.append(HealingStep(kind=StepKind.RESTART_UNIT, unit=unit))
    if part.restart:
        steps.append(HealingStep(kind=StepKind.RESTART))
    if part.reset:
        steps.append(HealingStep(kind=StepKind.RESET))
    return HealingRule(
        check=health.check_text(check),
        steps=tuple(steps),
        wait=check.start_period + check.failures * (check.interval + check.timeout),
        mode=HealingMode(part.mode or "observe"),
        not_during=not_during,
        uses_network=isinstance(check, health.NetworkCheck),
    )


def update(spec: ServiceSpec) -> Update:
    """Return how changes are rolled out to the guests of a service."""
    part, default = spec.update or health_and_updates.Update.with_defaults(), Update()
    pause, ready = part.pause_after_canary, part.ready_after
    return Update(
        batch_size=part.batch_size or default.batch_size,
        canary=part.canary or default.canary,
        pause_after_canary=default.pause_after_canary if pause is None else pause,
        max_unavailable=(
            default.max_unavailable if part.max_unavailable is None else part.max_unavailable
        ),
        progress_deadline=part.progress_deadline or default.progress_deadline,
        ready_after=default.ready_after if ready is None else ready,
        order=ReplacementOrder(part.order) if part.order is not None else default.order,
    )


def rollback(spec: ServiceSpec) -> Rollback:
    """Return what happens after a bad change."""
    part, default = spec.rollback or health_and_updates.Rollback.with_defaults(), Rollback()
    return Rollback(
        mode=RollbackMode(part.mode or "none"),
        memory=bool(part.memory),
        disks=bool(part.disks),
        watch=part.watch or default.watch,
    )


def fingerprint(spec: ServiceSpec, secret_versions: Mapping[str, str]) -> str:
    """Return eight hexadecimal digits that identify the configuration of a service's guests.

    qlop uses them to remember a bad change. Tags, notes and similar settings are not included, so
    that the same change with other tags is still the same.
    """
    left_out: dict[str, Any] = {
        **dict.fromkeys(_NOT_IN_FINGERPRINT, True),
        "health": {"__all__": {"heal"}},
        "source": {"clone": {"follow"}},
    }
    stated = {
        position: {"address", "gateway", "address6", "gateway6"}
        for position, network in enumerate(spec.networks or ())
        if devices.states_address(spec, network)
    }
    if stated:
        left_out["networks"] = stated
    if any(part.report_only for part in spec.health or ()):
        spec = spec.model_copy(update={"health": _deciding(spec) or None})
    meaning = spec.model_dump_json(exclude_none=True, exclude=left_out) + "".join(
        secret_versions.values()
    )
    return sha256(meaning.encode()).hexdigest()[:8]


def converted_check(part: health_and_updates.Check) -> Check:
    """Return one check with its defaults."""
    default = health.RunningCheck()
    timing: dict[str, Any] = {
        "interval": part.interval or default.interval,
        "timeout": part.timeout or default.timeout,
        "failures": part.failures or default.failures,
        "successes": part.successes or default.successes,
        "start_period": default.start_period if part.start_period is None else part.start_period,
    }
    slower: dict[str, Any] = timing | {"interval": part.interval or _PROGRAM_INTERVAL}
    if part.query is not None:
        return health.QueryCheck(**slower, sql=part.query)
    if part.command is not None:
        words = part.command if len(part.command) > 1 else ("sh", "-ec", *part.command)
        program = _PROGRAM.match(part.command[0])
        name = f"command {program[1]}" if program else "command"
        return health.CommandCheck(**slower, words=tuple(words), name=name)
    over_network: dict[str, Any] = timing | {"card": part.card or ""}
    if part.protocol is not None:
        protocol = Protocol(part.protocol.name)
        return health.ProtocolCheck(
            **over_network,
            protocol=protocol,
            port=part.protocol.port or PROTOCOLS[protocol].port,
            host=part.protocol.host or "",
            verify=part.protocol.verify is not False,
        )
    if part.http is not None:
        low, high = part.http.status or (200, 399)
        return health.HttpCheck(
            **over_network,
            contains=part.http.contains or "",
            port=part.http.port,
            path=part.http.path or "/",
            scheme=part.http.scheme or "http",
            lowest=low,
            highest=high,
            host=part.http.host or "",
            verify=part.http.verify is not False,
            headers=tuple(map(secrets.header, part.http.headers or ())),
        )
    if part.tcp is not None:
        return health.TcpCheck(**over_network, port=part.tcp.port)
    kind = health.AgentCheck if part.agent is not None else health.RunningCheck
    return kind(**timing)
