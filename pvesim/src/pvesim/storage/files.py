"""Name and store the files that are uploaded or downloaded (``PVE/API2/Storage/Status.pm``)."""

import re

from pvesim.cluster_spec import GIB
from pvesim.core.call import Call
from pvesim.core.software import NOTHING, Software
from pvesim.core.state import Storage, Volume
from pvesim.messages import ApiError, bad_parameters
from pvesim.storage import volumes

DISK_BYTES = 3 * GIB
"""The size of the disk in an image."""

_KEPT_BYTES = 1024**2
"""A file up to this size keeps its content."""

_FOLDERS = {"iso": "template/iso", "vztmpl": "template/cache", "import": "import"}

_EXTENSIONS = {
    "iso": r"(?i)\.(iso|img)$",
    "vztmpl": r"(?i)\.tar(\.(gz|xz|zst|bz2))?$",
    "import": r"\.(ova|ovf|qcow2|raw|vmdk)$",
}


def version(call: Call) -> list[int]:
    """Return the major and minor version of the node that answers."""
    return [int(part) for part in call.world.nodes[call.node].version.split(".")[:2]]


def normalized(name: str) -> str:
    """Return the name under which PVE stores a file."""
    return re.sub(r"[^-a-zA-Z0-9_.]", "_", re.split(r"[/\\]", name)[-1])


def checked_name(call: Call) -> str:
    """Return the name of the new file.

    Raises:
        ApiError: 400, its ending does not fit the content type.
    """
    kind, name = call.params["content"], normalized(call.params["filename"])
    if kind != "import" and not re.search(_EXTENSIONS[kind], name):
        raise bad_parameters({"filename": "wrong file extension"})
    is_too_old = kind == "import" and version(call) < [8, 4] and not name.endswith(".ova")
    if is_too_old or not re.search(_EXTENSIONS[kind], name):
        raise bad_parameters({"filename": "invalid filename or wrong extension"})
    return name


def need_folder(storage: Storage, verb: str) -> None:
    """Refuse a storage without files."""
    if not storage.has_files and storage.type not in {"btrfs", "cephfs"}:
        raise ApiError(f"can't upload to storage type '{storage.type}'{verb}")


def path(storage: Storage, kind: str, name: str) -> str:
    """Return the path of a file on its node."""
    root = storage.options.get("path", f"/mnt/pve/{storage.name}")
    return f"{root}/{_FOLDERS[kind]}/{name}"


def put(
    call: Call,
    volid: str,
    node: str,
    *,
    size: int,
    data: bytes = b"",
    software: Software = NOTHING,
) -> Volume:
    """Store a file, and replace one with the same name. Only a disk image has ``software``."""
    kind = volid.partition(":")[2].partition("/")[0]
    place = volumes.place(call.world.storages[volid.partition(":")[0]], node)
    if (old := call.world.volumes.get((volid, place))) is not None:
        volumes.drop(call.world, old)
    last = volid.rpartition(".")[2]
    formats = {"gz": "tgz", "xz": "txz", "zst": "tzst", "bz2": "tbz2"}
    is_whole_disk = last == "raw" and len(data) >= _KEPT_BYTES  # Less is only a placeholder.
    volume = Volume(
        volid=volid,
        node=place,
        size_bytes=max(size, DISK_BYTES) if kind == "import" and not is_whole_disk else size,
        used_bytes=size,
        format="iso" if kind == "iso" else formats.get(last, last),
        content=kind,
        ctime=call.world.stamp(),
        software=software if kind == "import" else NOTHING,
        data=data if len(data) <= _KEPT_BYTES else b"",
    )
    return volumes.add(call.world, volume)
