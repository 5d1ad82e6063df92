"""Upload a file to a storage (``upload`` in ``PVE/API2/Storage/Status.pm``).

The node that receives the file runs the task, and copies the file to its final name.
"""

import hashlib

from pvesim.core.call import Call, Handlers
from pvesim.core.state import Storage, Task, Worker
from pvesim.messages import ApiError, SimResponse, TaskError
from pvesim.outside import Json
from pvesim.storage import files, volumes

_IDLE_S = 5.0
"""So long after the last byte, pveproxy closes the connection and deletes the file."""


def upload(call: Call) -> Json | SimResponse:
    """Answer ``POST …/upload``: a multipart form with the file as its last part."""
    kind, given = call.params["content"], call.params["node"]
    node = call.node if given == "localhost" else given
    storage = volumes.on_node(call.world, call.params["storage"], node)
    files.need_folder(storage, "")
    name = files.checked_name(call)
    if kind not in storage.content:
        raise ApiError(f"storage '{storage.name}' does not support '{kind}' content")
    if node != call.node and not (node in call.world.nodes and call.world.is_linked(node)):
        raise ApiError(f"can't activate storage '{storage.name}' on node '{node}': exit code 255")
    call.delay_s = call.world.spec.timing.remote_storage_s if node != call.node else 0.0
    upid = call.fork("imgcopy", "", lambda task: _import(call, task, storage, node, name))
    return SimResponse(lost=True, delay_s=_IDLE_S) if call.delay_s >= _IDLE_S else upid


def _import(call: Call, task: Task, storage: Storage, node: str, name: str) -> Worker:
    source = call.text("tmpfilename", "/var/tmp/pveupload-0")  # noqa: S108 - PVE's own folder
    task.say(f"starting file import from: {source}")
    if call.delay_s >= _IDLE_S:
        yield call.delay_s
        raise TaskError(f"failed to stat '{source}'")
    if (expected := call.get("checksum")) is not None:
        task.say("calculating checksum...")
        found = hashlib.new(call.params["checksum-algorithm"], call.upload).hexdigest()
        if found != expected.lower():
            raise TaskError(f"checksum mismatch: got '{found}' != expect '{expected}'")
    kind, size = call.params["content"], len(call.upload)
    path, volid = files.path(storage, kind, name), f"{storage.name}:{kind}/{name}"
    task.say(f"target node: {node}")
    task.say(f"target file: {path}")
    task.say(f"file size is: {size}")
    task.say(f"command: {'cp' if node == call.node else 'scp'} -- {source} {path}")
    partial = files.put(call, volid, node, size=0)
    try:
        yield call.world.spec.timing.copy_s_per_gib * size / 1024**3
    finally:
        volumes.drop(call.world, partial)
    if size > volumes.free_bytes(storage, node):
        raise TaskError(f"import failed: cp: error writing '{path}': No space left on device")
    software = call.mirror.software_of(call.upload)
    files.put(call, volid, node, size=size, data=call.upload, software=software)
    task.say("finished file import successfully")


HANDLERS: Handlers = {"POST /nodes/{node}/storage/{storage}/upload": upload}
