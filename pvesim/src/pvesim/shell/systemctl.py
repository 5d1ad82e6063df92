"""Simulate ``systemctl`` of Debian 12 for the services of a guest."""

from pvesim.core.software import App, Os, Unit, UnitState
from pvesim.guests import files, power, units
from pvesim.shell import effects, packages
from pvesim.shell.session import Session, Streams

_NOT_RUNNING = 3
_UNKNOWN = 4
_NOT_FOUND = 5
_SHOWN = {UnitState.HUNG: "active"}
_CHANGES = {
    "start",
    "stop",
    "restart",
    "try-restart",
    "reload",
    "reload-or-restart",
    "kill",
    "enable",
}


def systemctl(session: Session, arguments: list[str], streams: Streams) -> int:
    """Run ``systemctl``, and return its exit status."""
    options = {word for word in arguments if word.startswith("-")}
    words = [
        word
        for at, word in enumerate(arguments)
        if not word.startswith("-") and arguments[at - 1 : at] != ["-p"]
    ]
    verb, names = (words[0], words[1:]) if words else ("list-units", [])
    quiet = bool(options & {"-q", "--quiet"})
    match verb:
        case "is-active" | "is-failed":
            return _print_states(session, verb, names, Streams() if quiet else streams)
        case "is-enabled":
            return _print_enabled(session, names, streams)
        case "is-system-running":
            return _print_system(session, streams)
        case "status" | "show":
            return _print_status(session, verb, arguments, names, streams)
        case "poweroff" | "halt":
            effects.power_off(session)
            return 0
        case "reboot":
            effects.reboot(session)
            return 0
        case "daemon-reload" | "reset-failed" | "list-units" | "mask":
            _load_unit_files(session)
            return 0
        case _ if verb in _CHANGES:
            return max((_change(session, verb, name, streams) for name in names), default=1)
        case _:
            streams.complain(f"Unknown command verb '{verb}'.")
            return 1


def _load_unit_files(session: Session) -> None:
    for name in files.listing(session.world, session.guest, "/etc/systemd/system"):
        is_unit = name.endswith((".service", ".timer")) and not name.startswith(".")
        if is_unit and units.find(session.world, session.guest, name) is None:
            units.install(session.world, session.guest, Unit(name=name))


def _word(session: Session, unit: Unit | None) -> str:
    if unit is None:
        return "inactive"
    state = units.state(session.guest, unit)
    return _SHOWN.get(state, state.value)


def _print_states(session: Session, verb: str, names: list[str], streams: Streams) -> int:
    found = [_word(session, units.find(session.world, session.guest, name)) for name in names]
    for state in found:
        streams.write(f"{state}\n")
    if verb == "is-failed":
        return 0 if "failed" in found else 1
    return 0 if "active" in found else _NOT_RUNNING


def _print_enabled(session: Session, names: list[str], streams: Streams) -> int:
    status = 0
    for name in names:
        if units.find(session.world, session.guest, name) is None:
            full = units.full_name(name)
            streams.complain(
                f"Failed to get unit file state for {full}: No such file or directory"
            )
            status = 1
        else:
            streams.write("enabled\n")
    return status


def _print_system(session: Session, streams: Streams) -> int:
    found = units.all_of(session.world, session.guest)
    is_degraded = any(units.state(session.guest, unit) is UnitState.FAILED for unit in found)
    streams.write("degraded\n" if is_degraded else "running\n")
    return int(is_degraded)


def _print_status(
    session: Session, verb: str, arguments: list[str], names: list[str], streams: Streams
) -> int:
    status = 0
    for name in names:
        unit, full = units.find(session.world, session.guest, name), units.full_name(name)
        word = _word(session, unit)
        if verb == "show":
            prefix = "" if "--value" in arguments else "ActiveState="
            streams.write(f"{prefix}{word}\n")
        elif unit is None:
            streams.complain(f"Unit {full} could not be found.")
            status = _UNKNOWN
        else:
            mark, more = ("*", "running") if word == "active" else ("x", "dead")
            streams.write(f"{mark} {full}\n     Loaded: loaded\n     Active: {word} ({more})\n")
            status = status or (0 if word == "active" else _NOT_RUNNING)
    return status


def _change(session: Session, verb: str, name: str, streams: Streams) -> int:
    """Start, stop or restart a service, and wait for the end."""
    full = units.full_name(name)
    unit = units.find(session.world, session.guest, name)
    is_agent = full == units.full_name(packages.AGENT)
    if unit is None or (is_agent and power.installed(session.world, session.guest).os is Os.PLAIN):
        streams.complain(f"Failed to {verb} {full}: Unit {full} not found.")
        return _NOT_FOUND
    if verb == "reload":
        streams.complain(
            f"Failed to reload {full}: Job type reload is not applicable for unit {full}."
        )
        return 1
    is_active = _word(session, unit) == "active"
    if verb in {"stop", "kill"}:
        session.set_unit(unit.name, UnitState.INACTIVE)
        return 0
    if is_agent and verb in {"start", "restart"}:
        effects.start_agent(session)
    if (verb in {"start", "enable"} and is_active) or (verb == "try-restart" and not is_active):
        return 0
    session.set_unit(unit.name, UnitState.INACTIVE)
    session.seconds += session.world.spec.timing.unit_start_s
    session.set_unit(unit.name, None)
    if unit.app is App.DOWN:
        streams.complain(
            f"Job for {full} failed because the control process exited with error code.\n"
            f'See "systemctl status {full}" and "journalctl -xeu {full}" for details.'
        )
        return 1
    return 0
