"""Answer ``systemctl`` and ``journalctl``. Dependencies, timers and sandboxes are ignored."""

import contextlib
import fnmatch
import getopt
import os
import signal
import threading
from collections.abc import Mapping, Sequence

from pvesim.real.inside import unit_file
from pvesim.real.inside.service import LOGS, Service
from pvesim.real.inside.unit_file import ENABLED, FOLDERS, LOCAL, UnitFile

Answer = tuple[int, str, str]
"""Exit status, output and errors of a program."""

DONE: Answer = (0, "", "")
REBOOT, POWER_OFF = 10, 11
"""Exit statuses of the init process."""

_OPTIONS = (
    *("all", "force", "full", "no-block", "no-legend", "no-pager", "now", "plain", "quiet"),
    *("runtime", "system", "value", "wait", "lines=", "output=", "property=", "signal="),
    *("since=", "state=", "type=", "unit=", "kill-whom="),
)
_LONG = {"-p": "property", "-q": "quiet", "-s": "signal", "-u": "unit", "-n": "lines"}
_JOBS = ("start", "stop", "restart", "reload", "reload-or-restart")
_JOBS_IF_ACTIVE = ("try-restart", "try-reload-or-restart")
_ANSWER_S = 0.3
"""Time in which the caller of ``reboot`` gets its answer."""


class Services:
    """All services of a machine."""

    def __init__(self) -> None:
        self._known: dict[str, Service] = {}

    def start_enabled(self) -> None:
        """Start the enabled services, in the order in which they were enabled."""
        for link in sorted(ENABLED.glob("*"), key=lambda link: link.lstat().st_mtime_ns):
            self.systemctl(["start", link.name])

    def stop_all(self) -> None:
        """Stop all services."""
        self.systemctl(["stop", *reversed(self._known)])

    def systemctl(self, arguments: Sequence[str]) -> Answer:
        """Run ``systemctl``."""
        options, words = _parse(arguments)
        verb, *names = words or ["list-units"]
        if verb in {"reboot", "poweroff"}:
            threading.Timer(_ANSWER_S, self._halt, [verb]).start()
            return DONE
        if verb == "is-system-running":
            return 0, "running\n", ""
        if verb in {"list-units", "list-unit-files"}:
            return 0, self._listing(verb, names or ["*"], options), ""
        answers = [self._apply(verb, unit_file.full_name(name), options) for name in names]
        statuses, outs, errors = zip(*answers or [DONE], strict=True)
        status = min(statuses) if verb.startswith("is-") else max(statuses)
        return status, "" if "quiet" in options else "".join(outs), "".join(errors)

    def _halt(self, verb: str) -> None:
        self.stop_all()
        os._exit(REBOOT if verb == "reboot" else POWER_OFF)

    def _listing(self, verb: str, patterns: Sequence[str], options: Mapping[str, str]) -> str:
        if verb == "list-units":
            rows = [
                (name, "loaded", service.state, _sub_state(service), name)
                for name, service in self._known.items()
                if service.state != "inactive"
            ]
        else:
            names = {file.name for folder in FOLDERS for file in folder.glob("*.service")}
            rows = [(name, _enablement(name), "-", "", "") for name in names]
        return "".join(
            " ".join(row).strip() + "\n"
            for row in sorted(rows)
            if any(fnmatch.fnmatch(row[0], pattern) for pattern in patterns)
            and set(options.get("state", row[1]).split(",")) & set(row)
        )

    def _apply(self, verb: str, name: str, options: Mapping[str, str]) -> Answer:
        service, unit = self._known.setdefault(name, Service(name)), UnitFile(name)
        if (answer := _query(verb, service, unit, options)) is not None:
            return answer
        if unit.path is None and verb not in {"mask", "unmask"}:
            return 5, "", f"Failed to {verb} {name}: Unit {name} not found.\n"
        if unit.is_masked and verb in {"start", "restart", "reload-or-restart", "enable"}:
            return 1, "", f"Failed to {verb} {name}: Unit {name} is masked.\n"
        if verb in {"enable", "disable", "mask", "unmask"}:
            _link(verb, name, unit)
            if "now" not in options:
                return DONE
            verb = "start" if verb == "enable" else "stop"
        if verb == "kill" and service.pid:
            number = options.get("signal", "TERM").removeprefix("SIG")
            os.killpg(service.pid, int(getattr(signal, f"SIG{number}", number)))
            return DONE
        if verb == "reset-failed":
            return _job("stop", service, unit) if service.state == "failed" else DONE
        if "no-block" in options:
            threading.Thread(target=_job, args=(verb, service, unit)).start()
            return DONE
        return _job(verb, service, unit)


def journalctl(arguments: Sequence[str]) -> Answer:
    """Run ``journalctl``: print the output of services."""
    options, _ = _parse(arguments)
    lines = []
    for name in options.get("unit", "*").split(","):
        for file in sorted(LOGS.glob(unit_file.full_name(name))):
            lines += file.read_text(encoding="utf-8", errors="replace").splitlines(keepends=True)
    return 0, "".join(lines[-int(options.get("lines", 0)) :]), ""


def _parse(arguments: Sequence[str]) -> tuple[dict[str, str], list[str]]:
    pairs, words = getopt.gnu_getopt(list(arguments), "abeflqxn:o:p:s:t:u:", list(_OPTIONS))
    options: dict[str, str] = {}
    for option, value in pairs:
        key = _LONG.get(option, option.lstrip("-"))
        options[key] = f"{options[key]},{value}" if key in options else value
    return options, words


def _job(verb: str, service: Service, unit: UnitFile) -> Answer:
    if verb not in _JOBS + _JOBS_IF_ACTIVE:
        return 1, "", f"Unknown command verb {verb}.\n"
    with service.lock:
        is_active = service.state == "active"
        if verb in _JOBS_IF_ACTIVE and not is_active:
            return DONE
        try:
            if verb == "reload" or ("reload" in verb and is_active and unit.values("ExecReload")):
                service.reload()
                return DONE
            if verb != "start":
                service.stop()
            if verb != "stop":
                service.start()
        except OSError as error:
            return 1, "", f"Job for {service.name} failed because {error}.\n"
    return DONE


def _link(verb: str, name: str, unit: UnitFile) -> None:
    link = (ENABLED if verb in {"enable", "disable"} else LOCAL) / name
    if verb in {"enable", "mask"}:
        with contextlib.suppress(FileExistsError):
            link.symlink_to(str(unit.path) if verb == "enable" else os.devnull)
    elif link.is_symlink():
        link.unlink()


def _query(
    verb: str, service: Service, unit: UnitFile, options: Mapping[str, str]
) -> Answer | None:
    """Answer a command that changes nothing. None for all other commands."""
    state, enablement = service.state, _enablement(service.name)
    match verb:
        case "is-active":
            return 0 if state == "active" else 3, f"{state}\n", ""
        case "is-failed":
            return int(state != "failed"), f"{state}\n", ""
        case "is-enabled" if unit.path:
            return int(enablement != "enabled"), f"{enablement}\n", ""
        case "cat" if unit.path:
            return 0, unit.text, ""
        case "status" if unit.path:
            log = journalctl(["-n10", "-u", service.name])[1]
            return 0 if state == "active" else 3, f"{service.name}\n  Active: {state}\n{log}", ""
        case "show":
            facts = {
                "Id": service.name,
                "LoadState": enablement if enablement in {"masked", "not-found"} else "loaded",
                "ActiveState": state,
                "SubState": _sub_state(service),
                "UnitFileState": enablement if unit.path else "",
                "MainPID": service.pid,
                "ExecMainStatus": service.status,
                "Result": "exit-code" if state == "failed" else "success",
            }
            wanted = options.get("property", ",".join(facts)).split(",")
            form = "{1}\n" if "value" in options else "{0}={1}\n"
            return 0, "".join(form.format(*row) for row in facts.items() if row[0] in wanted), ""
        case _:
            return None


def _enablement(name: str) -> str:
    unit = UnitFile(name)
    if unit.path is None or unit.is_masked:
        return "masked" if unit.is_masked else "not-found"
    return "enabled" if (ENABLED / name).is_symlink() else "disabled"


def _sub_state(service: Service) -> str:
    active = "running" if service.pid else "exited"
    return {"active": active, "inactive": "dead"}.get(service.state, service.state)
