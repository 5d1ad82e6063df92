"""Read the resource mappings of the cluster."""

import re
from collections import Counter
from collections.abc import Mapping

from qlop.model.ids import NodeName
from qlop.model.observed.mappings import ResourceMapping
from qlop.ports import Json
from qlop.pve.parsers.payload import FormatError, Row, flag, reading_of, rows_of, scalar_text, text

_NODE = re.compile(r"(?:^|,)node=([^,]+)")


@reading_of("resource mappings")
def parse_mappings(payload: Json) -> Mapping[str, ResourceMapping]:
    """Return the mappings from ``GET /cluster/mapping/KIND``, by name."""
    return {text(row, "id"): _mapping(row) for row in rows_of(payload)}


@reading_of("resource mappings")
def parse_checks(payload: Json) -> Mapping[str, str]:
    """Return the first error of each mapping, or an empty text, from a read with ``check-node``."""
    return {text(row, "id"): _error(row) for row in rows_of(payload)}


def _error(row: Row) -> str:
    for check in rows_of(row.get("checks", row.get("errors"))):  # USB has ``errors``.
        if text(check, "severity") == "error":
            return text(check, "message").strip() or "invalid"
    return ""


def _mapping(row: Row) -> ResourceMapping:
    entries = row.get("map") or []
    if not isinstance(entries, list):
        raise FormatError("map is not a list")
    nodes = (_NODE.search(scalar_text(entry, "map")) for entry in entries)
    return ResourceMapping(
        devices=Counter(NodeName(node[1]) for node in nodes if node),
        moves_live=flag(row, "live-migration-capable"),
    )
