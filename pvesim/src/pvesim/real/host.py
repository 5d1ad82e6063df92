"""Run the programs of this machine that real guests need."""

import os
import shutil
import subprocess

from pvesim.messages import PvesimError

PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
PYTHON = "/usr/bin/python3"
AS_ROOT = ("unshare", "--map-root-user", "--map-auto")
"""Runs a command as root of a new user namespace."""
_PACKAGES = {
    PYTHON: "python3",
    "dpkg": "dpkg",
    "ip": "iproute2",
    "nsenter": "util-linux",
    "sshd": "openssh-server",
    "sysctl": "procps",
}


class NeedsRootError(PvesimError):
    """The program must be started again, as root or with ``AS_ROOT``."""


def check() -> None:
    """Check that this machine can run real guests.

    Raises:
        PvesimError: with the command that installs or allows what is missing.
    """
    missing = [name for file, name in _PACKAGES.items() if not shutil.which(file, path=PATH)]
    if missing:
        raise PvesimError(
            f"Real guests need Debian and more programs. As root: apt-get install {' '.join(missing)}"
        )
    if os.geteuid() != 0:
        raise NeedsRootError(
            "Real guests need root, or a user namespace. Install the package uidmap, and put this "
            f"before your command: {' '.join(AS_ROOT)}"
        )


def run(*words: str, stdin: str = "") -> str:
    """Run a program, and return its output.

    Raises:
        PvesimError: the program has failed.
    """
    done = subprocess.run(
        words, input=stdin, env={"PATH": PATH}, capture_output=True, text=True, check=False
    )
    if done.returncode != 0:
        raise PvesimError(f"{' '.join(words)} failed: {done.stderr.strip()}\n{stdin}".strip())
    return done.stdout


def start(*words: str) -> subprocess.Popen[bytes]:
    """Start a program that ends with its standard input, and wait until it prints ``ready``.

    Raises:
        PvesimError: the program has failed.
    """
    process = subprocess.Popen(
        words,
        env={"PATH": PATH, "LANG": "C.UTF-8"},
        cwd="/",
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        start_new_session=True,
    )
    assert process.stdin is not None
    assert process.stdout is not None
    first = process.stdout.readline()
    if first != b"ready\n":
        with process:
            process.stdin.close()
            output = (first + process.stdout.read()).decode(errors="replace").strip()
        raise PvesimError(
            f"This machine can't run real guests. In a container they need all privileges.\n{output}"
        )
    return process
