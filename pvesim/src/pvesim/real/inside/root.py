"""Mount the file systems of a machine, and remove its access to those of the host."""

import ctypes
import os
import subprocess
from pathlib import Path

_READ_ONLY, _REMOUNT, _BIND = 1, 32, 4096
_LOCKED = os.ST_NOSUID | os.ST_NODEV | os.ST_NOEXEC
"""Flags that a user namespace must repeat when it changes a mount."""
_DETACH = 2
_DROP_CAPABILITY = 24
_DEVICES = ("null", "zero", "full", "random", "urandom", "tty", "net/tun")
_LINKS = {
    "fd": "/proc/self/fd",
    "stdin": "fd/0",
    "stdout": "fd/1",
    "stderr": "fd/2",
    "ptmx": "pts/ptmx",
}
_CAPABILITIES = frozenset({0, 1, 3, 4, 5, 6, 7, 8, 10, 11, 12, 13, 14, 18, 24, 29, 31})
"""Files, users, signals, network and limits. No mounts, devices, kernel modules or clock."""


def enter(image: Path, disk: Path) -> None:
    """Make ``image`` the root directory. All changes are written to ``disk``."""
    root = image.with_name("root")
    _overlay(root, str(image), disk / "root")
    _overlay(root / "usr", f"{image}/usr:/usr", disk / "usr")
    # As in Debian with 256 MiB of memory: a tenth of it, and no programs.
    _mount("tmpfs", root / "run", "tmpfs", _LOCKED, options="mode=755,size=25m")
    _mount("tmpfs", root / "tmp", "tmpfs")
    _mount("sysfs", root / "sys", "sysfs", _READ_ONLY | _LOCKED)
    _mount_proc(root / "proc")
    _mount_devices(root / "dev")
    os.chdir(root)
    subprocess.run(["pivot_root", ".", "mnt"], check=True)
    os.chdir("/")
    libc = ctypes.CDLL(None, use_errno=True)
    _check(libc.umount2(b"/mnt", _DETACH), "/mnt")
    last = int(Path("/proc/sys/kernel/cap_last_cap").read_bytes())
    for number in set(range(last + 1)) - _CAPABILITIES:
        _check(libc.prctl(_DROP_CAPABILITY, number, 0, 0, 0), "capabilities")


def _overlay(target: Path, lower: str, changes: Path) -> None:
    for name in ("upper", "work"):
        (changes / name).mkdir(parents=True, exist_ok=True)
    options = f"lowerdir={lower},upperdir={changes}/upper,workdir={changes}/work"
    is_real_root = b"4294967295" in Path("/proc/self/uid_map").read_bytes()
    if is_real_root:
        options += ",index=off"
    else:
        options += ",userxattr"
    _mount("overlay", target, "overlay", options=options)


def _mount_proc(proc: Path) -> None:
    """Mount ``/proc``. Of the kernel's settings, only those of the network can be changed."""
    _mount("proc", proc, "proc", _LOCKED)
    for name in ("sys", "sysrq-trigger", "irq", "bus"):
        if (proc / name).exists():
            _bind(proc / name, proc / name, _READ_ONLY)
    _bind(proc / "sys/net", proc / "sys/net", 0)
    boot_id = proc.with_name("run") / "boot_id"
    boot_id.write_bytes((proc / "sys/kernel/random/uuid").read_bytes())
    _bind(boot_id, proc / "sys/kernel/random/boot_id", _READ_ONLY)


def _mount_devices(dev: Path) -> None:
    _mount("tmpfs", dev, "tmpfs", options="mode=755")
    for name in ("net", "pts", "shm"):
        (dev / name).mkdir()
    (dev / "shm").chmod(0o1777)
    _mount("devpts", dev / "pts", "devpts", options="newinstance,ptmxmode=666,mode=620,gid=5")
    for name in _DEVICES:
        if Path("/dev", name).exists():
            (dev / name).touch()
            _bind(Path("/dev", name), dev / name, _READ_ONLY)
    for name, target in _LINKS.items():
        (dev / name).symlink_to(target)


def _bind(source: Path, target: Path, flags: int) -> None:
    _mount(str(source), target, "", _BIND)
    _mount("", target, "", _BIND | _REMOUNT | flags | os.statvfs(target).f_flag & _LOCKED)


def _mount(source: str, target: Path, kind: str, flags: int = 0, *, options: str = "") -> None:
    mount = ctypes.CDLL(None, use_errno=True).mount
    words = (source.encode(), bytes(target), kind.encode())
    _check(mount(*words, ctypes.c_ulong(flags), options.encode()), str(target))


def _check(result: int, subject: str) -> None:
    if result != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()), subject)
