"""Turn outputs and the state of pvesim into facts that a script can rely on.

A fact is a name with a value. Wording, times, sizes and ids are left out. A new name is an
addition, which breaks no script. So each fact about pvesim has a complete list as its value:
another task or another snapshot is never only an addition.
"""

import re
from collections.abc import Iterator

from prometheus_client.parser import text_string_to_metric_families

from pvesim.core.engine import World
from pvesim.core.state import Task

PRESENT = "yes"
COMPARED_KEYS = frozenset(
    {"format", "health", "kind", "needs", "outcome", "power", "result", "risk", "state", "verb"}
)
"""Scripts compare the values of these keys with fixed words."""

_TYPES = {bool: "a boolean", int: "a number", float: "a number", str: "a string"}
_MEASURED = re.compile(r"_(seconds|bytes|ratio|per_second)(_|$)")
_OF_THE_BUILD = frozenset({"version", "commit", "revision"})


def of_json(value: object, path: str = "") -> Iterator[str]:
    """Yield each key with its type. All entries of a list have the same path."""
    if path:
        yield f"{path} exists"
    if isinstance(value, dict):
        yield f"{path or '.'} is an object"
        for key, inner in value.items():
            yield from of_json(inner, f"{path}.{key}")
    elif isinstance(value, list):
        yield f"{path or '.'} is a list"
        for inner in value:
            yield from of_json(inner, f"{path}[]")
    elif value is not None:
        yield f"{path} is {_TYPES[type(value)]}"
        is_word = re.fullmatch(r"\S+", str(value))
        if is_word and path.rpartition(".")[2] in COMPARED_KEYS:
            yield f"{path} is {value!r}"


def of_metrics(text: str) -> dict[str, str]:
    """Return the type of each metric of qlop, and its series.

    A gauge that counts or flags something has its value. Counters and histograms follow the
    work of the daemon, so only the names of their labels are facts.
    """
    found = {}
    for family in text_string_to_metric_families(text):
        if not family.name.startswith("qlop_"):
            continue
        found[f"type of {family.name}"] = family.type
        for sample in family.samples:
            if family.type != "gauge" or _OF_THE_BUILD & sample.labels.keys():
                found[f"{sample.name}{{{','.join(sorted(sample.labels))}}}"] = PRESENT
                continue
            labels = ",".join(f"{key}={value}" for key, value in sorted(sample.labels.items()))
            value = PRESENT if _MEASURED.search(family.name) else f"{sample.value:g}"
            found[f"{sample.name}{{{labels}}}"] = value
    return found


def of_cluster(world: World, tasks: list[Task]) -> dict[str, str]:
    """Return the guests with their snapshots, their volumes, and their share of these tasks."""
    volumes = world.volumes.values()
    disks = [one for one in volumes if one.content in {"images", "rootdir"}]
    backups = [one for one in volumes if one.content == "backup"]
    vmids = {*world.guests, *(one.vmid for one in disks)}
    found = {"guests": _listed(map(str, sorted(vmids)))}
    for vmid in vmids:
        places = [f"{one.volid}@{one.node or 'all'}" for one in disks if one.vmid == vmid]
        found[f"volumes of {vmid}"] = _listed(sorted(places))
        found[f"backups of {vmid}"] = _listed(one.storage for one in backups if one.vmid == vmid)
        found[f"tasks of {vmid}"] = _listed(one.type for one in tasks if one.id == str(vmid))
    for vmid, guest in world.guests.items():
        found[f"state of {vmid}"] = f"{'running' if guest.is_running else 'off'} on {guest.node}"
        found[f"snapshots of {vmid}"] = _listed(sorted(map(_without_numbers, guest.snapshots)))
    others = [one for one in tasks if one.id not in map(str, vmids)]
    found["other tasks"] = _listed(sorted(f"{one.type}:{one.id}" for one in others))
    return found


def _without_numbers(name: str) -> str:
    return re.sub(r"(?<=^qlop-)[0-9a-f]{8}$|\d+", "N", name)


def _listed(words) -> str:
    return " ".join(words) or "none"
