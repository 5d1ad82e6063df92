"""Prepare qlop's machine for dumps: keys, settings, the folder, and the service."""

import contextlib
import os
import shutil
import socket
import struct
import subprocess
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Final

from qlop.adapters.remote.login import DEFAULT_PORT
from qlop.adapters.settings.connections import DumpSettings, GuestSshSettings
from qlop.adapters.system import atomic_file, paths
from qlop.cli.client import daemon_client
from qlop.cli.prepare.site import AGAIN, Site, Step
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.cli.settings import settings_yaml
from qlop.cli.setup import files, unit
from qlop.daemon.web import local_socket
from qlop.features.dumps.run.directory import missing_mount
from qlop.manifest.export.text import block_lines
from qlop.manifest.yaml.positions import Yaml
from qlop.model.desired.manifest_files import SourceFile

DROP_IN: Final = Path("/etc/systemd/system/qlop.service.d/dump-folders.conf")
_MOUNT_PACKAGES: Final = {"nfs": "nfs-common", "nfs4": "nfs-common", "cifs": "cifs-utils"}
_PEER: Final = struct.Struct("3i")


class OwnMachine:
    """The machine of the daemon. ``ssh`` and ``dumps`` are its settings after the steps."""

    def __init__(self, site: Site) -> None:
        self._site, settings = site, site.settings
        self._config = (site.wishes.config or paths.SETTINGS).absolute()
        beside = self._config.with_name
        self.ssh = settings.guest_ssh or GuestSshSettings(
            key_file=beside("guest-key"), known_hosts=beside("guest-known-hosts")
        )
        self.dumps = settings.dumps or DumpSettings(key_file=beside("dump-test.key"))
        with local_socket.connect(settings.socket_file, daemon_client.TIMEOUT_S) as connection:
            peer = connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _PEER.size)
        self._pid, self._uid, self._gid = _PEER.unpack(peer)
        if os.geteuid() not in {0, self._uid}:
            raise CommandError("Only root can give keys to the daemon.", "Use sudo.")

    def key_steps(self, what: str, file: Path, text: str) -> Iterator[Step]:
        """Yield the step after which the daemon can read a key. An existing key stays."""

        def store() -> None:
            if not os.path.lexists(file):
                files.write(file, text, files.SECRET_MODE)
            os.chown(file, self._uid, self._gid)

        if not file.exists():
            yield Step(f"Create {what}: {file}", store)
        elif not self._daemon_may("-r", file):
            yield Step(f"Let the daemon read {file}", store)

    def trust(self, address: str, host_keys: Iterable[str]) -> None:
        """Add the host keys of a guest to those that the daemon knows."""
        host = address if self.ssh.port == DEFAULT_PORT else f"[{address}]:{self.ssh.port}"
        _append(self.ssh.known_hosts, [f"{host} {key}" for key in host_keys])

    def folder_steps(self, folder: Path) -> Iterator[Step]:
        """Yield the steps after which the daemon's user can write into a folder.

        Raises:
            CommandError: if the folder can't be used.
        """
        if self._is_service() and any(map(folder.resolve().is_relative_to, unit.HIDDEN)):
            raise CommandError(f"The service can't see {folder}.", "Choose a folder in /mnt.")
        point = missing_mount(folder)
        if point is not None:
            kind = unit.run("findmnt", "--fstab", "-fno", "FSTYPE", "--mountpoint", str(point))
            if kind in _MOUNT_PACKAGES and not shutil.which(f"mount.{kind}", path="/sbin"):
                install = ("apt-get", "install", "-y", _MOUNT_PACKAGES[kind])
                remedy = "Run `apt-get update`, or install the package yourself."
                yield Step(f"Run: {' '.join(install)}", lambda: unit.run(*install, remedy=remedy))
            yield Step(f"Mount {point}", lambda: _mount(point))
        elif not folder.parent.is_dir():
            raise CommandError(
                f"{folder.parent} does not exist.",
                "Write the line for your NAS into /etc/fstab: docs/dumps.md#set-it-up",
            )
        elif _mount_point(folder) == Path("/"):
            terminal.show_note(
                f"{folder} is on the system disk: dumps are lost with this machine."
            )
        if point is not None or not self._daemon_may("-w", folder):
            yield Step(f"Create {folder} for the daemon.", lambda: self._make_folder(folder))

    def _make_folder(self, folder: Path) -> None:
        """Create a folder. One with files of others keeps its owner."""
        with contextlib.suppress(PermissionError):  # A NAS may treat root as nobody.
            folder.mkdir(mode=0o700, exist_ok=True)
            if not any(folder.iterdir()):
                os.chown(folder, self._uid, self._gid)
        if not self._daemon_may("-w", folder):
            raise CommandError(
                f"The daemon (user {self._uid}) can't write into {folder}.",
                f"Create this folder on the NAS, and let this user write it. {AGAIN}",
            )

    def service_steps(self, folder: Path | None) -> Iterator[Step]:
        """Yield the steps after which the daemon has the settings, and may write the folder."""
        settings, sections = self._site.settings, dict[str, Yaml]()
        if settings.guest_ssh is None:
            keys = {"key_file": self.ssh.key_file, "known_hosts": self.ssh.known_hosts}
            sections["guest_ssh"] = {name: str(file) for name, file in keys.items()}
        if settings.dumps is None:
            sections["dumps"] = {"key_file": str(self.dumps.key_file)}
        if sections:
            content = with_sections(self._config, sections)
            text = f"Add {' and '.join(sections)} to {self._config}"
            yield Step(text, lambda: _replace(self._config, content))
        is_closed = folder is not None and self._is_service() and self._is_read_only(folder)
        if folder is not None and is_closed:
            yield Step(
                f"Let the service write there: {DROP_IN}", lambda: _open_for_service(folder)
            )
        if sections or is_closed or self._has_old_settings():
            yield Step("Restart the daemon. This changes no guest.", self._restart)

    def _has_old_settings(self) -> bool:
        """Return whether the settings have changed since the daemon created its socket."""
        file, started = self._config, self._site.settings.socket_file
        return not started.exists() or (
            file.exists() and file.stat().st_mtime > started.stat().st_mtime
        )

    def _restart(self) -> None:
        if self._is_service():
            unit.run("systemctl", "daemon-reload")
            unit.run("systemctl", "restart", "qlop")
        request = ["The daemon is not the service qlop of systemd. Restart it yourself."]
        self._site.await_person(lambda: request if self._has_old_settings() else ())

    def _is_service(self) -> bool:
        """Return whether this daemon is the service. A machine can have a second one."""
        with contextlib.suppress(CommandError, OSError):
            found = unit.run("systemctl", "show", "--property=MainPID", "--value", "qlop")
            return found == str(self._pid)
        return False

    def _is_read_only(self, folder: Path) -> bool:
        """Return whether the sandbox of the service keeps it from writing into a folder."""
        views = (Path(f"/proc/{self._pid}/root{one}") for one in (folder, *folder.parents))
        return bool(os.statvfs(next(one for one in views if one.exists())).f_flag & os.ST_RDONLY)

    def _daemon_may(self, flag: str, path: Path) -> bool:
        is_other = os.geteuid() != self._uid
        return not subprocess.call(  # noqa: S603 - no shell
            ["/usr/bin/test", flag, str(path)],
            user=self._uid if is_other else None,
            group=self._gid if is_other else None,
            extra_groups=[] if is_other else None,
        )


def with_sections(config: Path, sections: dict[str, Yaml]) -> bytes:
    """Return the settings with more sections at their end. Comments and layout stay.

    Raises:
        CommandError: if the layout of the file does not allow that.
    """
    old, lines = config.read_bytes() if config.exists() else b"", block_lines(sections)
    new = _with_lines(old, lines)
    before, after = (
        settings_yaml.parse(SourceFile(path=str(config), content=one, size_bytes=len(one)))
        for one in (old, new)
    )
    if after.errors or after.values != before.values | sections:
        raise CommandError(
            f"qlop can't add lines to the layout of {config}. Nothing was changed.",
            "\n".join(["Add these settings, and run this command again:", *lines]),
        )
    return new


def _open_for_service(folder: Path) -> None:
    """Name the mount point: a dead NAS below it, or a missing one, must not stop the service."""
    point = _mount_point(folder)
    path = str(folder if point == Path("/") else point).replace("%", "%%")
    _append(DROP_IN, ["[Service]", f"ReadWritePaths=-{path}"])


def _mount(point: Path) -> None:
    point.mkdir(parents=True, exist_ok=True)
    unit.run("mount", str(point), remedy="Correct its line in /etc/fstab, or check the NAS.")


def _mount_point(folder: Path) -> Path:
    return next(one for one in (folder, *folder.parents) if one.is_mount())


def _append(file: Path, lines: Iterable[str]) -> None:
    """Add the lines that a file lacks."""
    old = file.read_bytes() if file.exists() else b""
    if missing := [one for one in lines if one.encode() not in old.splitlines()]:
        _replace(file, _with_lines(old, missing))


def _with_lines(content: bytes, lines: Iterable[str]) -> bytes:
    gap = b"\n" if content and not content.endswith(b"\n") else b""
    return content + gap + "".join(f"{one}\n" for one in lines).encode()


def _replace(file: Path, content: bytes) -> None:
    """Write a file, or the target of its link. Its mode and its owner stay."""
    file = file.resolve()
    if not file.exists():
        files.write(file, content.decode(), files.PUBLIC_MODE)
        return
    before = file.stat()
    atomic_file.write(file, content, before.st_mode & 0o777)
    os.chown(file, before.st_uid, before.st_gid)
