"""Law: after any edits in PVE, `qlop keep NAME` gives an empty plan, and no guest is changed."""

import pytest
from hypothesis import Phase, given, settings
from hypothesis import strategies as st

from tests.laws.edits import keep

pytestmark = pytest.mark.slow  # plays sequences with the whole daemon

PINNED = {
    "memory and a disk": "imported-vm; edit memory=8192; edit scsi2=nas:5; reboot",
    "pending memory": "vm flow; edit memory=8192",
    "NIC in the middle of a container": "container; detach net1",
    "first mount point": "container down; detach mp0; reboot",
    "moved and grown disk": "vm; edit scsi1.storage=local-lvm; edit scsi1.size=9G",
    "addresses of replicas": "two-containers; edit net0.ip=10.0.0.7{index}/16",
    "shutdown": "two-vms; edit power=stopped",
}


@pytest.mark.parametrize("name", PINNED)
def test_edit_is_kept(name):
    assert keep.play(PINNED[name])[0] == "kept"


def test_undone_edit_comes_back():
    assert keep.play("vm undone; edit net1.tag=99; detach net2")[0] == "brought back"


@settings(phases=[Phase.generate], max_examples=max(settings().max_examples // 3, 1))
@given(st.randoms(use_true_random=True).map(keep.sequence))
def test_any_edits_are_kept(sequence):
    keep.play(sequence)
