"""List the programs in a simulated guest: those that checks and repairs need."""

import datetime as dt
from collections.abc import Callable, Mapping

from pvesim.guests import files, power
from pvesim.shell import (
    curl,
    effects,
    file_programs,
    haproxy,
    packages,
    provisioning,
    system_programs,
    systemctl,
    text_programs,
)
from pvesim.shell.session import Killed, Session, Streams

Program = Callable[[Session, list[str], Streams], int]

SHELLS = frozenset({"sh", "bash", "dash"})
_STARTERS = frozenset({"flock", "nohup", "setsid", "timeout"})
"""Programs that start other programs. The interpreter runs them, and the shells."""

_FOLDERS = {"", "/bin", "/sbin", "/usr/bin", "/usr/sbin"}

_SIGNALS = {"HUP": 1, "INT": 2, "KILL": 9, "TERM": 15, "STOP": 19}


def is_installed(session: Session, name: str, *, built_in: bool = False) -> bool:
    """Return whether a program is installed. ``name`` may be a path.

    With ``built_in``, commands that shells have themselves count even if they are not installed.
    """
    folder, _, program = name.rpartition("/")
    known = folder in _FOLDERS and (
        program in ALL or program in SHELLS | _STARTERS or packages.provides(session, program)
    )
    missing = power.installed(session.world, session.guest).missing
    return known and (program not in missing or (built_in and not folder and program in _BUILT_IN))


def _kill(session: Session, words: list[str], streams: Streams) -> int:
    signals = [word.lstrip("-").removeprefix("SIG") for word in words if word.startswith("-")]
    signal = next((_SIGNALS.get(name) or int(name) for name in signals), 15)
    for pid in [word for word in words if not word.startswith("-")]:
        if pid == str(session.pid):
            raise Killed(signal)
        streams.complain(f"kill: ({pid}) - No such process")
    return 1


def _killall(session: Session, words: list[str], streams: Streams) -> int:
    names = [word for word in words if not word.startswith("-")]
    if "qemu-ga" in names:
        effects.stop_agent(session)
        return 0
    streams.complain(f"{' '.join(names)}: no process found")
    return 1


def _sleep(session: Session, words: list[str], _: Streams) -> int:
    units = {"s": 1, "m": 60, "h": 3600}
    for word in words:
        session.seconds += float(word.rstrip("smh")) * units.get(word[-1], 1)
    return 0


def _hostname(session: Session, _: list[str], streams: Streams) -> int:
    streams.write(f"{files.hostname(session.world, session.guest)}\n")
    return 0


def _dmesg(session: Session, _: list[str], streams: Streams) -> int:
    release, version = power.installed(session.world, session.guest).kernel
    streams.write(f"[    0.000000] Linux version {release} {version}\n")
    return 0


def _uname(session: Session, words: list[str], streams: Streams) -> int:
    release, version = power.installed(session.world, session.guest).kernel
    name = files.hostname(session.world, session.guest)
    parts = {"-s": "Linux", "-n": name, "-r": release, "-v": version, "-m": "x86_64"}
    shown = [text for option, text in parts.items() if option in words or "-a" in words]
    streams.write(f"{' '.join(shown) or 'Linux'}\n")
    return 0


def _date(session: Session, words: list[str], streams: Streams) -> int:
    at = dt.datetime.fromtimestamp(session.world.stamp() + session.seconds, dt.UTC)
    form = next((word[1:] for word in words if word.startswith("+")), "%a %b %d %H:%M:%S UTC %Y")
    streams.write(f"{at.strftime(form.replace('%s', str(int(at.timestamp()))))}\n")
    return 0


def _uptime(session: Session, _: list[str], streams: Streams) -> int:
    assert session.guest.run is not None
    minutes = int(session.world.now - session.guest.run.started_at) // 60
    streams.write(f" up {minutes} min,  0 users,  load average: 0.08, 0.03, 0.01\n")
    return 0


def _power(session: Session, words: list[str], _: Streams) -> int:
    (effects.reboot if "-r" in words else effects.power_off)(session)
    return 0


def _reboot(session: Session, _: list[str], __: Streams) -> int:
    effects.reboot(session)
    return 0


def _which(session: Session, words: list[str], streams: Streams) -> int:
    found = [name for name in words if is_installed(session, name)]
    streams.write("".join(f"/usr/bin/{name}\n" for name in found))
    return int(found != words)


def _true(_: Session, __: list[str], ___: Streams) -> int:
    return 0


def _false(_: Session, __: list[str], ___: Streams) -> int:
    return 1


_BUILT_IN = frozenset({"[", "echo", "false", "kill", "printf", "test", "true"})

ALL: Mapping[str, Program] = {
    "[": file_programs.test,
    "apt-get": packages.apt_get,
    "base64": text_programs.base64,
    "cat": text_programs.cat,
    "chmod": _true,  # Simulated files have no permissions.
    "cloud-init": system_programs.cloud_init,
    "cp": file_programs.cp,
    "curl": curl.curl,
    "date": _date,
    "dd": file_programs.dd,
    "df": system_programs.df,
    "dmesg": _dmesg,
    "dpkg-query": packages.dpkg_query,
    "echo": text_programs.echo,
    "false": _false,
    "grep": text_programs.grep,
    "halt": _power,
    "haproxy": haproxy.haproxy,
    "head": text_programs.head,
    "hostname": _hostname,
    "ip": system_programs.ip,
    "kill": _kill,
    "killall": _killall,
    "ls": file_programs.ls,
    "mkdir": file_programs.mkdir,
    "mktemp": file_programs.mktemp,
    "mv": file_programs.mv,
    "poweroff": _power,
    "printf": text_programs.printf,
    "reboot": _reboot,
    "rm": file_programs.rm,
    "sha256sum": text_programs.sha256sum,
    "shutdown": _power,
    "sleep": _sleep,
    "socat": haproxy.socat,
    "sync": _true,
    "systemctl": systemctl.systemctl,
    "tail": text_programs.tail,
    "tar": provisioning.tar,
    "tee": file_programs.tee,
    "test": file_programs.test,
    "touch": file_programs.touch,
    "tr": text_programs.tr,
    "true": _true,
    "uname": _uname,
    "uptime": _uptime,
    "wc": text_programs.wc,
    "which": _which,
}
"""The programs by name."""
