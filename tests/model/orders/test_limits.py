"""Each new order has the same limits."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.model.messages.command_error import CommandError
from qlop.model.orders import limits
from qlop.model.orders.orders import (
    EVERYTHING,
    NEVER,
    Accept,
    Approve,
    BreakGlass,
    Freeze,
    Revoke,
    Silence,
)
from qlop.model.orders.timed_snapshot import KeepSnapshot
from tests.builders import NOW

DAY, SECOND = timedelta(days=1), timedelta(seconds=1)
HEAD = {"id": "1", "at": NOW, "by": "ani", "reason": "", "until": NOW + DAY}
FREEZE, SILENCE = Freeze(**HEAD), Silence(**HEAD, scope=EVERYTHING)
EMERGENCY, ACCEPT = BreakGlass(**HEAD, scope=EVERYTHING), Accept(**HEAD, subject="db", risk="x")
SNAPSHOT = KeepSnapshot(
    **HEAD,
    service="db",
    index=1,
    vmid=100,
    hardware_id="",
    snapshot="before",
    ends_at=NOW,
    first="1",
    first_at=NOW,
)


@pytest.mark.parametrize(
    ("allowed", "change", "said"),
    [
        (replace(FREEZE, reason="x" * 200), {"reason": "x" * 201}, "200 characters"),
        (replace(FREEZE, reason="caf\udce9\xa0"), {"reason": "two\nlines"}, "one line"),
        (replace(FREEZE, id="x" * 512), {"id": "x" * 513}, "field id .* 512 characters"),
        (replace(ACCEPT, reason="Veeam"), {"other_names": ("x" * 513,)}, "512 characters"),
        (
            replace(EMERGENCY, reason="fire"),
            {"scope": replace(EMERGENCY.scope, name="x" * 513)},
            "512 characters",
        ),
        (replace(FREEZE, until=None), {"until": NOW}, "would end at once"),
        (replace(EMERGENCY, reason="fire"), {"reason": " "}, "needs a reason"),
        (replace(EMERGENCY, reason="fire"), {"until": None}, "needs an end"),
        (replace(EMERGENCY, reason="fire"), {"until": NOW.replace(year=9999)}, "needs an end"),
        (replace(ACCEPT, reason="Veeam"), {"reason": ""}, "needs a reason"),
        (replace(SILENCE, until=NOW + 31 * DAY), {"until": NOW + 31 * DAY + SECOND}, "31 days"),
        (SILENCE, {"until": None}, "31 days"),
        (SILENCE, {"at": NOW + 99 * DAY, "until": NOW + 100 * DAY}, "31 days"),
        (replace(SNAPSHOT, ends_at=NOW + 90 * DAY), {"ends_at": NOW + 91 * DAY}, "90 days"),
        (replace(SNAPSHOT, deletes=True), {"deletes": False}, "a minute"),
        (replace(SNAPSHOT, stays=True), {"stays": None}, "a minute"),
    ],
)
def test_order_beyond_a_limit_is_refused(allowed, change, said):
    limits.check([allowed, replace(Revoke(**HEAD, order="2"), until=NOW)], NOW)

    with pytest.raises(CommandError, match=said):
        limits.check([FREEZE, replace(allowed, **change)], NOW)


def test_only_approvals_for_later_can_lack_the_answer_to_a_fuse():
    now = Approve(**HEAD, action="db/reboot/1")
    later = replace(now, since=NOW)
    others = [FREEZE, now, replace(now, since=NEVER), replace(later, passes_fuse=True)]

    assert limits.unconfirmed_for_later([*others, later]) == [later]
