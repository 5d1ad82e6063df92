"""Store mappings of devices and directories of nodes, which guests can use by name.

It follows ``PVE/API2/Cluster/Mapping/{PCI,USB,Dir}.pm`` (pve-manager) and ``PVE/Mapping``
(pve-guest-common). A simulated node has only the usual directories, and each mapped device that is
not in ``Node.unplugged``.
"""

import functools
import hashlib

from pvesim.core.call import Call, Handler, Handlers, constant
from pvesim.guests import drives, mapped_devices
from pvesim.messages import ApiError, Row
from pvesim.outside import Json
from pvesim.qemu.config import split_list
from pvesim.schema.params import ARRAY_SEPARATOR

_NAMES = {"pci": "hardware", "usb": "hardware", "dir": "directory"}
"""The name of each kind in error texts."""
_NUMBERS = {"mdev", "live-migration-capable"}

_OPTIONAL = {"pci": {"description", *_NUMBERS}, "usb": {"description"}, "dir": {"description"}}
_SEEN_BY = ("Mapping.Modify", "Mapping.Use", "Mapping.Audit")


def _stored(call: Call, kind: str) -> dict[str, dict[str, str]]:
    return call.world.mappings.setdefault(kind, {})


def _digest(call: Call, kind: str) -> str:
    """Return the SHA-1 of the configuration file (``write_config`` in ``PVE/SectionConfig.pm``)."""
    text = ""
    for name, options in _stored(call, kind).items():
        lines = [f"\tmap {entry}\n" for entry in options["map"].split(ARRAY_SEPARATOR)]
        lines += [f"\t{key} {options[key]}\n" for key in sorted(options) if key != "map"]
        text += f"{name}\n{''.join(lines)}\n"
    return hashlib.sha1(text.encode(), usedforsecurity=False).hexdigest()


def _row(call: Call, kind: str, name: str) -> Row:
    row: Row = {"digest": _digest(call, kind), "type": kind}
    for key, value in _stored(call, kind)[name].items():
        row[key] = int(value) if key in _NUMBERS else value
    row["map"] = list[Json](_stored(call, kind)[name]["map"].split(ARRAY_SEPARATOR))
    return row


def listing(kind: str, call: Call) -> Json:
    """Answer ``GET /cluster/mapping/KIND`` with the mappings that the caller may see."""
    asked = call.get("check-node")
    node = call.contacted if asked == "localhost" else asked
    rows: list[Json] = []
    for name in _stored(call, kind):
        if not any(call.may(f"/mapping/{kind}/{name}", right) for right in _SEEN_BY):
            continue
        row = {**_row(call, kind, name), "id": name}
        if node is not None:
            row["errors" if kind == "usb" else "checks"] = _checks(call, kind, name, node)
        rows.append(row)
    return rows


def _checks(call: Call, kind: str, name: str, node: str) -> list[Json]:
    entries = _stored(call, kind)[name]["map"].split(ARRAY_SEPARATOR)
    here = [one for one in map(_entry, entries) if one["node"] == node]
    if not here:
        return [{"severity": "warning", "message": f"No mapping for node {node}."}]
    complaints = [mapped_devices.complaint(call.world, kind, entry) for entry in here]
    return [
        {"severity": "error", "message": f"Invalid configuration: {text}\n"}
        for text in complaints
        if text
    ]


def _entry(text: str) -> dict[str, str]:
    return drives.parse(text, "")


def read(kind: str, call: Call) -> Json:
    """Answer ``GET /cluster/mapping/KIND/{id}``."""
    name = call.params["id"]
    if name not in _stored(call, kind):
        raise ApiError(f"mapping '{name}' not found")
    return _row(call, kind, name)


def _lock_name(kind: str) -> str:
    return f"file-mapping_{'directory' if kind == 'dir' else kind}_cfg"


def create(kind: str, call: Call) -> None:
    """Answer ``POST /cluster/mapping/KIND``."""
    name = call.params["id"]
    _check_map(call, kind)
    prefix = f"create {_NAMES[kind]} mapping failed: "
    call.world.need_quorum_prefixed(prefix, _lock_name(kind))
    if name in _stored(call, kind):
        raise ApiError(f"{prefix}{kind} ID '{name}' already defined")
    given = _given(call)
    try:
        _check_lines(given)
    except ApiError as error:
        raise ApiError(prefix + error.text) from error
    _stored(call, kind)[name] = _as_read_back(given)
    call.world.wrote_file(f"mapping/{kind}.cfg")


def _given(call: Call) -> dict[str, str]:
    handled = {"id", "digest", "delete"}
    return {key: value for key, value in call.params.items() if key not in handled}


def _check_lines(given: dict[str, str]) -> None:
    """Refuse line breaks, which the configuration file can't contain (``write_config``)."""
    if any("\n" in value for value in given.values()):
        raise ApiError("property contains a line feed")


def _as_read_back(options: dict[str, str]) -> dict[str, str]:
    """Return options as they are after PVE has written and read the file."""
    return {key: value.strip() for key, value in options.items() if value.strip()}


def _check_map(call: Call, kind: str) -> None:
    """Refuse missing directories and duplicate nodes (``assert_valid_map_list``)."""
    entries = [_entry(text) for text in call.items("map")]
    if kind != "dir" or not entries:
        return
    for entry in entries:
        if entry["node"] == call.contacted and (
            complaint := mapped_devices.complaint(call.world, kind, entry)
        ):
            raise ApiError(complaint)
    nodes = [entry["node"] for entry in entries]
    for node in nodes:
        if (times := nodes.count(node)) > 1:
            raise ApiError(f"Node '{node}' is specified {times} times.")


def update(kind: str, call: Call) -> None:
    """Answer ``PUT /cluster/mapping/KIND/{id}``."""
    name, delete = call.params["id"], split_list(call.text("delete"))
    prefix = f"update {_NAMES[kind]} mapping failed: "
    call.world.need_quorum_prefixed(prefix, _lock_name(kind))
    if (digest := call.get("digest")) and digest != _digest(call, kind):
        raise ApiError(
            f"{prefix}detected modified configuration - file changed by other user? Try again."
        )
    if name not in _stored(call, kind):
        raise ApiError(f"{prefix}{kind} ID '{name}' does not exist")
    given = _given(call)
    if "map" not in given:
        raise ApiError(f"{prefix}missing value for required option 'map'")
    try:
        _check_map(call, kind)
        _check_lines(given)
    except ApiError as error:
        raise ApiError(prefix + error.text) from error
    for option in delete:
        if option == "map":
            raise ApiError(f"{prefix}unable to delete required option '{option}'")
        if option not in _OPTIONAL[kind]:
            raise ApiError(f"{prefix}no such option '{option}'")
        if option in given:
            raise ApiError(
                f"{prefix}unable to set and delete property '{option}' at the same time!"
            )
    stored = _stored(call, kind)[name]
    for option in delete:
        stored.pop(option, None)
    _stored(call, kind)[name] = _as_read_back(stored | given)
    call.world.wrote_file(f"mapping/{kind}.cfg")


def delete(kind: str, call: Call) -> None:
    """Answer ``DELETE /cluster/mapping/KIND/{id}``. A missing mapping is not an error."""
    call.world.need_quorum_prefixed(f"delete {kind} mapping failed: ", _lock_name(kind))
    _stored(call, kind).pop(call.params["id"], None)
    call.world.wrote_file(f"mapping/{kind}.cfg")


def _handlers() -> dict[str, Handler]:
    kinds = ("dir", "pci", "usb")
    found = {"GET /cluster/mapping": constant([{"name": kind} for kind in kinds])}
    for kind in kinds:
        base = f"/cluster/mapping/{kind}"
        found |= {
            f"GET {base}": functools.partial(listing, kind),
            f"POST {base}": functools.partial(create, kind),
            f"GET {base}/{{id}}": functools.partial(read, kind),
            f"PUT {base}/{{id}}": functools.partial(update, kind),
            f"DELETE {base}/{{id}}": functools.partial(delete, kind),
        }
    return found


HANDLERS: Handlers = _handlers()
