"""List and download the container archives in a node's index (``PVE/API2/Nodes.pm``)."""

import hashlib

from pvesim.core.call import Call, Handlers
from pvesim.core.mirror import ARCHIVES
from pvesim.messages import ApiError, Row, bad_parameters
from pvesim.outside import Json
from pvesim.storage import volumes
from pvesim.storage.download import Download


def _rows(call: Call) -> list[Row]:
    if call.mirror.faults.get("aplinfo") == "missing":
        return []
    rows: list[Row] = []
    for url, file in call.mirror.files.items():
        folder, _, name = url.rpartition("/")
        parts = name.partition(".tar")[0].split("_")
        if folder == ARCHIVES and len(parts) == 3:
            rows.append(
                {
                    "package": parts[0],
                    "version": parts[1],
                    "architecture": parts[2],
                    "template": name,
                    "location": url,
                    "sha512sum": hashlib.sha512(file.content).hexdigest(),
                    "os": parts[0].rpartition("-")[0],
                    "headline": parts[0],
                    "section": "system",
                    "source": ARCHIVES.rpartition("/")[0],
                    "type": "lxc",
                }
            )
    return rows


def index(call: Call) -> Json:
    """Answer ``GET /nodes/{node}/aplinfo``."""
    return list[Json](_rows(call))


def download(call: Call) -> Json:
    """Answer ``POST /nodes/{node}/aplinfo``."""
    name = call.params["template"]
    row = next((row for row in _rows(call) if row["template"] == name), None)
    if row is None:
        raise bad_parameters({"template": "no such template"})
    storage = volumes.on_node(call.world, call.params["storage"], call.node)
    if "vztmpl" not in storage.content:
        raise ApiError(f"storage '{storage.name}' does not support templates")
    return Download(
        url=str(row["location"]),
        storage=storage,
        kind="vztmpl",
        name=name,
        checksums={"sha512": str(row["sha512sum"])},
    ).start(call)


HANDLERS: Handlers = {"GET /nodes/{node}/aplinfo": index, "POST /nodes/{node}/aplinfo": download}
