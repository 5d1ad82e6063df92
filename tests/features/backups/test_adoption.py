"""A backup that is due is no difference between a guest and its manifest."""

from dataclasses import replace

import pytest

from tests.scenarios import stage, story
from tests.scenarios.story import Expectation, Step

pytestmark = pytest.mark.slow  # plays a story

OLD = """
apiVersion: qlop/v1
kind: Service
metadata: {name: old}
spec:
  type: vm
  vmid: 500
  source: {existing: true}
  power: stopped
  memory: 1GiB
  backup: {schedule: "08:04", storage: nas}
"""


def test_guest_without_a_backup_is_adopted_and_then_backed_up():
    create = "POST /nodes/pve1/qemu vmid=500 name=old memory=1024 scsi0=local-lvm:1"
    script = (
        Step(at=5, verb="hand", what=create),
        Step(at=60, verb="write", what={"old.yaml": OLD}),
        Step(at=100, verb="order", what="adopt old 1h"),
    )
    expect = Expectation(ready=2, sent={"POST */vzdump": 1})
    told = replace(story.read("memory-edited-by-hand"), script=script, expect=expect, until=400)

    assert stage.play(told).broken == ()
