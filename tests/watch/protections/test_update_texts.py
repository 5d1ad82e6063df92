"""The status says which updates wait. After a month, one note says how to install them."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.model.features.protections.report import ProtectionReport
from qlop.model.features.protections.updates import ListFlaw, NodeUpdates, Outdated
from qlop.model.status.status import BEFORE_FIRST_CYCLE, NodeStatus
from qlop.model.text.line import Tone
from qlop.watch.protections.show import node_updates, updates
from tests import builders as b

SINCE = b.NOW - timedelta(days=31)
OLD = Outdated(version="6.14", newer="6.17", since=SINCE)
CURRENT = NodeUpdates(is_seen=True)
WAITING = replace(CURRENT, packages={"pve-manager": OLD})
UNFINISHED = replace(CURRENT, packages={"pve-manager": replace(OLD, is_unfinished=True)})
UNBOOTED = replace(CURRENT, kernel=OLD)
FLAWED = replace(CURRENT, flaw=ListFlaw.REFRESH_FAILED, flaw_detail="401", flaw_since=SINCE)


def status_with(first, nodes=b.NODES, **values):
    report = ProtectionReport(updates=dict.fromkeys(nodes, CURRENT) | {b.PVE1: first})
    listed = tuple(
        NodeStatus(name=name, online=True, guests=0, memory_bytes=1, memory_promised_bytes=0)
        for name in nodes
    )
    return replace(BEFORE_FIRST_CYCLE, nodes=listed, protections=report, **values)


def note_of(first, nodes=b.NODES, **values):
    (note,) = updates.problems(status_with(replace(first, overdue=SINCE), nodes, **values))
    return note


@pytest.mark.parametrize(
    ("node", "summary", "detail", "tone"),
    [
        (WAITING, "waiting on pve1.", "pve1: updates of pve-manager.", Tone.PLAIN),
        (UNFINISHED, "an upgrade is not finished on pve1", "dpkg --configure -a", Tone.WARN),
        (UNBOOTED, "a reboot of pve1", "kernel 6.14 runs, 6.17 is installed", Tone.PLAIN),
        (FLAWED, "unknown on pve1, because the refresh", "pve1: 401.", Tone.WARN),
    ],
)
def test_status_says_what_waits_on_a_node(node, summary, detail, tone):
    first, *details = updates.sentences(status_with(node).protections, is_whole=True)

    assert summary in first[0]
    assert first[1] is tone
    assert any(detail in text for text, _ in details)


@pytest.mark.parametrize(
    ("node", "text"),
    [
        (WAITING, "1 update waits"),
        (UNFINISHED, "1 update waits, an upgrade is not finished"),
        (UNBOOTED, "New kernel waits for a reboot"),
        (FLAWED, "Updates unknown"),
        (CURRENT, "PVE lists no updates"),
    ],
)
def test_label_of_a_node(node, text):
    assert node_updates.label_of(status_with(node).protections, b.PVE1).text == text


@pytest.mark.parametrize(
    ("node", "title", "step"),
    [
        (WAITING, "Updates of PVE have waited", "qlop maintain pve1"),
        (UNFINISHED, "Updates of PVE have waited", "dpkg --configure -a"),
        (UNBOOTED, "A new kernel has waited", "qlop maintain pve1"),
        (FLAWED, "The updates of pve1 have been unknown", "Press Refresh"),
    ],
)
def test_note_comes_only_when_a_wait_is_overdue(node, title, step):
    note = note_of(node)

    assert note.title.startswith(title)
    assert step in note.remedy
    assert (note.since, note.is_alarm) == (SINCE, False)
    assert [*updates.problems(status_with(node))] == []


@pytest.mark.parametrize(
    ("count", "only_watches", "ending"),
    [
        (1, False, "Reboot it when its guests may be down."),
        (2, False, "The other node has no quorum during the reboot."),
        (3, True, "migrate or shut down its guests, and reboot it."),
    ],
)
def test_note_advises_apt_where_qlop_maintain_would_refuse(count, only_watches, ending):
    remedy = note_of(WAITING, b.NODES[:count], only_watches=only_watches).remedy

    assert "apt dist-upgrade" in remedy
    assert remedy.endswith(ending)
