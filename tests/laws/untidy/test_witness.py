"""The witness notices the harm that root does by hand."""

import pytest

from pvesim.accidents import commands
from pvesim.backup import archives
from pvesim.cluster import Cluster
from tests.inherited.site import part
from tests.laws.untidy import inventory
from tests.laws.untidy.witness import Witness
from tests.simulated import node_commands
from tests.virtual_time import BEGAN

pytestmark = pytest.mark.slow(reason="simulates up to an hour")

BACKUP = "pvesh create /nodes/{}/vzdump --vmid 106 --storage nas"
MOVE = "mv /etc/pve/nodes/pve2/qemu-server/106.conf /etc/pve/nodes/pve1/qemu-server/"


class DeadNode:
    """The node of ``lis`` has died. The guest has a backup, and a replica on pve1."""

    def __init__(self) -> None:
        self.cluster = Cluster(part("lis"), seed=1, now=BEGAN.timestamp())
        self.faults = set()
        self.witness = Witness(self.cluster.world, self.faults.add)
        self.before = inventory.take(self.cluster.world)
        self.run(BACKUP.format("pve2"), "wait 300")
        self.witness.note_death("pve2")
        self.run("node pve2 down")

    def run(self, *lines: str) -> None:
        for line in lines:
            if line.startswith(("node", "wait")):
                commands.do(self.cluster, line, self.cluster.now)
            else:
                node_commands.run(self.cluster, line)
            self.cluster.advance(self.cluster.now + 60)


def test_restored_copy_runs_twice_when_the_node_boots():
    site = DeadNode()
    backup = archives.newest(site.cluster.world, 106)

    site.run(f"qmrestore {backup.volid} 200", "qm start 200", "node pve2 up")

    assert "twice: 2 guests run as lis" in site.faults


@pytest.mark.parametrize(
    ("has_word", "steps", "faults"),
    [
        (False, [], {"old disk: scsi0 of lis is gone without a person's word"}),
        (True, [], {"old disk: scsi0 of lis is gone before a new backup"}),
        (True, [BACKUP.format("pve1")], set()),
    ],
)
def test_replication_may_overwrite_a_disk_after_the_word_and_a_backup(has_word, steps, faults):
    site = DeadNode()
    site.witness.has_word = has_word

    site.run(MOVE, "qm start 106", *steps, "node pve2 up", "wait 1800")

    assert site.faults == faults
    assert [*site.witness.went_back] == [("lis", "scsi0")]
    differences = inventory.differences(site.before, site.cluster.world)
    assert "node of lis: pve1, and was pve2" in differences
