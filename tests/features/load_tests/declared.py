"""Build load tests, and install k6."""

import shutil
import sys
from datetime import timedelta
from pathlib import Path

from pvesim.real.machine import Machine
from qlop.model.features.load_tests import DesiredLoadTest, LoadTested, Stage
from qlop.model.ids import GuestName, ServiceName, VmId
from tests import builders as b

TEST = DesiredLoadTest(
    scheme="http",
    host="",
    port=80,
    path="/",
    script="",
    users=2,
    duration=timedelta(seconds=1),
    thresholds={},
    runner=None,
    digest="test",
)
BEGUN = LoadTested(
    at=b.NOW,
    service=ServiceName("web"),
    index=1,
    vmid=VmId(b.WEB_VMID),
    name=GuestName("web"),
    revision="new-test",
    run="",
    stage=Stage.AFTER,
)


def install_k6(machine: Machine) -> None:
    machine.sh("mkdir -p /usr/local/bin")
    shutil.copy(Path(sys.prefix, "bin", "k6"), f"/proc/{machine.pid}/root/usr/local/bin/k6")
