"""Run Prometheus and Alertmanager on this machine, with the example files in ``prometheus/``."""

import shutil
import socket
import subprocess
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import field
from pathlib import Path

import yaml

from qlop.cli.demo import demo_signals
from qlop.cli.printing.terminal import CommandError
from qlop.cli.shipped_files import shipped_file
from qlop.model.value_class import value_class

_PROGRAMS = {
    "prometheus": ("prometheus",),
    "prometheus-alertmanager": ("prometheus-alertmanager", "alertmanager"),
}
"""The names of the program in each Debian package. Other systems use the second name."""

LATE_ALERTS = frozenset({"QlopBackupMissing", "QlopDumpTooOld", "QlopGuestsNotReady"})
"""These alerts keep their waiting time, because their causes are normal in a new cluster."""
_OF_EXPORTERS = frozenset({"QlopExporterDown", "QlopExportersNotScraped"})


@value_class
class Changes:
    """How the configuration differs from the examples."""

    interval: str = "5s"
    """The time between scrapes, evaluations and notifications."""
    wait: str = "20s"
    """How long the cause of an alert must last."""
    after_start: str = "20s"
    """How long alerts are kept after a start of the daemon."""
    receiver: Mapping[str, object] = field(default_factory=dict)
    """The settings of every receiver. By default nothing is sent."""
    scrapes_guests: bool = False
    """The addresses of simulated guests may belong to real machines, so the default is no."""


@value_class
class Monitoring:
    """The URLs of both servers, and their processes by the path of the log."""

    prometheus: str
    alertmanager: str
    processes: Mapping[Path, subprocess.Popen[bytes]]

    def failure(self) -> str:
        """Return the end of the log of a server that has ended, empty while both run."""
        for log, process in self.processes.items():
            if process.poll() is not None:
                return f"{log.stem} ended by itself:\n{log.read_text(errors='replace')[-1500:]}"
        return ""


def programs() -> list[str]:
    """Return the paths of Prometheus and Alertmanager.

    Raises:
        CommandError: if one is not installed.
    """
    found = {
        package: next(filter(None, map(shutil.which, names)), "")
        for package, names in _PROGRAMS.items()
    }
    if missing := [package for package, path in found.items() if not path]:
        raise CommandError(
            f"--monitoring requires {' and '.join(missing)}.",
            f"As root: apt-get install --no-install-recommends {' '.join(missing)}",
        )
    return list(found.values())


@contextmanager
def running(directory: Path, daemon: str, changes: Changes) -> Iterator[Monitoring]:
    """Run both servers on free ports, for the daemon at ``host:port``."""
    prometheus, alertmanager = programs()
    first, second = _free_addresses()
    directory.mkdir(parents=True, exist_ok=True)
    for name, content in {
        "prometheus.yml": _prometheus_config(daemon, second, changes),
        "qlop-alerts.yaml": _rules(changes),
        "alertmanager.yml": _alertmanager_config(changes),
    }.items():
        (directory / name).write_text(yaml.safe_dump(content, sort_keys=False), encoding="utf-8")
    commands = {
        "prometheus": (first, [prometheus, "--storage.tsdb.path=series"]),
        "alertmanager": (
            second,
            [alertmanager, "--storage.path=alerts", "--cluster.listen-address="],
        ),
    }
    with ExitStack() as stack:
        processes = {}
        for name, (address, command) in commands.items():
            log = directory / f"{name}.log"
            options = [f"--config.file={name}.yml", f"--web.listen-address={address}"]
            processes[log] = stack.enter_context(_process([*command, *options], log))
        yield Monitoring(
            prometheus=f"http://{first}", alertmanager=f"http://{second}", processes=processes
        )


def _free_addresses() -> list[str]:
    anywhere = ("127.0.0.1", 0)
    with socket.create_server(anywhere) as first, socket.create_server(anywhere) as second:
        return [f"127.0.0.1:{server.getsockname()[1]}" for server in (first, second)]


def _example(name: str) -> str:
    return shipped_file(f"prometheus/{name}").read_text(encoding="utf-8")


def _prometheus_config(daemon: str, alertmanager: str, changes: Changes) -> object:
    text = _example("prometheus.yml").replace("127.0.0.1:9093", alertmanager)
    config = yaml.safe_load(text.replace("127.0.0.1:9650", daemon))
    config["global"] = dict.fromkeys(("scrape_interval", "evaluation_interval"), changes.interval)
    own, guests = config["scrape_configs"]
    guests["http_sd_configs"][0]["refresh_interval"] = changes.interval
    config["scrape_configs"] = [own, guests] if changes.scrapes_guests else [own]
    return config


def _rules(changes: Changes) -> object:
    (group,) = yaml.safe_load(_example("alerts.yaml"))["groups"]
    if not changes.scrapes_guests:
        group["rules"] = [
            rule for rule in group["rules"] if rule.get("alert") not in _OF_EXPORTERS
        ]
    for rule in group["rules"]:
        if "record" in rule:
            rule["expr"] = rule["expr"].replace("5m", changes.after_start)
        elif "for" in rule and rule["alert"] not in LATE_ALERTS:
            rule["for"] = changes.wait
    return {"groups": [group]}


def _alertmanager_config(changes: Changes) -> object:
    config = yaml.safe_load(_example("alertmanager.yml"))
    config["route"] |= dict.fromkeys(("group_wait", "group_interval"), changes.interval)
    config["receivers"] = [
        {"name": one["name"], **changes.receiver} for one in config["receivers"]
    ]
    return config


@contextmanager
def _process(command: list[str], log: Path) -> Iterator[subprocess.Popen[bytes]]:
    with ExitStack() as at_end:
        with log.open("ab") as output, demo_signals.delayed():
            process = subprocess.Popen(  # noqa: S603  # constant commands
                command, cwd=log.parent, stdin=subprocess.DEVNULL, stdout=output, stderr=output
            )
            at_end.callback(process.wait)
            at_end.callback(process.kill)  # Both servers recover their data after this.
        yield process
