"""The actions that follow a plan are shown once, in short form."""

from dataclasses import replace

import pytest

from qlop.model.action.action import CreateSnapshot, ResizeDisk
from qlop.model.guest.guest import GuestKind
from qlop.model.text.line import plain
from qlop.reporting.render import lookahead
from tests.reporting.render import worlds

EMPTY = replace(worlds.PLAN, actions=())
ON_WEB = {"subject": worlds.WEB, "vmid": 10001, "kind": GuestKind.VM, "node": worlds.PVE1}


def shown(*later, whole=True):
    return plain(lookahead.lookahead_lines(EMPTY, later, whole=whole)).splitlines()


def renamed(planned, subject):
    return replace(planned, action=replace(planned.action, subject=subject))


def on_web(action):
    return replace(worlds.CONFIGURE, action=action, changes=())


@pytest.mark.parametrize(
    ("subject", "text"),
    [
        ("base@v3", "build template base in VM 10001 on pve1, with the guest agent"),
        ("base@v3-test-1", "test template base with the clone 10001, then delete this clone"),
        ("base@v3-pve-2", "copy template base to pve-2, as 10001"),
    ],
    ids=["build", "test", "copy"],
)
def test_all_steps_of_a_vm_of_a_template_share_one_line(subject, text):
    _, summary = shown(renamed(worlds.CLONE, subject), renamed(worlds.CONFIGURE, subject))

    assert summary.strip().startswith(text)


def test_ordinary_guest_shows_the_changes_after_its_creation():
    lines = shown(worlds.CLONE, worlds.CONFIGURE)

    assert any("cores" in line for line in lines)


def test_incomplete_prediction_says_that_more_actions_follow():
    assert shown() == []
    assert "can't be predicted yet" in shown(whole=False)[-1]
    assert "can't be predicted yet" not in shown(worlds.REBOOT)[-1]


def test_growth_of_another_disk_of_a_new_guest_is_a_new_action():
    resize = ResizeDisk(**ON_WEB, slot="scsi0", size_bytes=worlds.GIB, digest="d")
    first, second = on_web(resize), on_web(replace(resize, slot="scsi1"))
    plan = replace(EMPTY, actions=(worlds.CLONE, first))

    assert lookahead.new_actions(plan, [first, second]) == [second]


def test_another_snapshot_of_a_new_guest_is_a_new_action():
    snapshot = CreateSnapshot(**ON_WEB, snapshot="clean", description="", memory=False)
    first, second = on_web(snapshot), on_web(replace(snapshot, snapshot="daily"))
    plan = replace(EMPTY, actions=(worlds.CLONE, first))

    assert lookahead.new_actions(plan, [first, second]) == [second]
