"""Keep the disks of machines in memory: one image for all, and the changes of each machine.

The image has this machine's programs, and those of its settings that every user may read.
"""

import contextlib
import itertools
import os
import shutil
import stat
from pathlib import Path

from pvesim.real import host
from pvesim.real.inside import apt

MOUNT = "/mnt"
"""Where the disks are. Only the processes that start machines see this mount."""
LIBRARY = "usr/lib/pvesim"

_FOLDERS = (
    *("boot", "dev", "home", "media", "mnt", "opt", "proc", "root", "run", "srv", "sys", "tmp"),
    *("usr/bin", "usr/sbin", "usr/share", "usr/lib/systemd/system", "usr/local/bin"),
    *("usr/libexec", "usr/local/sbin", "usr/local/lib", "usr/local/share", "var/log/journal"),
    *("var/lib/dpkg/info", "var/lib/dpkg/updates", "etc/sudoers.d"),
    *("etc/ssh/sshd_config.d", "etc/systemd/system/multi-user.target.wants"),
)
_OF_THE_HOST = (
    *("/etc/hostname", "/etc/hosts", "/etc/machine-id", "/etc/resolv.conf", "/etc/fstab"),
    *("/etc/ssh/ssh_host_", "/etc/ssh/sshd_config", "/etc/systemd/system/", "/etc/sysctl.d/"),
    *("/etc/environment", "/etc/profile.d/", "/etc/qlop", "/etc/pve", "/var/tmp/"),  # noqa: S108
)
"""Paths that start like this are not copied."""
_OWNED_BY_ROOT = ("/usr/bin/curl", "/usr/bin/sudo", "/usr/libexec/sudo")
"""keepalived and sudo check the owner of these files. In a user namespace, only a copy is root's."""
_VAR_DEPTH = 4
_PROGRAMS = (
    *("bin/systemctl", "bin/journalctl", "bin/apt-get", "bin/apt"),
    *("sbin/reboot", "sbin/poweroff"),
)
_SSHD = """\
Include /etc/ssh/sshd_config.d/*.conf
HostKey /etc/ssh/ssh_host_ed25519_key
PasswordAuthentication no
Subsystem sftp internal-sftp
"""
_SUDOERS = (
    f"Defaults secure_path={host.PATH}\nroot ALL=(ALL:ALL) ALL\n@includedir /etc/sudoers.d\n"
)


class Disks:
    """A file system in memory. It disappears with ``close``, or with this process."""

    def __init__(self) -> None:
        script = f"mount -t tmpfs -o mode=700 pvesim {MOUNT} && echo ready && exec cat"
        self._holder = host.start("unshare", "--mount", "--net", "sh", "-c", script)
        self.pid = self._holder.pid
        """The process that has the mount. Its network namespace is new and empty."""
        self._folder = Path(f"/proc/{self.pid}/root{MOUNT}")
        self._numbers = itertools.count(1)
        (self._folder / "root").mkdir()
        _build(self._folder / "image")

    def create(self, source: str = "") -> str:
        """Create a disk, empty or as a copy of ``source``, and return its name."""
        name = f"disk-{next(self._numbers)}"
        if source:
            # Files of a running machine may disappear during the copy.
            script = 'cp -a "$1" "$2" || test -d "$2"'
            host.run(
                "sh", "-c", script, "sh", f"{self._folder}/{source}", f"{self._folder}/{name}"
            )
        return name

    def close(self) -> None:
        """Free all disks."""
        self._holder.communicate()


def launcher(module: str, root: str = "") -> str:
    """Return Python code that runs a module of ``pvesim.real.inside`` from the image."""
    return (
        f"import sys; sys.path.append('{root}/{LIBRARY}'); "
        f"from pvesim.real.inside.{module} import main; sys.exit(main())"
    )


def _build(image: Path) -> None:
    host.run("install", "-d", str(image), *(str(image / name) for name in _FOLDERS))
    for name in ("/etc", "/var", *filter(os.path.exists, _OWNED_BY_ROOT)):
        _copy(name, str(image))
    for link in Path("/").iterdir():
        if link.is_symlink() and link.resolve().is_relative_to("/usr"):
            (image / link.name).symlink_to(link.readlink())
    users = Path("/etc/passwd").read_text(encoding="utf-8").splitlines()
    shadow = "".join(f"{line.partition(':')[0]}:*:20000::::::\n" for line in users)
    installed = apt.packages(Path("/", apt.STATUS))
    status = "".join(entry for name, entry in installed.items() if name not in apt.SERVERS)
    files = {
        "etc/shadow": (shadow, 0o600),
        "etc/sudoers": (_SUDOERS, 0o440),
        "etc/ssh/sshd_config": (_SSHD, 0o644),
        "etc/fstab": ("", 0o644),
        "etc/resolv.conf": ("", 0o644),
        apt.STATUS: (status, 0o644),
        apt.HOST_STATUS: ("".join(installed.values()), 0o644),
        **{
            f"usr/{at}": (f"#!{host.PYTHON} -IS\n{launcher('client')}\n", 0o755)
            for at in _PROGRAMS
        },
    }
    for name, (text, mode) in files.items():
        (image / name).unlink(missing_ok=True)  # A link would lead to a file of the host.
        (image / name).write_text(text, encoding="utf-8")
        (image / name).chmod(mode)
    shutil.copytree(Path(__file__).with_name("inside"), image / LIBRARY / "pvesim/real/inside")
    enabled = image / "etc/systemd/system/multi-user.target.wants"
    (enabled / "ssh.service").symlink_to("/lib/systemd/system/ssh.service")
    os.mknod(image / "usr/sbin/policy-rc.d", stat.S_IFCHR)  # This hides the file of the host.


def _copy(path: str, image: str) -> None:
    """Copy the public part of a directory. Of ``/var``, only the upper directories are copied."""
    source, target, in_var = Path(path), Path(image + path), path.startswith("/var")
    seen = source.lstat()
    is_public = seen.st_mode & stat.S_IROTH
    if stat.S_ISLNK(seen.st_mode):
        target.symlink_to(source.readlink())
        return
    if stat.S_ISDIR(seen.st_mode):
        target.mkdir(exist_ok=True)
        if is_public and not (in_var and path.count("/") >= _VAR_DEPTH):
            for entry in list(os.scandir(path)):
                is_data = in_var and entry.is_file(follow_symlinks=False)
                if not is_data and not entry.path.startswith(_OF_THE_HOST):
                    with contextlib.suppress(OSError):  # Deleted meanwhile, or not readable.
                        _copy(entry.path, image)
    elif stat.S_ISREG(seen.st_mode) and is_public:
        target.write_bytes(source.read_bytes())
    else:
        return
    if seen.st_uid != 65534:  # In a user namespace, all files of the host show this owner.
        os.chown(target, seen.st_uid, seen.st_gid)
    target.chmod(stat.S_IMODE(seen.st_mode))
