"""Read nodes, guests and volumes, and tell those of a run from all others."""

import re
from dataclasses import dataclass
from urllib.parse import quote

from accept.api import Api, Row
from accept.errors import require


@dataclass(frozen=True)
class Found:
    """A guest in PVE."""

    vmid: int
    node: str
    type: str
    config: Row

    @property
    def path(self) -> str:
        """Return its path in the API."""
        return f"/nodes/{self.node}/{self.type}/{self.vmid}"

    @property
    def name(self) -> str:
        """Return its name in PVE."""
        return str(self.config.get("name") or self.config.get("hostname") or "")

    def belongs_to(self, run: str) -> bool:
        """Return whether its notes name this run and its own VMID. Those of a clone do not."""
        return is_marked(self.config.get("description", ""), run, self.vmid)


def notes(run: str, vmid: int) -> str:
    """Return the notes of a guest that the run creates without qlop."""
    return f"Test guest of scripts/accept, run={run} vmid={vmid}"


def is_marked(text: str, run: str, vmid: int) -> bool:
    """Return whether a text has `notes`, or qlop's owner mark, for this run and VMID."""
    return re.search(rf"\b(?:cluster|run)={run} (?:\S+ )*vmid={vmid}\b", text) is not None


def nodes(api: Api) -> list[str]:
    """Return all nodes, that of the endpoint first. They must be online, and have a quorum."""
    rows = api.rows("/cluster/status")
    require(all(row.get("quorate", 1) for row in rows), "the cluster has no quorum")
    members = [row for row in rows if row["type"] == "node"]
    for row in members:
        require(row.get("online"), f"node {row['name']} is offline")
    return [row["name"] for row in sorted(members, key=lambda r: (not r.get("local"), r["name"]))]


def listed(api: Api) -> list[Row]:
    """Return the rows of all guests in the cluster."""
    return api.rows("/cluster/resources", type="vm")


def guests(api: Api, vmids: range) -> list[Found]:
    """Return the guests in a range, with their present configurations."""
    places = sorted((r["vmid"], r["node"], r["type"]) for r in listed(api) if r["vmid"] in vmids)
    return [
        Found(vmid, node, kind, api.get(f"/nodes/{node}/{kind}/{vmid}/config"))
        for vmid, node, kind in places
    ]


def is_running(api: Api, guest: Found) -> bool:
    """Return whether the guest has a process."""
    return bool(api.get(f"{guest.path}/status/current")["status"] != "stopped")


def storages(api: Api, node: str) -> dict[str, Row]:
    """Return the enabled storages of a node by name."""
    return {row["storage"]: row for row in api.rows(f"/nodes/{node}/storage", enabled=1)}


def volumes(api: Api, *names: str | None) -> list[Row]:
    """Return what the token sees on these storages of all nodes, with its `node` and `path`."""
    found: dict[tuple[str, str], Row] = {}
    for node in nodes(api):
        for name, storage in storages(api, node).items():
            path = f"/nodes/{node}/storage/{name}/content"
            for row in api.rows(path) if name in names else ():
                place = "" if storage.get("shared") else node
                more = {
                    "node": node,
                    "place": place,
                    "path": f"{path}/{quote(row['volid'], safe='')}",
                }
                found.setdefault((place, row["volid"]), row | more)
    return list(found.values())


def rights(api: Api, path: str) -> set[str]:
    """Return the privileges of the token on a path."""
    return set(api.get("/access/permissions", path=path).get(path, {}))
