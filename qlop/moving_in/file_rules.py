"""Decide which files of a server are copied, and which files of a guest count as data. Pure."""

import re
from collections.abc import Collection, Iterable, Mapping
from functools import lru_cache
from pathlib import PurePosixPath

from qlop.moving_in.server_record import ServerRecord

_LOCAL = frozenset({
    "ext2", "ext3", "ext4", "xfs", "btrfs", "zfs", "f2fs", "jfs", "reiserfs", "vfat", "exfat", "ntfs",
    "ntfs3", "fuseblk",
})  # fmt: skip
_VIRTUAL = frozenset({"tmpfs", "squashfs", "overlay", "nsfs", "rpc_pipefs", "fuse.lxcfs"})

_NEVER = ("/dev", "/proc", "/sys", "/run", "/tmp", "/var/tmp", "/boot")  # noqa: S108 - not used
_OF_THE_MACHINE = (
    # Disks and boot
    "/lost+found/", "/swapfile", "/swap.img", "/vmlinuz*", "/initrd.img*", "/lib/modules",
    "/usr/lib/modules", "/etc/fstab", "/etc/crypttab", "/etc/mtab", "/etc/mdadm*", "/etc/lvm",
    "/etc/default/grub*", "/etc/grub.d", "/etc/initramfs-tools", "/etc/dracut.conf*", "/etc/modules",
    "/etc/udev/rules.d",
    # Network
    "/etc/network", "/etc/netplan", "/etc/NetworkManager", "/etc/systemd/network", "/etc/resolv.conf",
    "/etc/sysconfig/network*", "/var/lib/dhcp", "/var/lib/NetworkManager",
    "/etc/systemd/system/**NetworkManager*", "/etc/systemd/system/**networking.service",
    "/etc/systemd/system/**systemd-networkd*",
    # Identity, and access to the guest
    "/etc/hostname", "/etc/machine-id", "/var/lib/dbus/machine-id", "/var/lib/systemd/random-seed",
    "/var/log/journal", "/var/log/lastlog", "/etc/cloud", "/var/lib/cloud", "/etc/ssh",
    "/root/.ssh/authorized_keys",
    # The files of machine.sh
    "/var/lib/qlop-copy", "/etc/systemd/system/**qlop-copy*", ".qlop-copy-keep",
)  # fmt: skip
_PACKAGES_STAY = (
    ":r .qlop-copy-keep", "R /usr/local/**", "P /usr/**", "P /lib/**", "P /bin/**", "P /sbin/**",
    "P /var/lib/dpkg/**", "P /etc/systemd/system/*.d/",
)  # fmt: skip
"""Rules of rsync: packages that only the guest has are not deleted."""

_SYSTEM_STATE = (
    "alternatives", "apt", "chrony", "command-not-found", "dbus", "dhcpcd", "dnf", "dpkg", "fwupd",
    "grub", "landscape", "logrotate", "man-db", "misc", "PackageKit", "pam", "polkit-1", "python", "rpm",
    "rsyslog", "selinux", "sgml-base", "shells.state", "snapd", "sudo", "systemd", "ubuntu-*", "ucf",
    "unattended-upgrades", "update-*", "usbutils", "vim", "xml-core",
)  # fmt: skip
_NO_DATA = (
    "+ /usr/local", "- /usr/*", "- /lib*", "- /bin", "- /sbin", "- /etc", "- /snap", "- /var/cache",
    "- /var/log", "- /var/.updated", "- /var/backups/dpkg.*", "- /var/backups/apt.*",
    "- /var/backups/alternatives.*", "- /var/www/html/index.nginx-debian.html",
    *(f"- /var/lib/{name}" for name in _SYSTEM_STATE),
    *(f"- {name}" for name in (".bash*", ".profile", ".lesshst", ".viminfo", ".cache/", "authorized_keys")),
)  # fmt: skip
"""Rules of rsync: the files that a new guest has. Every other file counts as data."""
_NO_DATABASE = ("/dev", "/proc", "/sys", "/run", "/tmp", "/etc", "/usr", "/var/log")  # noqa: S108 - not used
"""A database server also opens devices, settings and logs. They follow the rules for all files."""


def local_mounts(mounts: Mapping[str, str], paths: Iterable[str]) -> tuple[str, ...]:
    """Return the file systems on disks that have a part of ``paths``."""
    return tuple(one for one in related(mounts, paths) if mounts[one] in _LOCAL or one == "/usr")


def foreign_mounts(mounts: Mapping[str, str], paths: Iterable[str]) -> tuple[str, ...]:
    """Return the other file systems that may have data, such as NFS. No round copies them."""
    known = _LOCAL | _VIRTUAL
    return tuple(one for one in related(mounts, paths) if mounts[one] not in known)


def virtual_mounts(mounts: Mapping[str, str], paths: Collection[str]) -> tuple[str, ...]:
    """Return the file systems inside ``paths`` that are in memory, or show files of another one."""
    return tuple(
        one
        for one in related(mounts, paths)
        if mounts[one] in _VIRTUAL and one != "/usr"
        if not any(is_within(path, [one]) for path in paths)
    )


def lost_and_found(mounts: Mapping[str, str], paths: Iterable[str]) -> list[str]:
    """Return the folder that fsck has in each file system. Other folders of this name are data."""
    return [f"{one}/lost+found" for one in related(mounts, paths)]


def related(mounts: Mapping[str, str], paths: Iterable[str]) -> tuple[str, ...]:
    """Return the file systems above and inside ``paths``, without those of the system."""
    found = {
        one for path in paths for one in mounts if is_within(one, [path]) or is_within(path, [one])
    }
    return tuple(sorted(one for one in found - {"/"} if not is_within(one, _NEVER)))


def database_files(folder: str, used: Iterable[str]) -> tuple[str, ...]:
    """Return the files and folders with data that a database server uses outside its ``folder``."""
    found: list[str] = []
    for path in sorted(
        used, key=lambda one: PurePosixPath(one).parts
    ):  # Files follow their folder.
        is_system = is_within(path, _NO_DATABASE) and not is_within(path, ["/usr/local"])
        if not (is_system or is_within(path, [folder, *found[-1:]]) or is_within(folder, [path])):
            found.append(path)
    return tuple(sorted(found))


def is_within(path: str, folders: Iterable[str]) -> bool:
    """Return whether ``path`` is one of ``folders``, or inside one."""
    parts = _parts(path)
    return any(start and parts[: len(start)] == start for start in map(_parts, folders))


@lru_cache(maxsize=256)
def _parts(path: str) -> tuple[str, ...]:
    return PurePosixPath(path).parts


def copy_filters(
    record: ServerRecord, old: Mapping[str, str], new: Mapping[str, str]
) -> list[str]:
    """Return the filters of rsync for a round, for the mounts of the source and of the guest.

    rsync enters every file system and subvolume that is not left out here.
    """
    paths = record.request.paths
    foreign = [one for mounts in (old, new) for one in foreign_mounts(mounts, paths)]
    virtual = [one for mounts in (old, new) for one in virtual_mounts(mounts, paths)]
    snapshots = [f"{one.rstrip('/')}/.zfs" for one, kind in old.items() if kind == "zfs"]
    of_fsck = [one for mounts in (old, new) for one in lost_and_found(mounts, paths)]
    rules = (
        *_excluded(record, (*foreign, *snapshots, *of_fsck, *record.database_paths)),
        *(f"- {_literal(one)}/*" for one in virtual),
        *(f"P {_literal(one)}" for one in related(new, paths)),  # A mount point can't be deleted.
        *(_PACKAGES_STAY if record.request.is_whole else ()),
    )
    return [f"--filter={rule}" for rule in rules]


def data_filters(record: ServerRecord, skipped: Iterable[str]) -> list[str]:
    """Return the filters of rsync that find the data that a copy would overwrite."""
    return [f"--filter={rule}" for rule in (*_excluded(record, skipped), *_NO_DATA)]


def _excluded(record: ServerRecord, folders: Iterable[str]) -> list[str]:
    literal = map(_literal, folders)
    return [f"- {one}" for one in (*_NEVER, *_OF_THE_MACHINE, *literal, *record.request.excluded)]


def _literal(path: str) -> str:
    return re.sub(r"[*?[]", r"[\g<0>]", path)
