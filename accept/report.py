"""Write the result. It is made of fixed texts, versions and types, so it has no names."""

from collections import Counter

from accept.api import Row
from accept.catalog import FAILED, Trial
from accept.ground import Kind
from accept.survey import Cluster


def document(cluster: Cluster, qlop: str, trials: list[Trial], *, is_clean: bool) -> Row:
    """Return the result as JSON."""

    def kind_of(name: str) -> str:
        row = cluster.storage(name)
        return f"{row['type']}{', shared' if row.get('shared') else ''}"

    options = cluster.options
    return {
        "format": "qlop-accept/1",
        "qlop": qlop,
        "pve": cluster.version,
        "nodes": len(cluster.nodes),
        "storages": [kind_of(name) for name in options.storages],
        "backup_storage": options.backup_storage and kind_of(options.backup_storage),
        "cleaned_up": is_clean,
        "backups_stay": options.backups_stay,
        "checks": [
            {
                "check": one.check.name,
                "storage": options.storages.index(one.storage),
                "guest": kind,
                "result": verdict.lower(),
                "reason": reason,
                "seconds": one.seconds,
            }
            for one in trials
            for kind, (verdict, reason) in one.results.items()
        ],
    }


def text(result: Row) -> str:
    """Return the result as a table for each storage, with the reasons below."""
    lines = [
        f"qlop {result['qlop']} on PVE {result['pve']}",
        f"Nodes: {result['nodes']}. Backup storage: {result['backup_storage'] or 'none'}.",
    ]
    reasons: dict[str, int] = {}
    for number, storage in enumerate(result["storages"]):
        table: dict[str, dict[str, str]] = {
            f"On {storage}": {Kind.VM: "VM", Kind.CONTAINER: "container"}
        }
        for row in result["checks"]:
            if row["storage"] == number:
                cell = FAILED if row["result"] == FAILED.lower() else row["result"]
                if row["reason"]:
                    cell += f" [{reasons.setdefault(row['reason'], len(reasons) + 1)}]"
                table.setdefault(row["check"], {})[row["guest"]] = cell
        lines.append("")
        lines += [
            f"{name:21} {cells.get(Kind.VM, '-'):23} {cells.get(Kind.CONTAINER, '-')}"
            for name, cells in table.items()
        ]
    but = " except the backups" if result["backups_stay"] else ""
    counts = Counter(row["result"] for row in result["checks"])
    return "\n".join([
        *lines,
        "",
        *(f"[{number}] {reason}" for reason, number in reasons.items()),
        ", ".join(f"{count} {verdict}" for verdict, count in counts.items()) + ".",
        f"Everything{but} was removed." if result["cleaned_up"] else "NOT everything was removed.",
    ])  # fmt: skip
