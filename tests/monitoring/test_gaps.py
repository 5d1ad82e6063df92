"""A gap in the scrapes changes no alert, and a dead daemon alerts beside other clusters.

Each alert has one cluster for each course of events, and all clusters share one Prometheus.
"""

import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import pytest
import yaml

from qlop.daemon.wiring import features
from qlop.reporting.telemetry.metrics import Metrics
from tests.inherited.site import watched
from tests.inherited.test_silent_network import each_minute
from tests.monitoring.causes import CAUSES, Cause
from tests.monitoring.promtool import EVER, RULES, RULES_FILE, USED, case, check, expect
from tests.monitoring.promtool import FIRING as ANY_FIRING
from tests.monitoring.small_site import Scrape, scrape
from tests.monitoring.test_silenced_alerts import only

pytestmark = [pytest.mark.slow, pytest.mark.timeout(300)]  # promtool is a large program

BEGIN, REPAIR, END = 10, 70, 87
"""The minutes of the cause, of its repair, and of the last check."""
PENDING, FIRING = 12, 50
"""The minutes at which a gap begins."""

RESTART = ["failed"] * 4 + ["starting"] * 2 + ["checking"] * 2
COURSES: dict[str, dict[int, str]] = {
    "steady": {},
    "one-failed-scrape": {PENDING: "failed", FIRING: "failed"},
    "no-gauges": {at + minute: "empty" for at in (PENDING, FIRING) for minute in range(8)},
    "restart": dict([*enumerate(RESTART[:-2], PENDING), *enumerate(RESTART, FIRING)]),
    "slow-checks": dict(enumerate(RESTART, PENDING)),
    "quick-restart": {FIRING: "checking", FIRING + 1: "checking"},
    "takeover": dict(enumerate(RESTART, FIRING)),
    "repair-in-restart": dict(enumerate(RESTART, REPAIR)),
    "weak-link": dict.fromkeys(range(REPAIR - 6, END, 4), "failed"),
    "dead": dict.fromkeys(range(FIRING, END + 1), "failed"),
}
"""What the daemon does in each minute in which it does not simply work."""

ENDED = {"BalancerHasNoServer", "ExporterDown"}
"""The repair removes the exporter of these alerts, which Prometheus sees without qlop."""

STARTING = scrape(Metrics(version="0", gauges=features.GAUGES))
CYCLES = 'qlop_cycles_total{outcome="succeeded"}'


def _scrape(cause: Cause, phase: str, minute: int) -> Scrape:
    working = {
        "up": 1,
        "qlop_leading": 1,
        "qlop_last_observation_timestamp_seconds": 60 * minute,
        CYCLES: 0 if phase == "checking" else minute,
    }
    found = {name: value(minute) if callable(value) else value for name, value in cause.items()}
    if minute >= REPAIR:
        found = {}
    of_exporter = {name: value for name, value in found.items() if "$exporter" in name}
    match phase:
        case "failed":
            return {"up": 0} | {name: 0 for name in of_exporter if name.startswith("up")}
        case "empty":
            return {"up": 1} | of_exporter
        case "starting":
            lone = {name: value for name, value in STARTING.items() if name in USED}
            return {"up": 1} | lone | of_exporter
        case "checking":
            return {name: found.get(name, value) for name, value in working.items()} | of_exporter
        case _:
            return working | found


def _series(alert: str, cause: Cause, course: str) -> Iterator[dict[str, str]]:
    job = f"{alert}/{course}"
    values: dict[str, dict[int, float]] = {}
    for minute in range(BEGIN, END + 1):
        instance = "standby" if course == "takeover" and minute >= FIRING else "first"
        for name, value in _scrape(cause, COURSES[course].get(minute, ""), minute).items():
            metric, _, labels = name.removesuffix("}").partition("{")
            if "$exporter" in labels:
                labels = labels.replace(
                    "$exporter", f'job="{job}/exporter",instance="{job}:9100",guest="$guest"'
                )
            else:
                labels = f'job="{job}",instance="{job}:{instance}",{labels}'
            series = f"{metric}{{{labels}}}".replace("$guest", job.replace("/", "-"))
            values.setdefault(series, {})[minute] = value
    for series, by_minute in values.items():
        points = (str(by_minute.get(minute, "stale")) for minute in range(END + 1))
        yield {"series": series, "values": " ".join(points)}


def _firing(alert: str, courses: str) -> str:
    """Return a query with one series for each of these courses, while the alert fires in it."""
    labels = f'alertname="Qlop{alert}",alertstate="firing",job=~"{alert}/({courses})(/exporter)?"'
    return (
        f'group by (job) (label_replace(ALERTS{{{labels}}}, "job", "$1", "job", "(.*)/exporter"))'
    )


def _result(query: str, minute: int, by_job: Mapping[str, float]) -> dict[str, Any]:
    samples = [{"labels": f'{{job="{job}"}}', "value": value} for job, value in by_job.items()]
    return {"expr": query, "eval_time": f"{minute}m", "exp_samples": samples}


def _checks(alert: str) -> Iterator[dict[str, Any]]:
    """Yield the checks that the alert fires as long as without a gap, and that it ends."""
    # An alert that qlop can't confirm after its start begins to wait again.
    undelayed = COURSES.keys() - {"slow-checks"}
    yield _result(_firing(alert, "slow-checks"), REPAIR - 1, {f"{alert}/slow-checks": 1})

    minutes = f"count_over_time({_firing(alert, '|'.join(undelayed))}[{END}m:1m])"
    without_gap = f"scalar(count_over_time({_firing(alert, 'steady')}[{END}m:1m]))"
    no_difference = {f"{alert}/{course}": 0 for course in undelayed}
    yield _result(f"{minutes} - {without_gap}", REPAIR - 1, no_difference)

    yield _result(_firing(alert, ".*"), END, {} if alert in ENDED else {f"{alert}/dead": 1})
    has_range = re.search(r"\[\d+m\]", RULES[f"Qlop{alert}"]["expr"])
    if not has_range:
        others = "|".join(COURSES.keys() - {"repair-in-restart", "dead"})
        yield _result(_firing(alert, others), REPAIR + 1, {})
        yield _result(_firing(alert, "repair-in-restart"), REPAIR + len(RESTART) + 5, {})


def _with_shorter_waits(directory: Path) -> Path:
    """Return the rules with 30 minutes in place of hours and days, which would take long."""
    file = directory / "alerts.yaml"
    file.write_text(re.sub(r"for: \d+[hd]", "for: 30m", RULES_FILE.read_text()))
    return file


def test_each_alert_has_a_cause() -> None:
    assert {f"Qlop{alert}" for alert in CAUSES} == RULES.keys()


def test_rules_are_evaluated_together() -> None:
    """Prometheus evaluates groups at different times. Another one would learn of a gap too late."""
    assert len(yaml.safe_load(RULES_FILE.read_text())["groups"]) == 1


def test_each_alert_outlasts_gaps_and_ends_with_its_cause(tmp_path: Path) -> None:
    series, checks = [], []
    for alert, cause in CAUSES.items():
        checks += _checks(alert)
        for course in COURSES:
            series += _series(alert, cause, course)
    dead = {f"{alert}/dead": 1 for alert in CAUSES}
    checks.append(_result(f"group by (job) ({only('NotRunning')})", END, dead))

    test = {"interval": "1m", "input_series": series, "promql_expr_test": checks}
    check(tmp_path, test, rules=[_with_shorter_waits(tmp_path)])


def test_gap_starts_no_alert_that_was_held_back(tmp_path: Path) -> None:
    working = {"qlop_leading": 1.0, 'qlop_guest_info{guest="web"}': 1.0}
    missing = {"qlop_leading": 1.0, 'qlop_guest_held{guest="web",reason="missing"}': 1.0}
    in_backup = {
        f'qlop_guest_{name}{{guest="db"}}': 1.0 for name in ("down", "maintenance", "running")
    }
    scrapes = [missing] + [working | in_backup] * 2 + [{}] * 5

    check(tmp_path, case(scrapes, expect(7, [], only("GuestDown", "GuestMissing"))))


def test_guest_that_boots_after_a_start_causes_no_alert(tmp_path: Path) -> None:
    down = 'qlop_guest_down{guest="db"}'
    booting, working = ({"qlop_leading": 1.0, down: value} for value in (1.0, 0.0))
    scrapes = [working] + [{}] * 3 + [booting] * 2 + [working] * 6

    check(tmp_path, case(scrapes, expect(11, [], f"max_over_time({only('GuestDown')}[1h])")))


def _rows(values: Mapping[str, str]) -> list[dict[str, str]]:
    return [{"series": series, "values": points} for series, points in values.items()]


def test_cause_that_is_repaired_in_a_gap_starts_no_alert(tmp_path: Path) -> None:
    """Each cause ends three minutes before its alert is due. One scrape fails meanwhile."""
    rows, alerts = {}, []
    for alert, cause in CAUSES.items():
        rule = RULES[f"Qlop{alert}"]
        if rule.get("for") != "10m" or "[" in rule["expr"] or alert in ENDED:
            continue
        alerts.append(alert)
        for gap, cycles in (("scrape", "17+1x20"), ("restart", "0+1x20")):
            place = f'job="{alert}/{gap}",instance="{alert}/{gap}"'
            rows[f"qlop_leading{{{place}}}"] = "1x15 stale 1x20"
            rows[f"qlop_cycles_total{{{place}}}"] = f"0+1x15 stale {cycles}"
            for name, value in cause.items():
                metric, _, labels = name.removesuffix("}").partition("{")
                rows[f"{metric}{{{place},{labels}}}"] = f"_x10 {value}x5 stale"
    assert {"Stalled", "StorageInactive"} <= {*alerts}

    checks = [expect(36, [], EVER)]
    check(tmp_path, {"interval": "1m", "input_series": _rows(rows), "promql_expr_test": checks})


def test_job_that_qlop_has_left_ends_its_alerts_and_a_wrong_address_does_not(
    tmp_path: Path,
) -> None:
    rows = {
        'up{job="shared",instance="other"}': "1x60",
        'up{job="shared",instance="a"}': "1x19 stale",
        'qlop_leading{job="shared",instance="a"}': "1x19 stale",
        'qlop_stalled{job="shared",instance="a"}': "1x19 stale",
        'qlop_leading{job="own",instance="a"}': "_x20 1x40",
        'up{job="typo",instance="b"}': "1x19 stale",
        'qlop_leading{job="typo",instance="b"}': "1x19 stale",
        'up{job="typo",instance="c"}': "_x21 0x39",
    }

    checks = [_result(f"count by (job) ({ANY_FIRING})", 60, {"typo": 1})]
    check(tmp_path, {"interval": "1m", "input_series": _rows(rows), "promql_expr_test": checks})


def test_last_sample_before_a_takeover_starts_no_alert(tmp_path: Path) -> None:
    rows = {
        'qlop_leading{job="qlop",instance="a"}': "1x9 stale",
        'qlop_leading{job="qlop",instance="b"}': "0x9 1x30",
        'qlop_guest_down{job="qlop",instance="a",guest="db"}': "0x8 1 stale",
        'qlop_guest_down{job="qlop",instance="b",guest="db"}': "_x10 0x30",
        'qlop_node_down{job="qlop",instance="a",node="pve1"}': "0x8 1 stale",
        'qlop_node_down{job="qlop",instance="b",node="pve1"}': "_x10 0x30",
    }

    checks = [expect(35, [], EVER)]
    check(tmp_path, {"interval": "1m", "input_series": _rows(rows), "promql_expr_test": checks})


def test_other_cluster_in_the_same_job_hides_no_outage(tmp_path: Path) -> None:
    rows = {
        'qlop_leading{job="qlop",instance="a"}': "1x30",
        'qlop_leading{job="qlop",instance="b"}': "1x30",
        'qlop_guest_down{job="qlop",instance="a",guest="db"}': "0x9 1x20",
        'qlop_guest_down{job="qlop",instance="b",guest="db"}': "0x30",
        'qlop_node_down{job="qlop",instance="a",node="pve1"}': "0x9 1x20",
        'qlop_node_down{job="qlop",instance="b",node="pve1"}': "0x30",
    }

    checks = [expect(15, ["GuestDown guest=db", "NodeDown node=pve1"])]
    check(tmp_path, {"interval": "1m", "input_series": _rows(rows), "promql_expr_test": checks})


@pytest.mark.real
def test_restart_of_a_daemon_neither_ends_nor_starts_an_alert(tmp_path: Path) -> None:
    with watched(tmp_path, "dns", "mail") as site:
        site.do("guest 120 load disk 97")
        site.do("guest 110 crash")
        scrapes = each_minute(site, 18)
        site.stop_daemon()
        site.sleep_through(180)
        scrapes += [{}, STARTING, STARTING]
        site.start_daemon()
        scrapes += each_minute(site, 8)

    firing = 'ALERTS{alertstate="firing"}'
    changed = f"({firing} unless {firing} offset 1m) or ({firing} offset 1m unless {firing})"
    codes = f'label_replace({only("NeedsYou")}, "subject", "$1", "code", "(space|not-running)")'
    check(
        tmp_path,
        case(
            scrapes,
            expect(17, ["NeedsYou subject=space", "NeedsYou subject=not-running"], codes),
            *(expect(minute, [], changed) for minute in range(18, len(scrapes))),
        ),
    )
