"""Install the systemd units that write for the daemon (``sources/write/receiver.py``)."""

import re
import stat
import sys
from pathlib import Path

from qlop.cli.printing.terminal import CommandError
from qlop.cli.setup import files, unit
from qlop.sources.write import receiver

SOCKET, SERVICE = "qlop-write.socket", "qlop-write@.service"
_SOCKET = """\
# Written by `qlop setup --keep`. To remove it: qlop setup --no-keep
[Unit]
Description=Socket through which qlop writes its manifests

[Socket]
ListenStream={path}
Accept=yes
MaxConnections=8
SocketUser=qlop
SocketMode=0600
RemoveOnStop=yes

[Install]
WantedBy=sockets.target
"""
_SERVICE = """\
# Written by `qlop setup --keep`. To remove it: qlop setup --no-keep
[Unit]
Description=One write to the manifests of qlop
CollectMode=inactive-or-failed

[Service]
{own}
User={owner.st_uid}
Group={owner.st_gid}
ReadWritePaths="{place}"
StandardInput=socket
StandardError=journal
RuntimeMaxSec=5min
UMask=0022
NoNewPrivileges=yes
PrivateDevices=yes
PrivateTmp=yes
ProtectControlGroups=yes
ProtectHome=yes
ProtectKernelTunables=yes
ProtectProc=invisible
ProtectSystem=strict
RestrictAddressFamilies=none
RestrictNamespaces=yes
SystemCallArchitectures=native
SystemCallErrorNumber=EPERM
SystemCallFilter=@system-service
"""
_FOR_GIT = """\
ExecStart=-git -c receive.denyNonFastForwards=true -c receive.denyDeletes=true \\
    -c receive.hideRefs=refs -c "receive.hideRefs=!{ref}" -c receive.fsckObjects=true \\
    -c receive.maxInputSize=32m -c receive.autogc=false -c core.fsync=all receive-pack "{place}"
ReadOnlyPaths="{place}/config" "-{place}/hooks"
CapabilityBoundingSet="""
_FOR_FILES = """\
ExecStart="{python}" -I -m qlop.sources.write.file_receiver "{place}"
ReadOnlyPaths="-{place}/.git"
# A file keeps its owner and its group.
CapabilityBoundingSet=CAP_CHOWN CAP_DAC_OVERRIDE
SupplementaryGroups=qlop
RestrictSUIDSGID=yes"""


def install(units: Path, place: Path, ref: str) -> None:
    """Let the daemon write to one branch of a repository, or without ``ref`` to a directory."""
    service = service_text(place, ref)
    remove(units)
    files.write(units / SERVICE, service, files.PUBLIC_MODE)
    socket = _SOCKET.format(path=receiver.socket_of(place, ref))
    files.write(units / SOCKET, socket, files.PUBLIC_MODE)
    unit.run("systemctl", "daemon-reload")
    unit.run("systemctl", "enable", "--now", SOCKET, remedy=f"journalctl -u {SOCKET}")


def remove(units: Path) -> None:
    """Take this right away."""
    if (units / SOCKET).exists():
        unit.run("systemctl", "disable", "--now", SOCKET)
        (units / SERVICE).unlink(missing_ok=True)
        (units / SOCKET).unlink()
        unit.run("systemctl", "daemon-reload")


def service_text(place: Path, ref: str) -> str:
    """Return the service. It runs as the owner of the place, and can write nowhere else.

    Raises:
        CommandError: if this would not work, or would give other users the rights of root.
    """
    check_name(place, ref)
    if ref:
        _check_repository(place)
    own = (_FOR_GIT if ref else _FOR_FILES).format(place=place, ref=ref, python=sys.executable)
    return _SERVICE.format(own=own, place=place, owner=place.stat())


def check_name(place: Path, ref: str = "") -> None:
    """Refuse a place that a service can't see, or whose name means something to systemd."""
    if not place.is_absolute() or any(map(place.resolve().is_relative_to, unit.HIDDEN)):
        raise CommandError(f"The service can't see {place}.", "Use a path below /srv.")
    if odd := re.search(r"""[\x00-\x1f"\\%$]""", f"{place}{ref}"):
        raise CommandError(
            f"The path or the branch of the manifests contains {odd[0]!r}.", "Rename it."
        )


def _check_repository(place: Path) -> None:
    if not (place / "objects").is_dir() or (place / "index").exists():
        raise CommandError(
            f"{place} is not a bare repository, so qlop does not push to it.",
            "Make one with `git clone --bare`, and write its path into git.url.",
        )
    if place.stat().st_uid != 0:
        return
    for path in filter(
        Path.exists, (place, place / "config", place / "hooks", *place.glob("hooks/*"))
    ):
        seen = path.stat()
        if seen.st_uid or seen.st_mode & (stat.S_IWOTH | (stat.S_IWGRP if seen.st_gid else 0)):
            raise CommandError(
                f"Other users can change {path}, and qlop's push would run their hooks as root.",
                f"Give the repository to one of these users: chown -R USER {place}",
            )
