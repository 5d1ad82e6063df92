"""Answer the reads about Ceph. The keys, texts and delays are those of a real Ceph 16.2."""

from collections.abc import Iterator
from math import inf

from pvesim.core.call import Call, Handlers
from pvesim.core.ceph_state import Ceph
from pvesim.messages import ApiError, Row
from pvesim.outside import Json

_NOTICED_S = {"mon": 15.0, "osd": 25.0, "mgr": 30.0}
"""How long Ceph still reports a dead daemon as working."""
_PGS = 32
_COPIES = 3
_CLEAN = "active+clean"
_INACTIVE = "undersized+degraded+peered"


def _down(call: Call, ceph: Ceph, kind: str, *, within_s: float = 0.0) -> list[str]:
    """Return the nodes whose daemon is known to be down, or was in the last seconds."""
    found = []
    for node in map(call.world.nodes.__getitem__, ceph.nodes):
        power = node.down_at, node.boot_at if node.up else inf
        if any(
            start and min(start + _NOTICED_S[kind], end) <= call.world.now < end + within_s
            for start, end in (power, ceph.outages.get((kind, node.name), (0.0, 0.0)))
        ):
            found.append(node.name)
    return found


def _up(call: Call, ceph: Ceph, kind: str) -> list[str]:
    return sorted({*ceph.nodes} - {*_down(call, ceph, kind)})


def _connect(call: Call) -> Ceph:
    ceph = call.world.nodes[call.node].ceph
    if ceph is None:
        raise ApiError("binary not installed: /usr/bin/ceph-mon")
    if 2 * len(_up(call, ceph, "mon")) <= len(ceph.nodes):
        raise ApiError("got timeout", delay_s=5.0)
    return ceph


def _pg_state(call: Call, ceph: Ceph) -> str:
    if not _up(call, ceph, "mgr"):
        return _CLEAN  # Only a manager updates these figures.
    if down := _down(call, ceph, "osd"):
        has_enough = min(_COPIES, len(ceph.nodes)) - len(down) >= ceph.min_size
        return "active+undersized+degraded" if has_enough else _INACTIVE
    is_behind = _down(call, ceph, "osd", within_s=ceph.recovery_s)
    return "active+recovering+degraded" if is_behind else _CLEAN


def _checks(call: Call, ceph: Ceph) -> Iterator[tuple[str, str, int]]:
    if not _up(call, ceph, "mgr"):
        yield "MGR_DOWN", "no active mgr", 0
    if down := len(_down(call, ceph, "mon")):
        quorum = ",".join(_up(call, ceph, "mon"))
        yield "MON_DOWN", f"{down}/{len(ceph.nodes)} mons down, quorum {quorum}", down
    if flags := ",".join(sorted(ceph.flags)):
        yield "OSDMAP_FLAGS", f"{flags} flag(s) set", len(flags)
    if down := len(_down(call, ceph, "osd")):
        yield "OSD_DOWN", f"{down} osds down", down
        hosts = "hosts" if down > 1 else "host"
        yield "OSD_HOST_DOWN", f"{down} {hosts} ({down} osds) down", down
    if _pg_state(call, ceph) == _INACTIVE:
        yield "PG_AVAILABILITY", f"Reduced data availability: {_PGS} pgs inactive", _PGS
    if _pg_state(call, ceph) != _CLEAN:
        yield "PG_DEGRADED", f"Degraded data redundancy: {_PGS} pgs degraded", _PGS


def _down_osds(call: Call, ceph: Ceph) -> list[Json]:
    details: list[Json] = []
    for name in _down(call, ceph, "osd"):
        place = f"root=default,host={name}{ceph.host_suffix}"
        details.append({"message": f"osd.{ceph.nodes.index(name)} ({place}) is down"})
    return details


def status(call: Call) -> Json:
    """Answer ``GET …/ceph/status``. If all failed checks are muted, it says ``HEALTH_OK``."""
    ceph = _connect(call)
    checks: Row = {
        code: {
            "severity": "HEALTH_WARN",
            "summary": {"message": message, "count": count},
            "detail": _down_osds(call, ceph) if code == "OSD_DOWN" else [],
            "muted": code in ceph.muted,
        }
        for code, message, count in _checks(call, ceph)
    }
    quorum, managers = _up(call, ceph, "mon"), _up(call, ceph, "mgr")
    return {
        "health": {
            "status": "HEALTH_WARN" if checks.keys() - ceph.muted else "HEALTH_OK",
            "checks": checks,
            "mutes": [{"code": code, "sticky": True} for code in sorted(ceph.muted)],
        },
        "quorum": [ceph.nodes.index(name) for name in quorum],
        "quorum_names": [*quorum],
        "monmap": {"mons": [{"rank": rank, "name": name} for rank, name in enumerate(ceph.nodes)]},
        "mgrmap": {"available": bool(managers), "active_name": min(managers, default="")},
        "osdmap": {
            "epoch": ceph.epoch,
            "num_osds": len(ceph.nodes),
            "num_up_osds": len(_up(call, ceph, "osd")),
            "num_in_osds": len(ceph.nodes),
            "num_remapped_pgs": 0,
        },
        "pgmap": {
            "pgs_by_state": [{"state_name": _pg_state(call, ceph), "count": _PGS}],
            "num_pgs": _PGS,
            "num_pools": 1,
        },
    }


def osds(call: Call) -> Json:
    """Answer ``GET …/ceph/osd``: the tree of hosts and their OSDs."""
    ceph, hosts = _connect(call), list[Json]()
    for number, name in enumerate(ceph.nodes):
        host = name + ceph.host_suffix
        osd: Row = {"id": str(number), "name": f"osd.{number}", "type": "osd", "host": host}
        osd |= {"status": "up" if name in _up(call, ceph, "osd") else "down", "in": 1, "leaf": 1}
        hosts.append({"name": host, "type": "host", "leaf": 0, "children": [osd]})
    top: Row = {"name": "default", "type": "root", "leaf": 0, "children": hosts}
    return {"root": {"leaf": 0, "children": [top]}}


def safety(call: Call) -> Json:
    """Answer ``GET …/ceph/cmd-safety`` for the stop of an OSD."""
    ceph = _connect(call)
    if (call.text("service"), call.text("action")) != ("osd", "stop"):
        raise ApiError("only the stop of an OSD is simulated", status=501)
    lost = {name for number, name in enumerate(ceph.nodes) if str(number) == call.text("id")}
    lost.update(_down(call, ceph, "osd", within_s=ceph.recovery_s))
    if min(_COPIES, len(ceph.nodes)) - len(lost) >= ceph.min_size:
        return {"safe": 1, "status": ""}
    why = f"unsafe to stop osd(s) at this time ({_PGS} PGs are or would become offline)"
    return {"safe": 0, "status": why}


HANDLERS: Handlers = {
    "GET /cluster/ceph/status": status,
    "GET /nodes/{node}/ceph/status": status,
    "GET /nodes/{node}/ceph/osd": osds,
    "GET /nodes/{node}/ceph/cmd-safety": safety,
}
