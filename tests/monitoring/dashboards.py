"""Define the dashboards in ``grafana/``. ``scripts/reference`` writes them.

In a query, ``{}`` stands for the labels that the variables of the dashboard select.
"""

import json
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

DIRECTORY = Path(__file__).parents[2] / "grafana"
SOURCE = {"type": "prometheus", "uid": "${datasource}"}
COLUMNS = 24

Json = dict[str, Any]
Colors = Sequence[tuple[str, float | None]]
"""Each color, and the value at which it begins."""

PLAIN: Colors = (("text", None),)
BAD: Colors = (("green", None), ("red", 1))
NOTABLE: Colors = (("green", None), ("orange", 1))
FULL: Colors = (("green", None), ("orange", 0.85), ("red", 0.95))
SHARE = "percentunit"
LAST = {"calcs": ["lastNotNull"], "fields": "", "values": False}


def panel(
    kind: str, title: str, queries: Mapping[str, str], unit: str, colors: Colors, **options: object
) -> Json:
    """Return a panel. ``queries`` has the query for each legend."""
    is_range = kind == "timeseries"
    steps = [{"color": color, "value": value} for color, value in colors]
    defaults = {
        "unit": unit,
        "min": 0,
        **({"max": 1} if unit == SHARE else {}),
        "color": {"mode": "palette-classic" if is_range else "thresholds"},
        "thresholds": {"mode": "absolute", "steps": steps},
    }
    return {
        "type": kind,
        "title": title,
        "datasource": SOURCE,
        "targets": [
            {
                "refId": name,
                "expr": query,
                "legendFormat": legend,
                "range": is_range,
                "instant": not is_range,
            }
            for name, (legend, query) in zip("ABCD", queries.items(), strict=False)
        ],
        "fieldConfig": {"defaults": defaults, "overrides": []},
        "options": options,
    }


def number(
    title: str, query: str, colors: Colors = PLAIN, unit: str = "none", words: Sequence[str] = ()
) -> Json:
    """Return a panel with one number, or with one of ``words`` for 0 and 1."""
    options = {"reduceOptions": LAST, "colorMode": "value", "graphMode": "none"}
    found = panel("stat", title, {title: query}, unit, colors, **options)
    # Without this, a missing value would have the color of 0: green.
    unknown = {"match": "null", "result": {"text": "unknown", "color": "text"}}
    mappings: list[Json] = [{"type": "special", "options": unknown}]
    if words:
        texts = {str(value): {"text": word} for value, word in enumerate(words)}
        mappings.append({"type": "value", "options": texts})
    found["fieldConfig"]["defaults"]["mappings"] = mappings
    return found


def plot(title: str, unit: str, queries: Mapping[str, str]) -> Json:
    legend = {"showLegend": True, "displayMode": "list", "placement": "bottom", "calcs": []}
    options = {"legend": legend, "tooltip": {"mode": "multi", "sort": "desc"}}
    return panel("timeseries", title, queries, unit, PLAIN, **options)


def bars(title: str, legend: str, query: str, unit: str = SHARE, colors: Colors = FULL) -> Json:
    options = {"reduceOptions": LAST, "orientation": "horizontal", "displayMode": "basic"}
    found = panel("bargauge", title, {legend: query}, unit, colors, **options)
    # Grafana hides the legend of a single bar, but not its display name.
    found["fieldConfig"]["defaults"]["displayName"] = legend.replace(
        "{{", "${__field.labels."
    ).replace("}}", "}")
    return found


def table(title: str, labels: str, query: str) -> Json:
    """Return a table with these labels of each series. Guests link to their dashboard."""
    found = panel("table", title, {"": f"group by ({labels}) ({query})"}, "none", PLAIN)
    found["targets"][0]["format"] = "table"
    hidden = {"excludeByName": {"Time": True, "Value": True}}
    url = "/d/qlop-guest?var-guest=${__value.raw}&${job:queryparam}&${datasource:queryparam}"
    link = {"id": "links", "value": [{"title": "Show this guest", "url": url}]}
    found["fieldConfig"]["overrides"] = [
        {"matcher": {"id": "byName", "options": "guest"}, "properties": [link]}
    ]
    return {**found, "transformations": [{"id": "organize", "options": hidden}]}


def placed(rows: Sequence[Sequence[Json]], selector: str) -> Iterator[Json]:
    top = 0
    for row in rows:
        width, height = COLUMNS // len(row), 4 if row[0]["type"] == "stat" else 8
        for column, found in enumerate(row):
            targets = [
                {**one, "expr": one["expr"].replace("{}", selector)} for one in found["targets"]
            ]
            position = {"x": column * width, "y": top, "w": width, "h": height}
            yield {**found, "targets": targets, "gridPos": position}
        top += height


def dashboard(name: str, variables: Mapping[str, str], *rows: Sequence[Json]) -> Json:
    """Return a dashboard. ``variables`` has the series with the values of each label."""
    selector = "{" + ",".join(f'{label}="${label}"' for label in variables) + "}"
    choices = [
        {
            "type": "query",
            "name": label,
            "datasource": SOURCE,
            "query": f"label_values({series}, {label})",
            "refresh": 2,
            "sort": 1,
        }
        for label, series in variables.items()
    ]
    return {
        "uid": f"qlop-{name}",
        "title": f"qlop: {name}",
        "tags": ["qlop"],
        "schemaVersion": 39,
        "refresh": "1m",
        "time": {"from": "now-24h", "to": "now"},
        "graphTooltip": 1,
        "links": [{"type": "dashboards", "title": "qlop", "tags": ["qlop"], "includeVars": True}],
        "templating": {
            "list": [{"type": "datasource", "name": "datasource", "query": "prometheus"}, *choices]
        },
        "panels": [{"id": at, **one} for at, one in enumerate(placed(rows, selector), start=1)],
    }


JOB = {"job": "qlop_build_info"}
FILE_SYSTEMS = "qlop_guest_filesystem_used_bytes{} / qlop_guest_filesystem_size_bytes{}"
STORAGES = "qlop_storage_used_bytes{} / qlop_storage_size_bytes{}"
STORAGE = "{{storage}} {{node}}"
FIRING = 'ALERTS{alertstate="firing",alertname=~"Qlop.*"'
LAST_SEEN = number(
    "Time since the cluster was read",
    "time() - max(qlop_last_observation_timestamp_seconds{} > 0)",
    (("green", None), ("red", 300)),
    "s",
)

CLUSTER = dashboard(
    "cluster",
    JOB,
    [
        number("Guests down", "sum(qlop_guest_down{})", BAD),
        number("Nodes down", "sum(qlop_node_down{})", BAD),
        number("Guests running", "sum(qlop_guest_running{})"),
        number(
            "Guests with backup problems",
            'sum(qlop_guests_backup{job="$job",state!~"good|undeclared"})',
            BAD,
        ),
        number("Approvals waiting", "max(qlop_approvals_wanted{})", NOTABLE),
        LAST_SEEN,
    ],
    [
        table("Alerts", "alertname, severity, guest, node, storage", FIRING + "}"),
        table("Guests that are down", "guest, service", "qlop_guest_down{} == 1"),
    ],
    [
        plot("CPU of nodes", SHARE, {"{{node}}": "qlop_node_cpu_ratio{}"}),
        plot(
            "Memory of nodes",
            SHARE,
            {"{{node}}": "qlop_node_memory_used_bytes{} / qlop_node_memory_bytes{}"},
        ),
        bars(
            "Memory promised to guests",
            "{{node}}",
            "qlop_node_memory_promised_bytes{} / (qlop_node_memory_bytes{} > 0)",
        ),
    ],
    [
        bars("Fullest storages", STORAGE, f"topk(10, {STORAGES})"),
        bars(
            "Days until a growing storage is full (at most 365)",
            STORAGE,
            "bottomk(10, clamp_max(floor(qlop_storage_full_in_seconds{} / 86400), 365))",
            "none",
            (("red", None), ("orange", 7), ("green", 30)),
        ),
        plot("Used space of storages", SHARE, {STORAGE: STORAGES}),
    ],
    [
        bars("Busiest guests (CPU)", "{{guest}}", "topk(10, qlop_guest_cpu_ratio{})"),
        bars("Fullest file systems", "{{guest}} {{mountpoint}}", f"topk(10, {FILE_SYSTEMS})"),
        bars(
            "Longest time since a backup",
            "{{guest}}",
            "topk(10, time() - (qlop_guest_backup_timestamp_seconds{} > 0))",
            "s",
            (("blue", None),),
        ),
    ],
)

GUEST = dashboard(
    "guest",
    {**JOB, "guest": 'qlop_guest_ready{job="$job"}'},
    [
        number("Down", "max(qlop_guest_down{})", BAD, words=("no", "yes")),
        number("Health checks", "1 - min(qlop_guest_healthy{})", BAD, words=("pass", "fail")),
        number("Manifest", "1 - min(qlop_guest_ready{})", NOTABLE, words=("matches", "differs")),
        number(
            "Time since the last backup",
            "time() - max(qlop_guest_backup_timestamp_seconds{} > 0)",
            unit="s",
        ),
    ],
    [
        plot("CPU", SHARE, {"used": "qlop_guest_cpu_ratio{}"}),
        plot(
            "Memory (of a VM: with its file cache)",
            "bytes",
            {"used": "qlop_guest_memory_used_bytes{}", "size": "qlop_guest_memory_bytes{}"},
        ),
        plot("File systems", SHARE, {"{{mountpoint}}": FILE_SYSTEMS}),
    ],
    [
        plot(
            "Outages and maintenance",
            "bool_yes_no",
            {"down": "qlop_guest_down{}", "{{reason}}": "qlop_guest_maintenance{}"},
        ),
        table("Alerts", "alertname, severity, mountpoint", FIRING + ',guest="$guest"}'),
        table("Location", "service, type, node, vmid", "qlop_guest_info{}"),
    ],
)


def slow(histogram: str) -> str:
    return f"histogram_quantile(0.95, sum by (le) (rate({histogram}_bucket{{}}[10m])))"


DAEMON = dashboard(
    "daemon",
    JOB,
    [
        number("Daemon", "1 - max(up{})", BAD, words=("runs", "down")),
        number("Changes", "max(qlop_stalled{})", BAD, words=("possible", "stalled")),
        number("Journal", "max(qlop_journal_failing{})", BAD, words=("works", "fails")),
        number("Tripped fuses", "max(qlop_fuses_blown{})", BAD),
        number("API endpoints down", "sum(1 - qlop_api_endpoint_up{})", NOTABLE),
        LAST_SEEN,
    ],
    [
        plot(
            "Guests",
            "none",
            {"declared": "qlop_guests_wanted{}", "matching": "qlop_guests_ready{}"},
        ),
        table("Held guests", "guest, reason", "qlop_guest_held{}"),
        plot(
            "Actions in an hour",
            "none",
            {"{{ending}}": "sum by (ending) (increase(qlop_actions_total{}[1h]))"},
        ),
    ],
    [
        plot(
            "Duration (95th percentile)",
            "s",
            {
                "cycle": slow("qlop_cycle_duration_seconds"),
                "API call": slow("qlop_api_call_duration_seconds"),
            },
        ),
        plot(
            "API calls by status",
            "reqps",
            {"{{status}}": "sum by (status) (rate(qlop_api_calls_total{}[5m]))"},
        ),
        plot("Memory of the daemon", "bytes", {"resident": "process_resident_memory_bytes{}"}),
    ],
)

DASHBOARDS = {DIRECTORY / f"{found['uid']}.json": found for found in (CLUSTER, GUEST, DAEMON)}


def main() -> None:
    for path, found in DASHBOARDS.items():
        path.write_text(json.dumps(found, indent=2) + "\n", encoding="utf-8")


if __name__ == "__main__":
    main()
