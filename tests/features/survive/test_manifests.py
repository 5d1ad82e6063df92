"""``validate`` reports what the manifests show, with the line to write."""

from datetime import timedelta

import pytest

from qlop.manifest.load import load
from qlop.model.desired.manifest_files import SourceFile, SourceTree
from qlop.model.features import survive
from tests.features.survive.plan.site import CLUSTER, DB, LINE, PLAIN


def loaded(db, cluster=CLUSTER):
    texts = {"cluster.yaml": cluster.encode(), "db.yaml": db.encode()}
    files = (SourceFile(path=n, content=text, size_bytes=len(text)) for n, text in texts.items())
    return load(SourceTree(root="desired", files=tuple(files)))


@pytest.mark.parametrize(
    ("old", "new", "hint"),
    [
        (LINE, "survive: {}", "write maxDataLoss: 5m"),
        (LINE, LINE + "\n  ha: {enabled: false}", "survive: {enabled: false}"),
        (LINE, LINE + "\n  replication: {every: 5m}", "write every: 1m"),
        (LINE, "replication: {every: 7m}", "write every: 6m"),
        (LINE, "replication: {nodes: [pve1, pve9]}", "write some of pve1, pve2, pve3"),
        ("preferred: [pve1]", "nodes: [pve1]", "add pve2 to placement.nodes"),
        (LINE, LINE + "\n  serialPorts: [/dev/ttyS0]", "remove the device"),
    ],
)
def test_error_has_its_line_and_the_smallest_change(old, new, hint):
    (finding,) = (one for one in loaded(DB.replace(old, new)).findings if one.code == "survive")

    assert hint in finding.hint
    assert finding.origin.file == "db.yaml"
    assert finding.origin.line >= 15


def test_single_node_can_not_survive():
    findings = loaded(DB, CLUSTER.replace(", pve2, pve3", "")).findings

    assert "survive requires a second node" in [one.message for one in findings]


def test_keys_do_not_change_the_fingerprint_and_can_be_switched_off():
    plain, off, on = (
        loaded(text).desired.services["db"]
        for text in (
            PLAIN,
            DB.replace("5m}", "5m, enabled: false}"),
            DB + "  ha: {maxRestart: 0}\n",
        )
    )

    assert plain.fingerprint == off.fingerprint == on.fingerprint
    assert (off.survive, on.survive.ha) == (None, survive.Ha(max_restart=0))


@pytest.mark.parametrize(
    ("minutes", "schedule"),
    [
        (1, "*/1"),
        (5, "*/1"),
        (10, "*/4"),
        (15, "*/6"),
        (60, "*/20"),
        (240, "*/1:00"),
        (9999, "00:00"),
    ],
)
def test_schedule_leaves_time_for_a_run_and_a_warning(minutes, schedule):
    every = survive.interval_for(timedelta(minutes=minutes))

    assert survive.Replication(every=every).schedule == schedule
