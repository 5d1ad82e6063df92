"""A guest whose checks qlop can't run delays no healing of others, once it has booted."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.features.healing.plan import disconnected
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.health import health_of
from qlop.model.history.by_hand import HandChange, HandState, Origin, Watched
from tests import builders as b
from tests.features.healing.plan.site import UNKNOWN, VMIDS, Site, health
from tests.features.healing.plan.test_heal_guests import restarted


@pytest.mark.parametrize(
    ("is_unasked", "started_minutes_ago", "is_healed"),
    [
        pytest.param(True, 60, True, id="cannot-be-asked"),
        pytest.param(True, 1, False, id="still-boots"),
        pytest.param(False, 60, False, id="has-not-answered-yet"),
    ],
)
def test_dependency_of_unknown_health(is_unasked, started_minutes_ago, is_healed):
    start = replace(restarted(started_minutes_ago), vmid=VMIDS["db"])
    site = Site(depends_on={"web": "db"}, tasks=(start,))
    (state,) = health(UNKNOWN).checks
    site.health["db"] = health_of((replace(state, is_unasked=is_unasked),))

    assert [planned.action.subject for planned in site.plan().actions] == ["web"] * is_healed


@pytest.mark.parametrize(
    ("sent", "failed_after", "slots"),
    [
        pytest.param(("1",), timedelta(minutes=1), ["net1"], id="committed-by-qlop"),
        pytest.param((), timedelta(minutes=1), [], id="committed-by-a-person"),
        pytest.param(("1",), timedelta(days=1), [], id="worked-without-the-nic"),
    ],
)
def test_kept_disconnection_still_explains_a_failure(sent, failed_after, slots):
    change = HandChange(
        field="net1.link_down",
        before="",
        after="1",
        at=b.NOW,
        noticed_at=b.NOW,
        state=HandState.KEPT,
        origin=Origin(since=b.NOW, agreed_with="", sent=sent),
    )
    watched = Watched(
        vmid=b.WEB_VMID, kind=GuestKind.VM, name="web", service=b.WEB, at=b.NOW, changes=(change,)
    )

    assert disconnected.kept_since(watched, b.NOW + failed_after) == slots
