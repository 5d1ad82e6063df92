"""Run a VM as PVE does, under QEMU's emulation. Its only peer is a package mirror on loopback."""

import base64
import functools
import json
import socket
import subprocess
import tempfile
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from hashlib import sha256
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any, BinaryIO

from tests.e2e.served import wait

BOOT_S = 900
MIRROR, GATEWAY = "192.0.2.1", "192.0.2.2"
"""Addresses inside QEMU's own network."""

_BUILD = Path(__file__).with_name("build-image")
_PAUSE_S = 0.5


def built_image() -> Path:
    """Return the folder with ``disk.qcow2`` and ``packages``. It is kept for the next run."""
    version = sha256(_BUILD.read_bytes()).hexdigest()[:12]
    folder = _BUILD.parents[2] / "build" / f"cloud-image-{version}"
    if not (folder / "disk.qcow2").exists():
        subprocess.run([_BUILD, folder], check=True)
    return folder


def linked_disk(base: Path, path: Path, gib: int) -> Path:
    """Create a larger disk that begins as a copy of ``base``."""
    command = ["qemu-img", "create", "-qf", "qcow2", "-Fqcow2", f"-b{base}", str(path), f"{gib}G"]
    subprocess.run(command, check=True)
    return path


@contextmanager
def mirror(packages: Path) -> Iterator[int]:
    """Serve a folder, and yield the port."""
    handler = functools.partial(SimpleHTTPRequestHandler, directory=packages)
    with ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server.server_port
        server.shutdown()


@dataclass(frozen=True, slots=True)
class Vm:
    """A running VM. A request waits until the guest agent runs."""

    process: subprocess.Popen[bytes]
    agent: BinaryIO

    def sh(self, script: str) -> tuple[int, str]:
        """Run a script through the agent, and return its exit status and its output."""
        command = {"path": "sh", "arg": ["-c", script], "capture-output": True}
        started = self._ask("guest-exec", command)
        while not (status := self._ask("guest-exec-status", started))["exited"]:
            wait(_PAUSE_S)
        return status["exitcode"], base64.b64decode(status.get("out-data", "")).decode()

    def shut_down(self) -> None:
        """Shut the VM down through the agent, which does not answer."""
        self._send("guest-shutdown", {})
        assert self.process.wait(BOOT_S) == 0

    def _send(self, command: str, arguments: object) -> None:
        self.agent.write(json.dumps({"execute": command, "arguments": arguments}).encode())

    def _ask(self, command: str, arguments: object) -> Any:
        self._send(command, arguments)
        line = self.agent.readline()
        assert line, "the VM has stopped"
        return json.loads(line)["return"]


@contextmanager
def running(disk: Path, cd: bytes, mac: str, mirror_port: int | None = None) -> Iterator[Vm]:
    """Boot from a SCSI disk, with a SCSI CD. The console is in a file beside the disk."""
    network = f"user,id=net,restrict=on,ipv6=off,net=192.0.2.0/24,host={GATEWAY}"
    if mirror_port is not None:
        network += f",guestfwd=tcp:{MIRROR}:80-cmd:socat - TCP:127.0.0.1:{mirror_port}"
    ours, theirs = socket.socketpair()
    ours.settimeout(BOOT_S)
    with ours, theirs, ours.makefile("rwb", 0) as agent, tempfile.NamedTemporaryFile() as iso:
        Path(iso.name).write_bytes(cd)
        options = {
            "-accel": ["tcg"],
            "-m": ["768"],
            "-display": ["none"],
            "-serial": [f"file:{disk.with_suffix('.console')}"],
            "-netdev": [network],
            "-chardev": [f"socket,id=agent,fd={theirs.fileno()}"],
            "-drive": [
                f"if=none,id=disk,file={disk},format=qcow2,cache=unsafe",
                f"if=none,id=cd,file={iso.name},format=raw,media=cdrom",
            ],
            "-device": [
                "virtio-scsi-pci",
                "scsi-hd,drive=disk,bootindex=1",
                "scsi-cd,drive=cd",
                f"virtio-net-pci,netdev=net,mac={mac},romfile=",
                "virtio-serial",
                "virtserialport,chardev=agent,name=org.qemu.guest_agent.0",
            ],
        }
        words = [word for key, values in options.items() for one in values for word in (key, one)]
        command = ["qemu-system-x86_64", "-nodefaults", *words]
        with subprocess.Popen(command, pass_fds=[theirs.fileno()]) as process:
            theirs.close()
            try:
                yield Vm(process, agent)  # type: ignore[arg-type]
            finally:
                process.kill()
