"""Generate the files that install packages and enable units in a guest.

A small file records that such a step has succeeded. So the step is planned, approved and looked up
like every other file. If a person deletes the file, qlop repeats the step.
"""

import shlex
from collections.abc import Sequence
from dataclasses import replace
from functools import cache
from importlib import resources

from qlop.model.features.files import DesiredFile
from qlop.model.guest.apt import APT_GET, NO_RESTARTS, wait_for_cloud_init

FOLDER = "/etc/qlop-guest"

_APT = f"{APT_GET} -qq -y -o Dpkg::Options::=--force-confold"
_INSTALL = f"""\
export DEBIAN_FRONTEND=noninteractive {NO_RESTARTS}
for name in "$@"; do
  if test "$(dpkg-query -W -f '${{db:Status-Status}}' "$name" 2> /dev/null)" != installed; then
    {wait_for_cloud_init()}
    {_APT} update > /dev/null
    {_APT} --no-install-recommends --no-upgrade --no-remove install "$@" > /dev/null
    exit
  fi
done"""
"""``update`` may fail because of an unrelated source. Only the result of ``install`` counts."""


def packages(purpose: str, names: Sequence[str], masked: Sequence[str] = ()) -> DesiredFile:
    """Return the file that installs missing Debian packages. ``masked`` units are not started."""
    mask = f"systemctl -q mask {shlex.join(masked)} || exit\n" if masked else ""
    return _record(f"{purpose}.packages", names, ("sh", "-c", mask + _INSTALL, "qlop", *names))


def unit(name: str, text: str) -> DesiredFile:
    """Return the file of a systemd unit. A running unit is not restarted."""
    path = f"/etc/systemd/system/{name}"
    return DesiredFile(path=path, content=text, apply=("systemctl", "daemon-reload"))


def enabled(purpose: str, units: Sequence[str]) -> DesiredFile:
    """Return the file that starts units, now and at each boot."""
    return _record(f"{purpose}.units", units, ("systemctl", "enable", "--now", *units))


@cache
def program(name: str) -> tuple[DesiredFile, ...]:
    """Return the files of a program in ``qlop.guest_programs``."""
    folder = resources.files("qlop") / "guest_programs"
    paths = {"report": f"{FOLDER}/qlop/guest_programs", name: FOLDER}
    return tuple(
        DesiredFile(path=f"{to}/{module}.py", content=(folder / f"{module}.py").read_text("utf-8"))
        for module, to in paths.items()
    )


def command_of(name: str, *arguments: str) -> tuple[str, ...]:
    """Return the command that runs such a program, with only the standard library."""
    return "/usr/bin/python3", "-BS", f"{FOLDER}/{name}.py", *arguments


def started(name: str) -> DesiredFile:
    """Return the file that enables the unit of such a program, and waits until it works."""
    return replace(enabled(name, [f"qlop-{name}.service"]), apply=command_of(name, "await-start"))


def _record(name: str, lines: Sequence[str], command: tuple[str, ...]) -> DesiredFile:
    content = "".join(f"{line}\n" for line in lines)
    return DesiredFile(path=f"{FOLDER}/{name}", content=content, prepare=command)
