"""Law: backups, healing and restarts wait for no unrelated hold. Its parts are in ``tests/laws/edits``."""

from functools import cache

import pytest
from hypothesis import Phase, given, settings
from hypothesis import strategies as st

from qlop.model.verdict import Hold
from tests.laws.edits import care

_AUTOMATIC = "set changes.impact.reboot do"
_QCOW2 = "set disks.1.format qcow2"
_TRIO = "set replicas 3"
HOLDS = {
    Hold.APPROVAL: ("", "set memory 3GiB"),
    Hold.WINDOW: ("set changes.impact.reboot window", "set memory 3GiB"),
    Hold.DATA_LOSS: ("", "set disks.1.size 6GiB; revert"),
    Hold.UNSUPPORTED_CHANGE: ("", "remove networks.1"),
    Hold.DENIED: ("", "set args -no-hpet"),
    Hold.NO_DEVICE: ("", "insert usbDevices.0 {mapping: usb9}"),
    Hold.NO_BRIDGE: ("", "set networks.2.bridge vmbr9"),
    Hold.NO_SNAPSHOT: (f"{_AUTOMATIC} & set rollback {{mode: auto}}", "set memory 3GiB"),
    Hold.NO_POOL: ("", "set pool nowhere"),
    Hold.BACKOFF: ("", "fail */resize; set disks.1.size 6GiB"),
    Hold.BUDGET: (
        f"{_AUTOMATIC} & set update.maxUnavailable 0",
        "set machine q35; approve",
    ),
    Hold.REPLACEMENT: ("", "set machine q35 & remove networks.1"),
    Hold.REVISION_BAD: (
        f"{_AUTOMATIC} & set rollback {{mode: auto, watch: 3m}} & {_QCOW2}",
        "needs cores=2; set cpu.cores 4",
    ),
    Hold.ROLLOUT_STALLED: (
        f"{_AUTOMATIC} & {_TRIO}",
        "fail */10000/status/reboot; set memory 3GiB",
    ),
    Hold.FUSE: (
        f"{_AUTOMATIC} & set replicas 5 & set update {{batchSize: 5, maxUnavailable: 5}}",
        "set memory 3GiB",
    ),
}
"""Each hold with the edits that the twin has too, and the steps that cause it."""


@cache
def twin(start: str, common: str) -> care.Care:
    return care.play(start, common)


@pytest.mark.parametrize("hold", HOLDS, ids=lambda hold: hold.value)
def test_hold_delays_no_backup_healing_or_restart(hold: Hold) -> None:
    common, cause = HOLDS[hold]

    found = care.play(f"vm; {cause}", common)

    assert found.holds["backup"] is hold, "\n".join(found.site.log)
    assert found.delays["backup"] is not None
    assert found.delays["healing"] or found.excuses["healing"] == "it was replaced"
    care.compare(found, twin("vm", common))


@pytest.mark.parametrize(
    ("steps", "call"),
    [
        ("fail */snapshot; set snapshots {schedule: hourly}", "/snapshot"),
        ("drop */resize; set disks.1.size 6GiB", "/resize"),
    ],
)
def test_failing_call_delays_no_care(steps: str, call: str) -> None:
    found = care.play(f"vm; {steps}", _QCOW2)

    assert sum(call in line for line in found.site.log) > 3
    assert None not in found.delays.values()
    care.compare(found, twin("vm", _QCOW2))


def test_ordered_restart_comes_although_two_writes_fail_in_turns() -> None:
    edits = "insert cdDrives.0 {slot: sata2}; set cloudInit.type configdrive2"

    care.compare(care.play(f"vm; drop */config; {edits}"), twin("vm", ""))


@settings(phases=[Phase.generate], max_examples=max(settings().max_examples // 7, 1))
@given(st.randoms(use_true_random=True).map(care.sequence))
def test_no_sequence_of_edits_and_failures_delays_care(sequence: str) -> None:
    care.compare(care.play(sequence), twin(sequence.partition(";")[0], ""))
