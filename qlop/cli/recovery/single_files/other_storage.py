"""Say how root gets a file out of a backup that is not on a Proxmox Backup Server.

The archive of a container has names that begin with ``./`` (``PVE/VZDump/LXC.pm``). That of a VM
is unpacked as a restore does it (``restore_vma_archive`` in ``PVE/QemuServer.pm``).
"""

from pathlib import PurePosixPath

from qlop.cli.printing.terminal import CommandError
from qlop.cli.recovery.single_files.request import quoted
from qlop.cli.recovery.single_files.source import Source
from qlop.model.archives.archives import kind_of
from qlop.model.guest.guest import GuestKind

_EXPAND = {"zst": "zstd -dc", "gz": "gzip -dc", "lzo": "lzop -dc", "bz2": "bzip2 -dc"}


def refusal(source: Source, path: PurePosixPath) -> CommandError:
    """Return the error with the commands for this backup."""
    archive = f'"$(pvesm path {quoted(source.volume)})"'
    if kind_of(source.volume) is GuestKind.CONTAINER:
        steps = [
            f"Run this as root on {source.node}, in an empty folder:",
            f"  tar --numeric-owner -xf {archive} {quoted(f'.{path}')}",
        ]
    else:
        expand = _EXPAND.get(source.volume.rpartition(".")[2], "cat")
        steps = [
            f"Run this as root on {source.node}, in a folder with room for all data of the VM:",
            f"  {expand} {archive} | vma extract - disks",
            "Then mount a disk from it: see docs/emergencies/unpack-backup.md.",
        ]
    return CommandError(
        "PVE reads single files only from a Proxmox Backup Server, but this backup is on the"
        f" storage {source.volume.partition(':')[0]}.",
        "\n".join([*steps, "If a backup server has older backups, add `--from STORAGE` instead."]),
    )
