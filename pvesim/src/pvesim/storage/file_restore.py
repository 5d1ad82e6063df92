"""List and download the files in a backup on a Proxmox Backup Server.

It follows ``PVE/API2/Storage/FileRestore.pm`` (pve-storage), and proxmox-file-restore and
proxmox-restore-daemon (proxmox-backup). A download has no length, and its task can end with OK
although the stream was cut.
"""

import base64
import binascii
import io
import os
import tarfile
import zipfile
from collections.abc import Iterator

from pvesim.core import conffile
from pvesim.core.call import Call, Handlers
from pvesim.core.state import Kind, Storage, Task, Volume, Worker
from pvesim.guests import drives
from pvesim.messages import ApiError, Row, SimResponse, TaskError, bad_parameters
from pvesim.outside import Json
from pvesim.storage import pbs, saved_files, volume_access, volumes
from pvesim.storage.saved_files import Node, Path, Tree

_LIST_TIMEOUT_S = 25.0
_HELPER_IDLE_S = 600.0
"""The helper VM ends after this time without a call."""
_ZSTD_BLOCK_BYTES = 128 * 1024
_ARCHIVES = frozenset({saved_files.ARCHIVE, saved_files.SPLIT_ARCHIVE})
_MODES = {"d": 0o40755, "f": 0o100644, "l": 0o120777, "h": 0o100644}
_TYPES = {"d": tarfile.DIRTYPE, "f": tarfile.REGTYPE, "l": tarfile.SYMTYPE}


def listing(call: Call) -> Json:
    """Answer ``GET …/file-restore/list``."""
    backup = _readable(call, _volid(call))
    tree, given = _tree(call.world.storages[backup.storage], backup), call.params["filepath"]
    path = () if given == "/" else _decoded(given)
    if not path:
        return [
            _row(backup, ("", *one), tree[one]) | {"size": _archive_bytes(backup, one[0])}
            for one in _children(tree, ())
        ]
    if backup.saved_kind is Kind.QEMU:
        _wait_for_helper(call, backup)
        return _list_in_vm(backup, tree, path)
    if path not in tree:
        raise ApiError(f'path "{"/".join(path)}" not found in catalog')
    if tree[path].kind != "d":
        raise ApiError("parent is not a directory - internal error")
    return [_row(backup, one, tree[one]) for one in _children(tree, path)]


def _tree(storage: Storage, backup: Volume) -> Tree:
    if backup.name in storage.server.split:
        return saved_files.tree_of(backup, saved_files.SPLIT_ARCHIVE)
    return saved_files.tree_of(backup)


def _archive_bytes(backup: Volume, name: str) -> int:
    """Return the size of a container's files, or of one drive of a VM."""
    if name in _ARCHIVES:
        return sum(disk.used_bytes for disk in backup.saved.values())
    drive = conffile.parse(backup.config)[0][name.removeprefix("drive-").partition(".")[0]]
    return drives.size_bytes(drives.parse(drive).get("size", "0"))


def _list_in_vm(backup: Volume, tree: Tree, path: Path) -> Json:
    found = _found_in_vm(tree, path)
    if tree[found].kind == "f":
        return [_row(backup, path, tree[found])]
    rows: list[Json] = []
    for child in _children(tree, found):
        target = saved_files.followed(tree, child) if _is_mounted(path) else child
        if target is not None:
            rows.append(_row(backup, (*path, child[-1]), tree[target]))
    return rows


def _is_mounted(path: Path) -> bool:
    """Return whether a path is in a file system, and not in the lists above it."""
    return len(path) >= len(saved_files.root_of((*path, "", "", "")))


def _found_in_vm(tree: Tree, path: Path) -> Path:
    root = saved_files.root_of(path)
    if path[:1] not in tree:
        raise ApiError(f"given image '{path[0]}' not found")
    if root not in tree:
        raise ApiError(f"bucket/component path not found: {'/'.join(root)}")
    if tree[root].is_unmountable:
        raise ApiError(
            f"mounting '{'/'.join(root)}' failed: all mounts failed or no supported file system"
        )
    if (found := saved_files.followed(tree, path)) is None:
        raise ApiError("ENOENT: No such file or directory")
    return found


def _children(tree: Tree, folder: Path) -> list[Path]:
    return [one for one in saved_files.below(tree, folder) if len(one) == len(folder) + 1]


def _row(backup: Volume, path: Path, node: Node) -> Row:
    row: Row = {
        "filepath": base64.b64encode(os.fsencode("/".join(path))).decode(),
        "text": os.fsencode(path[-1]).decode(errors="replace"),
        "type": node.kind,
        "leaf": int(node.kind not in "dv"),
    }
    return row | {"size": len(node.content), "mtime": backup.ctime} if node.kind == "f" else row


def _wait_for_helper(call: Call, backup: Volume) -> None:
    """Start the VM that reads the drives of a backup, unless the node runs it already."""
    now = call.world.now
    ready_at, used_at = backup.helpers.get(call.node, (0.0, -_HELPER_IDLE_S))
    if now >= max(ready_at, used_at) + _HELPER_IDLE_S:
        ready_at = now + call.world.spec.timing.helper_vm_s
    backup.helpers = {**backup.helpers, call.node: (ready_at, now)}
    if ready_at - now > _LIST_TIMEOUT_S:
        raise ApiError("list not finished in time", status=503, delay_s=_LIST_TIMEOUT_S)
    call.delay_s = max(0.0, ready_at - now)


def _volid(call: Call) -> str:
    """Return the volume of a call that the caller may make."""
    storage, volume = call.params["storage"], call.params["volume"]
    parts = volume_access.split(volume)
    if parts is not None and parts[0] != storage:
        raise bad_parameters({"volume": f"storage ID mismatch ({parts[0]} != {storage})."})
    volid = volume if parts else f"{storage}:backup/{volume.removeprefix('backup/')}"
    volume_access.check(call, volid, 0, "backup")
    if not volumes.config_of(call.world, storage).is_pbs:
        raise bad_parameters({"storage": "Only PBS storages supported for file-restore."})
    return volid


def _readable(call: Call, volid: str) -> Volume:
    storage = volumes.config_of(call.world, volid.partition(":")[0])
    return pbs.open_files(storage, volid, volumes.find(call.world, volid, call.node))


def _decoded(text: str) -> Path:
    try:
        return saved_files.split(os.fsdecode(base64.b64decode(text, validate=True)))
    except binascii.Error as error:
        raise ApiError(f"Failed base64-decoding path '{text}' - {error}") from None


def download(call: Call) -> SimResponse:
    """Answer ``GET …/file-restore/download``. Only the task shows that it has failed."""
    volid, content, refusal, path = _volid(call), b"", "", Path()
    storage, backup = call.world.storages[call.params["storage"]], None
    try:
        path = _decoded(call.params["filepath"])
        backup = _readable(call, volid)
        content = _content(storage, backup, path, is_tar=call.flag("tar"))
    except ApiError as error:
        refusal = error.text

    def work(task: Task) -> Worker:
        name = os.fsencode("/".join(path)).decode(errors="replace")
        task.say(f"Starting download of file: {name}")
        with pbs.reading(storage, backup):
            yield call.world.spec.timing.config_s
        if refusal:
            task.say(f"Error: {refusal}")
            raise TaskError(
                "file restore task failed: command '/usr/bin/proxmox-file-restore extract' failed:"
                " exit code 255"
            )

    task = call.world.tasks[call.fork("pbs-download", "", work)]
    sent = content if task.fails_at is None else content[: len(content) // 2]
    return SimResponse(content=sent, is_stream=True)


def _content(storage: Storage, backup: Volume, path: Path, *, is_tar: bool) -> bytes:
    tree, is_vm = _tree(storage, backup), backup.saved_kind is Kind.QEMU
    if is_vm and not _is_mounted(path):
        raise ApiError(f'invalid path, cannot restore meta-directory: "{"/".join(path)}"')
    found = _found_in_vm(tree, path) if is_vm else path
    if found not in tree:
        raise ApiError(f"error opening '\"/{'/'.join(path[1:])}\"'")
    if is_tar and not is_vm and tree[found].kind == "f":
        raise ApiError("cannot extract single files as archive")
    if is_tar:
        content = _tar(backup, tree, path, found)
    else:
        content = tree[found].content if tree[found].kind == "f" else _zip(tree, path, found)
    content = content[: len(content) // 2] if backup.damaged else content
    sent = {tree[one].content for one in (found, *saved_files.below(tree, found))}
    for chunk in sorted(pbs.bad_chunks(storage, backup) & sent):
        content = content.partition(chunk)[0]
    return _zstd(content) if is_tar else content


def _members(tree: Tree, path: Path, found: Path) -> Iterator[tuple[str, Node]]:
    """Yield the entries of an archive. Their names begin with the name of the folder."""
    if path[0] in _ARCHIVES and tree[found].kind != "d":
        return  # Asked for a link, the client sends an empty archive.
    top = () if path[0] in _ARCHIVES and len(path) == 1 else path[-1:]
    if top:
        is_link = path in tree and tree[path].kind == "l"
        yield top[0], tree[path] if is_link or tree[found].kind == "f" else saved_files.FOLDER
    for one in saved_files.below(tree, found):
        yield "/".join((*top, *one[len(found) :])), tree[one]


def _tar(backup: Volume, tree: Tree, path: Path, found: Path) -> bytes:
    """Return a tar archive. That of a VM has no end mark (``tar_directory``).

    In a container, ``create_tar`` looks for a hard link in the wrong place. The link becomes an
    empty file, or ends the archive if the folder is not in the root. Only a fetch of the root
    itself has real links.
    """
    is_vm, content = backup.saved_kind is Kind.QEMU, bytearray()
    members = [*_members(tree, path, found)]
    has_links = not is_vm and len(path) == 1
    for name, node in sorted(members, key=lambda one: has_links and one[1].kind == "h"):
        if node.kind == "h" and not is_vm and len(path) > 2:
            return bytes(content)
        data = node.content if node.kind == "f" else b""
        if node.kind == "h" and is_vm:
            data = tree[
                *saved_files.root_of(path), *saved_files.split(node.content.decode())
            ].content
        member = tarfile.TarInfo(name)
        member.type, member.size = _TYPES.get(node.kind, tarfile.REGTYPE), len(data)
        if is_vm and member.type == tarfile.REGTYPE:
            member.type = tarfile.AREGTYPE  # The helper VM leaves the type of a file unset.
        member.mode, member.mtime = _MODES[node.kind], backup.ctime
        member.linkname = node.content.decode() if node.kind == "l" else ""
        if node.kind == "h" and has_links:
            member.type, member.linkname = tarfile.LNKTYPE, node.content.decode().lstrip("/")
        content += member.tobuf(tarfile.GNU_FORMAT) + data + bytes(-len(data) % tarfile.BLOCKSIZE)
    return bytes(content) + bytes(0 if is_vm else 2 * tarfile.BLOCKSIZE)


def _zip(tree: Tree, path: Path, found: Path) -> bytes:
    """Return a zip archive. It has no links."""
    content = io.BytesIO()
    with zipfile.ZipFile(content, "w") as archive:
        for name, node in _members(tree, path, found):
            if node.kind in "df":
                text = os.fsencode(name).decode(errors="replace")
                if node.kind == "d":
                    text += "/"
                archive.writestr(zipfile.ZipInfo(text), node.content)
    return content.getvalue()


def _zstd(content: bytes) -> bytes:
    """Return a Zstandard frame with uncompressed blocks (RFC 8878), which needs no library."""
    frame = bytearray(b"\x28\xb5\x2f\xfd\x00\x38")
    for start in range(0, len(content) or 1, _ZSTD_BLOCK_BYTES):
        block = content[start : start + _ZSTD_BLOCK_BYTES]
        is_last = start + len(block) == len(content)
        frame += (len(block) << 3 | is_last).to_bytes(3, "little") + block
    return bytes(frame)


HANDLERS: Handlers = {
    "GET /nodes/{node}/storage/{storage}/file-restore/list": listing,
    "GET /nodes/{node}/storage/{storage}/file-restore/download": download,
}
