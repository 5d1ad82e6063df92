"""Download files from the simulated mirror to a storage.

It follows ``PVE/API2/Storage/Status.pm`` and ``download_file_from_url`` in ``PVE/Tools.pm``. An
unknown URL has a file with every checksum. A URL on this host refuses the connection, unless the
mirror is served there.
"""

import hashlib
import http.client
from collections.abc import Mapping
from dataclasses import dataclass, replace
from urllib.parse import urlsplit

from pvesim.core.call import Call, Handlers
from pvesim.core.mirror import MirrorDownError, MirrorFile
from pvesim.core.state import Storage, Task, Worker
from pvesim.lxc.environment import OCI_ARCHIVE
from pvesim.messages import ApiError, TaskError
from pvesim.outside import Json
from pvesim.storage import files, volumes

_ANY = MirrorFile(content=b"", size_bytes=600 * 1024**2)
_LINE_BYTES = 32 * 1024**2
"""wget writes one line of progress for so many bytes."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Download:
    """What to fetch, and where to store it. ``checksums`` has the algorithm and its digits."""

    url: str
    storage: Storage
    kind: str
    name: str
    checksums: Mapping[str, str]

    def start(self, call: Call) -> str:
        """Start the task, and return its UPID."""
        return call.fork("download", self.name, lambda task: self._run(call, task))

    def _run(self, call: Call, task: Task) -> Worker:
        path = files.path(self.storage, self.kind, self.name)
        volid = f"{self.storage.name}:{self.kind}/{self.name}"
        task.say(f"downloading {self.url} to {path}")
        if (old := volumes.find(call.world, volid, call.node)) is not None:
            if not self.checksums:
                raise TaskError(f"refusing to override existing file '{path}'")
            self._verify(old.data, ", aborting")
            task.say(
                "calculating checksum of existing file...OK, got correct file already,"
                " no need to download"
            )
            return
        file = _get(call, task, self.url)
        size = file.size_bytes or len(file.content)
        task.say(f"Length: {size} ({size >> 20}M) [application/octet-stream]")
        for done in range(0, size, _LINE_BYTES):
            part = min(_LINE_BYTES, size - done)
            yield call.world.spec.timing.copy_s_per_gib * part / 1024**3
            if done + part > volumes.free_bytes(self.storage, call.node):
                where = f"{path}.tmp_dwnl.{task.pid}"
                raise TaskError(
                    f"download failed: Cannot write to '{where}' (No space left on device)."
                )
            task.say(f"{done >> 10:6}K {'........ ' * 4}{100 * (done + part) // size:2}%  256M 1s")
        self._verify(file.content, "")
        if self.checksums:
            task.say("calculating checksum...OK, checksum verified")
        is_other = file.content.startswith(b"PK\3\4") or file.content[510:512] == b"\x55\xaa"
        if is_other and self.name.endswith((".qcow2", ".vmdk")):  # Any bytes pass as raw.
            raise TaskError(
                "failed to verify file: failed to query file information with qemu-img"
            )
        files.put(call, volid, call.node, size=size, data=file.content, software=file.software)
        task.say(f"download of '{self.url}' to '{path}' finished")

    def _verify(self, content: bytes, ending: str) -> None:
        if not content:
            return
        for algorithm, expected in self.checksums.items():
            found = hashlib.new(algorithm, content).hexdigest()
            if found != expected.lower():
                raise TaskError(f"checksum mismatch: got '{found}' != expect '{expected}'{ending}")


def _get(call: Call, task: Task, url: str) -> MirrorFile:
    try:
        file = _file_at(call, url)
    except (OSError, http.client.HTTPException) as error:
        raise TaskError(
            f"download failed: Connecting to {_server(url)}... failed: Connection refused."
        ) from error
    if file is None:
        task.say("ERROR 404: Not Found.")
        raise TaskError("download failed: exit code 8")
    return file


def _server(url: str) -> str:
    parts = urlsplit(url)
    return f"{parts.hostname}:{parts.port or (443 if parts.scheme == 'https' else 80)}"


def _file_at(call: Call, url: str) -> MirrorFile | None:
    if urlsplit(url).hostname in {"127.0.0.1", "localhost"}:
        return _get_served(call, url)
    return call.mirror.get(url) or (None if call.mirror.fault_of(url) == "missing" else _ANY)


def _get_served(call: Call, url: str) -> MirrorFile | None:
    address = call.mirror.address
    if not address or not url.startswith(f"{address}/"):
        raise MirrorDownError
    connection = http.client.HTTPConnection(urlsplit(address).netloc, timeout=5)
    try:
        connection.request("GET", url.removeprefix(address))
        answer = connection.getresponse()
        file = call.mirror.get(call.mirror.url_of(url.removeprefix(address)))
        return file and replace(file, content=answer.read())
    finally:
        connection.close()


def _storage_for(call: Call, kind: str) -> Storage:
    storage = volumes.on_node(call.world, call.params["storage"], call.node)
    files.need_folder(storage, ", not a file based storage!")
    if kind not in storage.content:
        raise ApiError(f"storage '{storage.name}' is not configured for content-type '{kind}'")
    return storage


def download_url(call: Call) -> Json:
    """Answer ``POST …/download-url``."""
    kind, checksum = call.params["content"], call.text("checksum")
    return Download(
        url=call.params["url"],
        storage=_storage_for(call, kind),
        kind=kind,
        name=files.checked_name(call),
        checksums={call.params["checksum-algorithm"]: checksum} if checksum else {},
    ).start(call)


def metadata(call: Call) -> Json:
    """Answer ``GET /nodes/{node}/query-url-metadata``."""
    url = call.params["url"]
    try:
        file = _file_at(call, url)
    except (OSError, http.client.HTTPException) as error:
        cause = f"500 Can't connect to {_server(url)} (Connection refused)"
        raise ApiError(f"invalid server response: '{cause}'") from error
    if file is None:
        raise ApiError("invalid server response: '404 Not Found'")
    return {
        "filename": urlsplit(url).path.rpartition("/")[2],
        "mimetype": "application/octet-stream",
        "size": file.size_bytes or len(file.content),
    }


def pull(call: Call) -> Json:
    """Answer ``POST …/oci-registry-pull``. For faults, the URL is ``docker://REFERENCE``."""
    if files.version(call) < [9, 1]:
        path = call.route.template.format(**call.params)
        raise ApiError(f"Method 'POST {path}' not implemented", status=501, bare=True)
    storage, reference = _storage_for(call, "vztmpl"), call.params["reference"]
    name = files.normalized(call.text("filename", reference)) + ".tar"
    if volumes.find(call.world, f"{storage.name}:vztmpl/{name}", call.node) is not None:
        raise ApiError(f"refusing to override existing file '{name}'")
    return call.fork("ociregistrypull", name, lambda task: _pull(call, task, storage, name))


def _pull(call: Call, task: Task, storage: Storage, name: str) -> Worker:
    url, size = f"docker://{call.params['reference']}", 60 * 1024**2
    yield call.world.spec.timing.copy_s_per_gib * size / 1024**3
    causes = {"down": "connect: connection refused", "missing": "manifest unknown"}
    cause = causes.get(call.mirror.fault_of(url), "")
    if not cause and size > volumes.free_bytes(storage, call.node):
        cause = "no space left on device"
    if cause:
        task.say(f'level=fatal msg="initializing source {url}: {cause}"')
        target = f"oci-archive:{files.path(storage, 'vztmpl', name)}.tmp.{task.pid}"
        raise TaskError(f"command 'skopeo copy {url} {target}' failed: exit code 1")
    data = OCI_ARCHIVE + url.encode()
    files.put(call, f"{storage.name}:vztmpl/{name}", call.node, size=size, data=data)


_STORAGE = "/nodes/{node}/storage/{storage}"

HANDLERS: Handlers = {
    "GET /nodes/{node}/query-url-metadata": metadata,
    f"POST {_STORAGE}/download-url": download_url,
    f"POST {_STORAGE}/oci-registry-pull": pull,
}
