"""Install and start the systemd service."""

import os
import shlex
import shutil
import subprocess
import sys
from dataclasses import field
from datetime import datetime
from pathlib import Path

from qlop.adapters.system import paths
from qlop.cli.printing.terminal import CommandError
from qlop.cli.settings import setting_text
from qlop.cli.setup import files
from qlop.cli.shipped_files import shipped_file
from qlop.model.value_class import value_class

UNIT = "qlop.service"
START_LIMIT_S = 240.0
"""The service is ready after its first cycle. systemd waits three minutes for it."""
_PROGRAM = "/opt/qlop/bin/qlop"
_SECRET = "/etc/qlop/api-token"  # noqa: S105 - a path
_URLS = (
    Path("/etc/qlop/notify-urls"),
    Path("/etc/qlop/uptime-kuma-url"),
    Path("/etc/qlop/uptime-kuma-alive-url"),
)
HIDDEN = ("/home", "/root", "/run/user", "/tmp", "/var/tmp")  # noqa: S108 - only compared
"""The service can't see these directories (``ProtectHome``, ``PrivateTmp``)."""


@value_class
class Installation:
    """Where the service is installed, and which files it uses."""

    config: Path
    secret: Path
    program: Path = field(default_factory=lambda: Path(sys.prefix) / "bin" / "qlop")
    units: Path = Path("/etc/systemd/system")
    groups: Path = Path("/etc/sysusers.d")
    packaged: Path = Path("/usr/lib/systemd/system") / UNIT
    """The unit of the Debian package."""

    @property
    def watch_file(self) -> Path:
        """Return the drop-in that makes the service a watcher."""
        return self.units / f"{UNIT}.d" / "watch.conf"


def obstacle(
    installation: Installation,
    booted: Path = Path("/run/systemd/system"),
    *,
    watches: bool = False,
) -> str:
    """Return why the service can't be installed here, empty if it can."""
    by_hand = "qlop run --watch" if watches else "qlop run"
    if watches and installation.config != paths.SETTINGS:
        by_hand += f" --config {shlex.quote(str(installation.config))}"
    if setting_text.find("simulated_network", installation.config, {}):
        start = by_hand if watches else "systemctl start qlop"
        return f"The cluster is simulated. In `qlop sim shell`, run: {start}"
    if not booted.is_dir() or shutil.which("systemctl") is None:
        return f"systemd is not running here. Start the daemon in another way: {by_hand}"
    for path in (installation.program, installation.config):
        hidden = [place for place in HIDDEN if path.resolve().is_relative_to(place)]
        if hidden:
            return (
                f"{path} is in {hidden[0]}, which the service can't see. Install qlop in /opt/qlop"
                " and use /etc/qlop (docs/install-by-hand.md)."
            )
    if not installation.program.is_file():
        return f"{installation.program} does not exist. Install qlop in /opt/qlop."
    if os.geteuid() != 0:
        return "Only root can install the service. Run this command again with sudo."
    return ""


def manages_guests(installation: Installation) -> bool:
    """Return whether the service runs or starts at boot, and is no watcher."""
    if installation.watch_file.exists():
        return False
    states = run("systemctl", "show", "--value", "--property=ActiveState,UnitFileState", "qlop")
    return not {"active", "activating", "enabled"}.isdisjoint(states.split())


def install(installation: Installation, now: datetime, *, watches: bool = False) -> Path | None:
    """Install and start the service. Return the copy of a unit that was replaced.

    Raises:
        CommandError: if systemd refuses the service, or it does not start.
    """
    if watches:
        start = f"[Service]\nExecStart=\nExecStart={installation.program} run --watch\n"
        files.write(installation.watch_file, start, files.PUBLIC_MODE)
    else:
        installation.watch_file.unlink(missing_ok=True)
    target = installation.units / UNIT
    text = unit_text(installation)
    copy = None
    if target.exists() and target.read_text(encoding="utf-8") != text:
        copy = files.keep_copy(target, now)
    if installation.packaged.exists() and installation.packaged.read_text("utf-8") == text:
        # Files in /etc would hide those of later versions of the package.
        target.unlink(missing_ok=True)
        (installation.groups / "qlop.conf").unlink(missing_ok=True)
    else:
        _write(installation)
    run("systemctl", "daemon-reload")
    run("systemctl", "stop", "qlop")  # An older unit has a dynamic user with the same name.
    run("systemd-sysusers")
    run("systemctl", "reenable", "qlop")
    run("systemctl", "restart", "qlop")
    return copy


def prepare(installation: Installation) -> None:
    """Write the unit if there is none, as the Debian package does. It is not enabled or started."""
    if not (installation.packaged.exists() or (installation.units / UNIT).exists()):
        _write(installation)
        run("systemctl", "daemon-reload")
        run("systemd-sysusers")


def _write(installation: Installation) -> None:
    files.write(installation.units / UNIT, unit_text(installation), files.PUBLIC_MODE)
    group = shipped_file("systemd/qlop.sysusers").read_text(encoding="utf-8")
    files.write(installation.groups / "qlop.conf", group, files.PUBLIC_MODE)


def unit_text(installation: Installation) -> str:
    """Return the unit for the paths of this installation."""
    text = shipped_file(f"systemd/{UNIT}").read_text(encoding="utf-8")
    text = text.replace(_PROGRAM, str(installation.program))
    text = text.replace(_SECRET, str(installation.secret))
    for usual in _URLS:
        if os.path.lexists(urls := installation.config.with_name(usual.name)):
            text = text.replace(str(usual), str(urls))
    if installation.config != paths.SETTINGS:
        line = f"Environment=QLOP_CONFIG={installation.config}\nStateDirectory="
        text = text.replace("StateDirectory=", line, 1)
    return text


def run(*command: str, remedy: str = "journalctl -u qlop -n 30") -> str:
    """Run a program, and return its output.

    Raises:
        CommandError: if it fails.
    """
    try:
        done = subprocess.run(  # noqa: S603 - no shell
            command,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            errors="replace",
            timeout=START_LIMIT_S,
            check=False,
        )
    except subprocess.TimeoutExpired:
        raise CommandError(f"`{' '.join(command)}` does not end.", remedy) from None
    if done.returncode != 0:
        reason = " ".join(done.stderr.split())
        raise CommandError(f"`{' '.join(command)}` failed: {reason}", remedy)
    return done.stdout.strip()
