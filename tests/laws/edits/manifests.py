"""Edit the ``spec`` of a service as a dictionary, and say which facts it asks for."""

import json
import re
from collections.abc import Iterator
from copy import deepcopy
from functools import cache, lru_cache
from typing import Any

import yaml

from pvesim import cluster_spec
from qlop.manifest.load import Loaded, load
from tests.laws.edits import cluster, facts
from tests.laws.edits.facts import Facts
from tests.laws.edits.table import CONTAINER, ENTRIES, ROWS, SLOTS, VM, Row
from tests.manifest import trees

Spec = dict[str, Any]

EDITS = ("set", "remove", "insert", "swap")
CLUSTER = f"""\
apiVersion: qlop/v1
kind: Cluster
metadata: {{name: hospital}}
spec:
  nodes: [{cluster.NODE}]
  vmidRange: {cluster.FIRST}-10999
  policy: {{mountPoints: warn}}
  defaults: {{update: {{readyAfter: 0s}}, shutdown: {{thenStop: true}}}}
"""
_ANY = """
memory: 2GiB
networks:
  - {bridge: vmbr0, address: '10.0.0.1{index}/16'}
  - {bridge: vmbr1, vlan: 21, mtu: 1300, rate: 110, address: '10.1.0.1{index}/24'}
  - {bridge: vmbr1}
"""
_VM = f"""{_ANY}
type: vm
source: {{clone: {{template: 9000}}}}
cloudInit: {{user: admin}}
disks: [{{slot: scsi0}}, {{slot: scsi1, storage: nas, size: 3GiB, persistent: true}}]
"""
_CONTAINER = f"""{_ANY}
type: container
source: {{archive: '{cluster.ARCHIVES[0]}'}}
container: {{unprivileged: true}}
rootfs: {{storage: nas, size: 3GiB}}
mountPoints:
  - {{path: /srv/a, storage: nas, size: 3GiB, persistent: true}}
  - {{path: /srv/b, storage: nas, size: 3GiB, backup: true}}
  - {{path: /srv/c, storage: nas, size: 3GiB}}
"""
_DEVICES = f"""
cdDrives: [{{slot: ide0, iso: '{cluster.ISOS[0]}'}}]
pciDevices: [{{mapping: pci0, rombar: false}}, {{mapping: pci1}}]
usbDevices: [{{mapping: usb0, usb3: true}}, {{mapping: usb1}}]
virtiofs: [{{mapping: dir0, cache: never}}, {{mapping: dir1}}]
"""
NEW = {
    "vm": _VM,
    "vm-with-devices": _VM + _DEVICES,
    "two-vms": f"{_VM}replicas: 2",
    "container": _CONTAINER,
    "two-containers": f"{_CONTAINER}replicas: 2",
}
"""The first manifests of the guests that qlop creates, by the name of the start."""


@cache
def _parsed(text: str) -> Any:
    return yaml.safe_load(text)


def parsed(text: str) -> Any:
    return deepcopy(_parsed(text))


@lru_cache(maxsize=64)
def _loaded(text: str, nodes: str) -> Loaded:
    document = CLUSTER.replace(f"[{cluster.NODE}]", f"[{nodes}]")
    return load(trees.tree(document, web=trees.service(text)), _cluster_alone(document))


@cache
def _cluster_alone(document: str) -> Loaded:
    return load(trees.tree(document))


def loaded(spec: Spec) -> Loaded:
    """Return the service in a Cluster that has the nodes of its placement."""
    return _loaded(json.dumps(spec), ", ".join(entries(spec, "placement.nodes") or [cluster.NODE]))


def protected(spec: Spec, site: str) -> Spec:
    """Return a service with what its site offers: backups on its server, and replication on ZFS."""
    described = cluster_spec.site(site)
    nodes = [one.name for one in described.nodes]
    spec = spec | {
        "placement": {"nodes": nodes, "preferred": [cluster.NODE], "spread": False},
        "backup": {"schedule": "hourly", "storage": cluster_spec.PBS.name, "keep": {"last": 2}},
    }
    has_zfs = any(one.type == "zfspool" for one in described.storages)
    return spec | {"replication": {"every": "1m", "nodes": nodes[:2]}} if has_zfs else spec


def value_at(part: Any, key: str) -> Any:
    """Return the value of a key such as ``networks.0.vlan``. Below a ``none``, all is ``none``."""
    for word in key.split("."):
        if isinstance(part, dict):
            part = part.get(word)
        elif isinstance(part, list):
            part = part[int(word)] if int(word) < len(part) else None
        elif part != "none":
            return None
    return part


def entries(spec: Spec, key: str) -> list[Any]:
    found = value_at(spec, key)
    return found if isinstance(found, list) else []


def slots(spec: Spec, key: str) -> dict[str, Spec]:
    """Return the entries of a list of mappings by their slots."""
    return {
        one.get("slot") or f"{one.get('bus', SLOTS.get(key))}{one.get('index', position)}": one
        for position, one in enumerate(entries(spec, key))
    }


def with_slots(spec: Spec) -> Spec:
    """Return the same guest with a ``slot`` in each entry."""
    spec = deepcopy(spec)
    for key in SLOTS:
        for position, (slot, entry) in enumerate(slots(spec, key).items()):
            entry["slot"] = slot
            if (key, spec["type"]) == ("networks", CONTAINER):
                entry.setdefault("name", f"eth{position}")
    return spec


def edited(spec: Spec, commit: str) -> Spec:
    """Return a manifest after edits that are joined by ``&``, or unchanged if an entry is missing.

    The edits are ``set KEY YAML``, ``remove KEY``, ``insert LIST.N YAML`` and ``swap LIST.N M``.
    """
    after = deepcopy(spec)
    try:
        for edit in commit.split(" & "):
            verb, key, *text = edit.split(maxsplit=2)
            path = [int(word) if word.isdecimal() else word for word in key.split(".")]
            _edit(after, verb, path, parsed("".join(text)))
    except IndexError:
        return spec
    return after


def _edit(part: Any, verb: str, path: list[Any], value: Any) -> None:
    word, *rest = path
    if rest:
        if isinstance(part, dict) and not isinstance(part.get(word), dict | list):
            part[word] = [] if isinstance(rest[0], int) else {}
        _edit(part[word], verb, rest, value)
        if part[word] == {} and isinstance(part, dict):
            del part[word]
    elif verb == "set":
        part[word] = value
    elif verb == "insert":
        part.insert(word, value)
    elif verb == "swap":
        part[word], part[value] = part[value], part[word]
    elif isinstance(part, list) or word in part:
        del part[word]


@cache
def choices(row: Row) -> dict[str, str]:
    """Return the values of a row as YAML, each with its text in PVE if the table has one."""
    return dict(one.partition(" -> ")[::2] for one in row.values.split(" | "))


def stored(row: Row, value: Any) -> str:
    """Return the text that PVE has for a value."""
    if isinstance(value, list):
        return ";".join(map(str, value)) or "0" * (row.key == "hotplug")
    text = json.dumps(value) if isinstance(value, bool) else str(value)
    if text == "none" and text not in choices(row):
        return ""
    if row.fact.endswith(".size"):
        return text.removesuffix("iB")
    if size := re.fullmatch(r"(\d+)([GM])iB", text):
        return str(int(size[1]) * {"G": 1024, "M": 1}[size[2]])
    return choices(row).get(text) or {"true": "1", "false": "0"}.get(text, text)


def _declared(spec: Spec) -> Iterator[tuple[str, str]]:
    """Yield each fact that a key of the manifest names, with its text."""
    lists = {key: slots(spec, key) for key in ENTRIES}
    for position, slot in enumerate(lists["networks"]):
        is_vm = spec["type"] == VM
        yield (f"{slot}.model", "virtio") if is_vm else (f"{slot}.name", f"eth{position}")
    for row in ROWS[spec["type"]]:
        key, _, inner = row.key.rpartition(".*.")
        is_unused = spec["type"] == VM and "cloudInit" not in spec
        if not row.fact or (is_unused and row.fact.startswith(_OF_CLOUD_INIT)):
            continue
        for slot, part in lists[key].items() if key else [("", spec)]:
            if (value := value_at(part, inner)) is not None:
                fact = row.fact.replace("drive#", slot).replace("#", re.sub(r"\D", "", slot))
                is_removed = value_at(part, inner.rpartition(".")[0]) == "none"
                is_removed &= not inner.endswith(".value")  # `NAME: text` is short for it.
                text = "" if is_removed else stored(row, value)
                yield from _split(fact, text, is_none=value == "none")


_OF_CLOUD_INIT = ("ipconfig", "nameserver", "searchdomain")


def _split(fact: str, text: str, *, is_none: bool) -> Iterator[tuple[str, str]]:
    """Yield the facts of one key. Two lists have an option for each entry."""
    if fact == "serial":
        ports = text.split(";") if text or is_none else ()
        yield from ((f"serial{number}", one) for number, one in enumerate(ports))
    elif fact == "lxc":
        yield from (line.partition(" = ")[::2] for line in text.split(";") if line)
    else:
        yield fact, text


@lru_cache(maxsize=64)
def _wanted(text: str, index: int) -> Facts:
    spec = json.loads(text)
    return {
        fact: facts.plain(spec["type"], fact, value.replace("{index}", str(index)))
        for fact, value in _declared(spec)
    }


def wanted(spec: Spec, index: int) -> Facts:
    """Return the facts that a manifest asks for. An empty one must be absent."""
    return _wanted(json.dumps(spec), index)


def is_met(fact: str, want: str, have: str) -> bool:
    """Return whether a value is the wanted one. A family of machines matches each version."""
    family = {"q35": "pc-q35-", "": "pc-i440fx-"}.get(want) if fact == "machine" else None
    return have == want or (family is not None and have.startswith(family))
