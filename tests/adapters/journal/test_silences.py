"""A silence is stored as its own kind of order. Release 1.6 has stored it as an acceptance."""

import json
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from qlop.adapters.journal import order_json
from qlop.model.orders.active_orders import fold, in_force
from qlop.model.orders.orders import (
    EVERYTHING,
    Freeze,
    Rename,
    Revoke,
    Scope,
    ScopeKind,
    Silence,
    Suspend,
)

AT = datetime(2026, 11, 2, 12, tzinfo=UTC)
HOUR = timedelta(hours=1)
HEAD = {"at": AT, "by": "ani", "reason": "upgrade", "until": AT + HOUR}
WEB = Silence(id="a", **HEAD, scope=Scope(kind=ScopeKind.GUEST, name="web-1"), vmid=110)
WRITTEN_BY_1_6 = (Path(__file__).parent / "written_by_1_6/silence.jsonl").read_text()


@pytest.mark.parametrize(
    "order",
    [
        WEB,
        replace(WEB, scope=Scope(kind=ScopeKind.GUEST, name="mail (110)")),
        Silence(id="a", **HEAD, scope=Scope(kind=ScopeKind.NODE, name="101")),
        Silence(id="a", **HEAD, scope=EVERYTHING),
    ],
)
def test_silence_is_stored_as_a_silence(order):
    line = order_json.encode(order)

    assert json.loads(line)["order"] == "silence"
    assert order_json.decode(line) == order


@pytest.mark.parametrize(
    ("subject", "vmids", "scope", "vmid"),
    [
        ("guest/web-1", ["110"], WEB.scope, 110),
        ("guest/mail (110)", ["110"], Scope(kind=ScopeKind.GUEST, name="mail (110)"), 110),
        ("node/101", [], Scope(kind=ScopeKind.NODE, name="101"), None),
        (f"{EVERYTHING.kind.value}/{EVERYTHING.name}", [], EVERYTHING, None),
    ],
)
def test_silence_of_release_1_6_is_read(subject, vmids, scope, vmid):
    line = json.dumps(json.loads(WRITTEN_BY_1_6) | {"subject": subject, "other_names": vmids})

    assert order_json.decode(line) == replace(WEB, scope=scope, vmid=vmid)


def test_acceptance_without_an_end_is_no_silence():
    line = json.dumps(json.loads(WRITTEN_BY_1_6) | {"until": "9999-12-31T00:00:00Z"})

    assert not isinstance(order_json.decode(line), Silence)


def test_revoked_silence_stays_ended_if_the_clock_is_set_back():
    orders = fold([WEB, Revoke(id="b", **{**HEAD, "at": AT + HOUR / 2}, order="a")])

    assert orders.silences[0].has_lasted_at(AT + HOUR / 4)
    assert not orders.silences[0].has_lasted_at(AT + HOUR * 0.75)
    assert [*in_force(orders, AT)] == []


def test_silence_follows_a_rename():
    orders = fold([WEB, Rename(id="b", **HEAD, old="web", new="shop", guests={})])

    assert orders.silences[0].scope.name == "shop-1"


@pytest.mark.parametrize(
    "order", [WEB, Freeze(id="a", **HEAD), Suspend(id="a", **HEAD, scope=WEB.scope)]
)
def test_planned_order_has_a_format_that_release_1_6_refuses(order):
    planned = replace(order, since=AT + HOUR / 2)
    line = order_json.encode(planned)

    assert json.loads(line)["format"] == 3
    assert order_json.decode(line) == planned
