"""A healing step that is held blocks neither the next step nor other guests."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.model.action.action import ResetGuest, RestartGuest
from qlop.model.orders.orders import Scope, ScopeKind, Suspend
from qlop.model.reading import Known
from qlop.rules.ownership.marks import config_of
from tests import builders as b
from tests.features.healing.plan.site import BAD, LONG, RESET, RESTART, Site, health, rule


def _prevent_start(site):
    guest = site.guest("web")
    have = config_of(guest)
    config = replace(have, options={**have.options, "hookscript": "gone:snippets/a.sh"})
    site.changed["web"] = replace(guest, config=Known(config))


def _suspend(site):
    scope = Scope(kind=ScopeKind.GUEST, name="web")
    site.orders = [Suspend(id="a", at=b.NOW, by="ani", reason="", scope=scope, until=b.NOW + LONG)]


def _steps(site):
    return [(one.action.subject, type(one.action)) for one in site.plan().on_guests]


@pytest.mark.parametrize("hold", [_prevent_start, _suspend])
def test_held_restart_leaves_the_turn_to_another_guest(hold):
    site = Site(rules=dict.fromkeys(("web", "lis"), (rule(RESTART),)))
    site.health |= {"web": health(BAD), "lis": health(BAD, timedelta(minutes=10))}
    assert _steps(site) == [("web", RestartGuest)]

    hold(site)

    assert _steps(site) == [("lis", RestartGuest)]


def test_vm_that_could_not_start_is_reset_only_when_it_is_silent():
    site = Site(rules={"web": (rule(RESTART, RESET),)}, silent_s=120)
    _prevent_start(site)
    assert _steps(site) == [("web", ResetGuest)]

    site.silent_s = 119
    held = site.plan().verdicts["web"].verdict
    assert "the start would fail" in held.message
    assert "--reset" not in held.remedy
    assert "A reboot from inside the VM needs no new start." in held.remedy


def test_vm_with_a_pending_change_is_reset_only_when_it_is_silent():
    site = Site(rules={"web": (rule(RESTART, RESET),)}, silent_s=120)
    guest = site.guest("web")
    config = replace(config_of(guest), pending=frozenset({"bios"}))
    site.changed["web"] = replace(guest, config=Known(config))
    assert _steps(site) == [("web", ResetGuest)]

    site.silent_s = 119
    assert "pending changes of bios" in site.plan().verdicts["web"].verdict.message
