"""Control one machine: a group of processes with its own files, network cards and host name."""

import contextlib
import os
import select
import shlex
import signal
import socket
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from pvesim.messages import PvesimError
from pvesim.real import disks, host
from pvesim.real.disks import Disks
from pvesim.real.inside import channel
from pvesim.real.inside.channel import BYTES
from pvesim.real.inside.init import HOST_KEY

_TIMEOUT_S = 300.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Result:
    """The exit status and the output of a program. Signals are negative."""

    status: int
    out: bytes
    err: bytes


class Machine:
    """A running machine. Its methods work from every thread, also without a network."""

    def __init__(self, name: str, storage: Disks, disk: str) -> None:
        self.name = name
        image = f"{disks.MOUNT}/image"
        self._process = host.start(
            *("nsenter", f"--target={storage.pid}", "--mount"),
            *("unshare", "--mount", "--net", "--pid", "--uts", "--ipc", "--kill-child"),
            *(host.PYTHON, "-IS", "-c", disks.launcher("init", image)),
            *(image, f"{disks.MOUNT}/{disk}", name),
        )
        self.pid = self._process.pid
        """A process in the network namespace of the machine."""

    @property
    def exit_status(self) -> int | None:
        """Return the status with which the machine has ended. None while it runs."""
        return self._process.poll()

    @property
    def host_key(self) -> str:
        """Return the public key of the machine's sshd."""
        return " ".join(self.sh(f"cat {HOST_KEY}.pub").split()[:2])

    def run(self, words: Sequence[str], *, stdin: bytes = b"") -> Result:
        """Run a program as root, after the boot has finished."""
        return result_of(self.send("run", list(words), stdin.decode(BYTES)))

    def sh(self, script: str, *, stdin: bytes = b"") -> str:
        """Run a shell script, and return its output.

        Raises:
            PvesimError: a command of the script has failed.
        """
        done = self.run(["sh", "-ec", script], stdin=stdin)
        if done.status != 0:
            output = (done.out + done.err).decode(errors="replace")
            raise PvesimError(f"{self.name}: `{script}` ended with {done.status}: {output}")
        return done.out.decode(errors="replace")

    def read(self, path: str) -> str:
        """Return the text of a file."""
        return self.sh(f"cat {shlex.quote(path)}")

    def write(self, path: str, content: str | bytes, *, mode: int = 0o644) -> None:
        """Write a file, and create its directory."""
        data = content.encode() if isinstance(content, str) else content
        self.sh(f"install -D -m {mode:o} /dev/stdin {shlex.quote(path)}", stdin=data)

    def authorize(self, user: str, keys: str) -> None:
        """Let these public SSH keys log in as ``user``. A missing user is created."""
        self.sh(account_script(user, keys))

    def ask(self, *request: object) -> Any:
        """Return the answer of the init process.

        Raises:
            OSError: the request has failed, or the machine has stopped.
        """
        with self.send(*request) as connection:
            answer = channel.receive(connection)
        if isinstance(answer, dict):
            raise OSError(answer["errno"], os.strerror(answer["errno"]))
        return answer

    def send(self, *request: object) -> socket.socket:
        """Send a request to the init process without waiting. The caller closes the connection."""
        connection = channel.request(f"/proc/{self.pid}/root{channel.SOCKET}", *request)
        connection.settimeout(_TIMEOUT_S)
        return connection

    def kill(self) -> None:
        """End all processes at once."""
        with self._process:
            pass  # Leaving the block closes the standard input, and waits.


def has_answer(connection: socket.socket, *, within_s: float) -> bool:
    """Return whether the answer to a request has arrived."""
    waiting = select.poll()
    waiting.register(connection, select.POLLIN)
    return bool(waiting.poll(within_s * 1000))


def result_of(connection: socket.socket) -> Result:
    """Wait for the end of a program. It counts as killed if its machine stops."""
    with connection, contextlib.suppress(ConnectionError):
        status, out, err = channel.receive(connection)
        return Result(status=status, out=out.encode(BYTES), err=err.encode(BYTES))
    return Result(status=-signal.SIGKILL, out=b"", err=b"")


def account_script(user: str, keys: str) -> str:
    """Return a shell script that sets up a user as cloud-init does: with SSH keys and sudo."""
    return f"""
user={shlex.quote(user)} keys={shlex.quote(keys.strip())}
id "$user" || useradd -l -m -N -p '*' -s /bin/bash "$user"
echo "$user ALL=(ALL) NOPASSWD:ALL" >"/etc/sudoers.d/90-$user"
ssh=$(getent passwd "$user" | cut -d: -f6)/.ssh
mkdir -p -m 700 "$ssh"
printf '%s\\n' "$keys" >>"$ssh/authorized_keys"
sort -u -o "$ssh/authorized_keys" "$ssh/authorized_keys"
chown -R "$user" "$ssh"
"""
