"""Ask Ceph whether a node may go down."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from qlop.model.ids import NodeName
from qlop.model.observed.reading import Unknown
from qlop.ports import Json, Method, PveApi, PveCall
from qlop.pve.parsers.payload import FormatError, Row, flag, integer, row_of, rows_of, text
from qlop.pve.reads import api_reads

_NO_CEPH = re.compile("binary not installed|pveceph configuration not initialized")
"""The errors of ``check_ceph_inited`` in PVE/Ceph/Tools.pm. They are only about one node."""
_ONLY_NOOUT = re.compile(r"noout flag\(s\) set|.* has flags noout")
_MAY_BE_MUTED = re.compile(
    "AUTH_|RECENT_|MGR_MODULE_|TELEMETRY_|DAEMON_OLD_VERSION|PG_NOT_(DEEP_)?SCRUBBED"
    "|POOL_APP_|(POOL_)?TOO_(MANY|FEW)_PGS"
)
"""Checks that say nothing about the copies of the data."""
_CLEAN = frozenset({"active", "clean"})
_ROUTINE = frozenset({"scrubbing", "deep", "snaptrim", "snaptrim_wait"})


@dataclass(frozen=True, slots=True)
class CephState:
    """Why a node must stay up; empty if it may go down. Waiting ends no ``is_lasting`` problem."""

    problem: str = ""
    is_lasting: bool = False


async def read_ceph(api: PveApi, node: NodeName, asked: Sequence[NodeName]) -> CephState | None:
    """Return the answer of the first node that has one. None: each says that it has no Ceph."""
    found = None
    for via in dict.fromkeys((node, *asked)):
        try:
            status = await _get(api, via, "status")
            if faults := "; ".join(faults_of(status)):
                return CephState(f"Ceph is not healthy: {faults}.")
            monitors = [text(one, "name") for one in _rows(status.get("monmap"), "mons")]
            # A monitor with another name than a node may run anywhere.
            if len(monitors) < 3 and (node in monitors or {*monitors} - {*asked}):
                why = f"Ceph stops without one of its monitors ({', '.join(monitors)})."
                return CephState(f"{why} Create three: `pveceph mon create`.", is_lasting=True)
            return await _ask_osds(api, via, node)
        except ValueError as error:
            if not _NO_CEPH.search(str(error)):
                found = found or CephState(f"The state of Ceph is unknown: {error}.")
    return found


def faults_of(status: Row) -> Iterator[str]:
    """Yield what is wrong. ``HEALTH_OK`` proves nothing: it ignores muted checks and moving data."""
    for code, value in row_of(row_of(status.get("health")).get("checks")).items():
        check = row_of(value)
        summary, is_muted = text(row_of(check.get("summary")), "message"), flag(check, "muted")
        details = [text(one, "message") for one in rows_of(check.get("detail") or [])]
        is_noout = all(map(_ONLY_NOOUT.fullmatch, details or [summary]))
        if not is_noout and not (is_muted and _MAY_BE_MUTED.match(code)):
            yield f"{summary} ({code}{', muted' * is_muted})"
    if not flag(row_of(status.get("mgrmap")), "available"):
        yield "no manager is active, so the figures are old"
    if unclean := sum(
        integer(one, "count")
        for one in _rows(status.get("pgmap"), "pgs_by_state")
        if {*text(one, "state_name").split("+")} - _ROUTINE != _CLEAN
    ):
        yield f"placement groups that are not clean: {unclean}"


async def _ask_osds(api: PveApi, via: NodeName, node: NodeName) -> CephState:
    tree = _rows((await _get(api, via, "osd")).get("root"), "children")
    for osd in _osds(tree, node):
        answer = await _get(api, via, "cmd-safety", service="osd", id=osd, action="stop")
        if not flag(answer, "safe"):
            why = f"Ceph needs osd.{osd} of node {node}: {text(answer, 'status')}."
            remedy = "Each pool needs a size above its min_size: `pveceph pool ls`."
            return CephState(f"{why} {remedy}", is_lasting=True)
    return CephState()


def _osds(tree: Sequence[Row], node: NodeName) -> Iterator[str]:
    """Yield the OSDs of a node, and those without a host."""
    for one in tree:
        if text(one, "type") == "osd" and text(one, "host", node) == node:
            yield text(one, "id")
        yield from _osds(rows_of(one.get("children") or []), node)


def _rows(section: Json, key: str) -> Sequence[Row]:
    return rows_of(row_of(section).get(key))


def ceph_call(node: NodeName, name: str, **params: str) -> PveCall:
    """Read something about the whole Ceph cluster through one of its nodes."""
    route = "/nodes/{node}/ceph/" + name
    return PveCall(method=Method.GET, route=route, at={"node": node}, params=params)


async def _get(api: PveApi, node: NodeName, name: str, **params: str) -> Row:
    if isinstance(answer := await api_reads.read(api, ceph_call(node, name, **params)), Unknown):
        raise FormatError(answer.reason)
    return row_of(answer.value)
