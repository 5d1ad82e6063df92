"""The texts, problems and gauges about guests that should survive their node."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.adapters.journal import record_json
from qlop.features.survive.show import in_daemon, outlook
from qlop.model.features.survive import Failover, SurviveState, SurviveStatus
from qlop.model.history.records import GuestsSeen
from qlop.model.status.problem import Delay
from qlop.model.status.status import BEFORE_FIRST_CYCLE
from qlop.model.text import gauge
from qlop.reporting.problems.ends import Evidence
from tests.builders import NOW

MINUTE = timedelta(minutes=1)
DB = SurviveStatus(
    guest="db",
    service="db",
    node="pve2",
    state=SurviveState.READY,
    targets=("pve1",),
    copied_at=NOW - 3 * MINUTE,
    data_loss_max=5 * MINUTE,
)
FAILOVER = Failover(
    at=NOW, name="db", service="db", vmid=100, node="pve2", target="pve1", away_s=170, lost_s=61
)


def status(*guests):
    return replace(BEFORE_FIRST_CYCLE, at=NOW, reconciled_at=NOW, quorate=True, survive=guests)


@pytest.mark.parametrize(
    ("changes", "text"),
    [
        ({}, "db starts on pve1 and loses up to 3m of data."),
        ({"copied_at": None}, "db starts on pve1 and loses no data."),
        ({"has_ha": False}, "db stays down until you run `qlop restore --node pve2`."),
        ({"state": SurviveState.BROKEN, "reason": "No room."}, "db may stay down. No room."),
        (
            {"state": SurviveState.LATE, "copied_at": None},
            "db may start from an old copy, or stay down.",
        ),
        ({"state": SurviveState.PREPARING}, "db stays down."),
    ],
)
def test_each_state_has_a_sentence(changes, text):
    document = outlook.outlook_document(replace(DB, **changes), NOW)

    assert document["message"] == f"If pve2 dies now, {text}"


def test_unknown_result_promises_nothing():
    document = outlook.outlook_document(replace(DB, state=SurviveState.UNKNOWN), NOW)

    assert document["message"] == "It is unknown whether db would survive pve2."


def test_status_lists_all_problems_first_and_few_other_guests():
    broken = replace(DB, state=SurviveState.BROKEN, remedy="Repair it.")

    lines = outlook.outlook_lines([*[DB] * 8, *[broken] * 6], NOW)

    texts = ["".join(span.text for span in one) for one in lines]
    assert [text.endswith("Repair it.") for text in texts] == [True] * 6 + [False] * 6
    assert "3 other guests" in texts[-1]


@pytest.mark.parametrize(
    ("lost_s", "text"),
    [(61, "at most 1m1s of data"), (0, "no stored data"), (None, "an unknown amount of data")],
)
def test_failover_has_upper_bounds_and_is_stored(lost_s, text):
    record = GuestsSeen(at=NOW, failover=replace(FAILOVER, lost_s=lost_s))

    assert outlook.failover_text(record.failover).endswith(f"at most 2m50s, and lost {text}")
    assert record_json.decode(record_json.encode(record)) == record


def test_late_copy_is_reported_at_once_and_ends_only_when_the_guest_is_ready():
    late = status(replace(DB, state=SurviveState.LATE))

    (problem,) = in_daemon.problems(late, NOW)
    told = problem.key, problem.subject, problem.proof, NOW

    assert problem.delay is Delay.NONE
    assert not Evidence(status(replace(DB, state=SurviveState.UNKNOWN))).has_ended(*told)
    assert Evidence(status(DB)).has_ended(*told)
    assert list(in_daemon.problems(status(DB), NOW)) == []


def test_gauges_have_the_state_the_copy_and_the_limit():
    text = gauge.render(in_daemon.GAUGES, status(DB)).decode()

    assert 'qlop_guest_survive_state{guest="db",service="db",state="ready"} 1.0' in text
    assert f'timestamp_seconds{{guest="db",service="db"}} {DB.copied_at.timestamp()}' in text
    assert 'qlop_guest_max_data_loss_seconds{guest="db",service="db"} 300.0' in text
