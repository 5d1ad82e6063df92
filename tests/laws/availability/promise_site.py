"""A site whose guests on pve1 should survive, with ties to nodes and with accidents.

The whole daemon protects the guests. Then the accidents happen, and then pve1 loses its power.
"""

import asyncio
import functools
import json
from dataclasses import dataclass, replace

from pvesim import cluster_spec
from qlop.features.survive.show.outlook import outlook_text
from tests.features.survive.plan.site import STORY, SurvivingSite
from tests.scenarios import setup_token, stage
from tests.scenarios.story import Expectation
from tests.virtual_time import now_s

SNIPPET, HOOK, ISO = "local:snippets/extra.yaml", "local:snippets/hook.sh", "nas:iso/tools.iso"
NOTICE_S = 125
"""qlop reads its facts each minute, and PVE calls a manager dead after half a minute."""

TIES = {
    "storage": {},
    "bridge": {"networks": [{"bridge": "vmbr1"}]},
    "hook": {},
    "cores": {"cpu": {"cores": 6}},
    "cpu": {"cpu": {"type": "x86-64-v3"}},
    "kvm": {},
    "pages": {"cpu": {"numa": True}},
    "snippet": {"cloudInit": {"vendorData": SNIPPET, "storage": "nas"}},
    "cd": {"cdDrives": [{"slot": "ide0", "iso": ISO}]},
    "device": {"pciDevices": [{"mapping": "gpu"}]},
}
"""What a guest needs from its node, with the lines of its manifest."""
CONTAINER_TIES = ("storage", "bridge")
_FLAGS = {"cpu": "avx2", "kvm": "vmx", "pages": "pdpe1gb"}
_BY_ROOT = {"hook": f"--hookscript {HOOK}", "pages": "--hugepages 1024"}

ACCIDENTS = {
    "disarm-freeze": {"hand": "POST /cluster/ha/status/disarm-ha resource-mode=freeze"},
    "disarm-ignore": {"hand": "POST /cluster/ha/status/disarm-ha resource-mode=ignore"},
    "manager": {"sim": "crm down"},
    "own-lrm": {"sim": "node pve1 lrm down"},
    "other-lrm": {"sim": "node pve2 lrm down"},
    "dead-qdevice": {"try": "qdevice down"},
    "no-qdevice": {"try": "qdevice remove"},
    "node": {"sim": "node pve2 down"},
    "maintenance": {"sim": "node pve2 maintenance on"},
    "ignored": {"try": "root pve1 ha-manager set vm:10000 --state ignored"},
    "disabled": {"try": "root pve1 ha-manager set vm:10000 --state disabled"},
    "no-rule": {"try": "root pve1 ha-manager rules set node-affinity qlop-10000 --disable 1"},
    "full": {"sim": "storage tank@pve2 fill 100%"},
    "no-job": {"try": "root pve1 pvesr delete 10000-0"},
    "new-disk": {"try": "root pve1 qm set 10000 --scsi5 tank:1"},
    "lvm-disk": {"try": "root pve1 qm set 10000 --scsi6 local-lvm:1"},
    "raw-device": {"try": "root pve1 qm set 10000 --hostpci1 0000:05:00"},
    "rival": {"try": "root pve2 qm create 500 --hostpci0 mapping=gpu --start 1"},
    "lost-snippet": {"try": f"volume {SNIPPET}@pve2 remove"},
    "lost-cd": {"try": f"volume {ISO} remove"},
    "ceph-mon": {"sim": "ceph mon pve2 down"},
    "ceph-osd": {"sim": "ceph osd pve2 down"},
    "ceph-min-size": {"sim": "ceph min_size 3"},
    "ceph-noout": {"sim": "ceph set noout"},
    "ceph-nodown": {"sim": "ceph set nodown"},
    "ceph-blind": {"sim": "fault 5xx route=*/ceph/* times=all"},
    "pending-memory": {"try": "root pve1 qm set 10000 --memory 900000"},
    "freeze": {"order": "freeze all 1h"},
    "blind": {"sim": "fault 5xx route=*/cluster/ha/status/* times=all"},
}


@dataclass(frozen=True, kw_only=True)
class Case:
    """``ties`` has each tie of the guests, with the nodes that lack it."""

    nodes: int = 3
    version: str = "9.2.11"
    qdevice: bool = False
    votes_of_pve1: int = 1
    storage: str = "nas"
    guests: tuple[str, ...] = ("db",)
    is_container: bool = False
    is_stopped: bool = False
    ties: tuple[tuple[str, str], ...] = ()
    accidents: tuple[str, ...] = ()
    is_root: bool = True
    """Otherwise the token is that of ``qlop setup``, which sees no snippets."""
    waits_s: int = NOTICE_S
    qlop_dies_too: bool = True
    is_tight: bool = False
    """Each node but pve1 has memory for only one of the guests."""
    small_guests: int = 0
    """The number of other HA guests on the last node."""

    def memory_gib(self, node):
        return 16 if self.is_tight and node != "pve1" else 64

    def having(self, tie=""):
        names = (f"pve{number + 1}" for number in range(self.nodes))
        return [name for name in names if name not in dict(self.ties).get(tie, "")]


class PromiseSite(SurvivingSite):
    def outlook(self, name="db"):
        return next(one for one in self.last.status.survive if one.guest == name)

    def said(self, name="db"):
        one = self.outlook(name)
        return f"{one.state.value}: {outlook_text(one, self.last.status.at)} {one.remedy}"

    async def begin(self, case):
        """Protect the guests as far as qlop will, and let the accidents happen."""
        devices = [f"node={one},id=10de:2204,path=0000:01:00" for one in case.having("device")]
        entries = "\0".join([*devices, "node=pve1,id=10de:2204,path=0000:02:00"])
        await self.do(hand=f"POST /cluster/mapping/pci id=gpu map={entries}")
        await self.do(sim="ceph install")
        while now_s() < 240 and not (self.last and self.is_green and self._has_ha()):
            await asyncio.sleep(5)
            for one in self.last.plan.awaiting_approval[:1]:
                await self.do(order=f"approve {one.action.subject} 1h")
        for tie in sorted(_BY_ROOT.keys() & dict(case.ties)):
            await self.do(**{"try": f"root pve1 qm set 10000 {_BY_ROOT[tie]}"})
        for vmid in range(600, 600 + case.small_guests):
            await self.do(hand=f"POST /nodes/pve{case.nodes}/qemu vmid={vmid} memory=256")
            await asyncio.sleep(5)
            await self.do(hand=f"POST /cluster/ha/resources sid=vm:{vmid}")
        for accident in case.accidents:
            await self.do(**ACCIDENTS[accident])
        await self.after(case.waits_s)

    def _has_ha(self):
        return all(one.result for one in self.ha.services.values())

    async def after(self, seconds):
        """Wait, and then until the end of a cycle."""
        await asyncio.sleep(seconds)
        await self.until(lambda: True)

    async def cut_power(self, case):
        """Cut the power of pve1, and check each promise. Return their number."""
        status = self.last.status
        promises = {
            self.last.plan.verdicts[one.guest].vmid: (one, self.said(one.guest))
            for one in status.survive
            if one.node == "pve1" and " starts on " in self.said(one.guest)
        }
        cut_at = self.cluster.now
        await self.do(sim="node pve1 down")
        if case.qlop_dies_too or not promises:
            await self.do(qlop="kill")
        await asyncio.sleep(300 if promises else 0)
        failovers = {one.vmid: one for one in self.cluster.world.truth.failovers}
        for vmid, (one, said) in promises.items():
            assert self.guest(vmid).is_running, f"{case}\n{said}"
            assert self.guest(vmid).node in one.targets, f"{case}\n{said}"
            loss_s = cut_at - one.copied_at.timestamp() if one.copied_at else 0
            assert failovers[vmid].lost_s <= loss_s + 0.001, f"{case}\n{said}"
            assert not failovers[vmid].missing, f"{case}\n{said}"
            assert case.storage != "rbd" or self._ceph_works(), f"{case}\n{said}"
            assert self._has_memory(self.guest(vmid).node, case), f"{case}\n{said}"
        return len(promises)

    def _ceph_works(self):
        """The simulator starts a guest also without Ceph, and without memory."""
        nodes = self.cluster.world.nodes
        ceph = nodes["pve1"].ceph
        hung = {daemon for daemon, (_, end) in ceph.outages.items() if end > self.cluster.now}
        monitors, osds = (
            sum(not node.up or (kind, name) in hung for name, node in nodes.items())
            for kind in ("mon", "osd")
        )
        has_copies = min(3, len(nodes)) - osds >= ceph.min_size
        return 2 * monitors < len(nodes) and has_copies and "nodown" not in ceph.flags

    def _has_memory(self, node, case):
        guests = (one for one in self.cluster.world.guests.values() if one.node == node)
        used_mib = sum(int(one.config.get("memory", 512)) for one in guests if one.is_running)
        return used_mib <= 1024 * case.memory_gib(node)

    async def _check_no_changes(self):
        """A case ends at once."""


def play(case, course):
    """Run ``course`` after the accidents, and return its result."""
    manifests, results = _manifests(case), []

    async def whole(site):
        await site.begin(case)
        results.append(await course(site))

    more = ["REPLICATION_BEFORE_9"] * case.version.startswith("8")
    told = replace(
        STORY,
        manifests=manifests,
        spec=_spec(case) if case.is_root else setup_token.set_up(_spec(case), manifests, more),
        token=cluster_spec.DEFAULT_TOKEN if case.is_root else setup_token.TOKEN,
        script=(),
        expect=Expectation(),
    )
    played = stage.play(told, run=functools.partial(PromiseSite, whole))
    assert not played.broken, f"{case}\n{played.transcript}{played.broken}"
    return results[0]


def _spec(case):
    nodes = [
        {
            "name": name,
            "version": case.version,
            "votes": case.votes_of_pve1 if name == "pve1" else 1,
            "memory_gib": case.memory_gib(name),
            "cores": 8 if name in case.having("cores") else 4,
            "bridges": ["vmbr0", "vmbr1"] if name in case.having("bridge") else ["vmbr0"],
            "cpu_lacks": [flag for tie, flag in _FLAGS.items() if name not in case.having(tie)],
        }
        for name in case.having()
    ]
    volumes = [
        {"volid": SNIPPET, "nodes": case.having("snippet")},
        {"volid": HOOK, "nodes": case.having("hook")},
        {"volid": ISO},
    ]
    spec = cluster_spec.from_mapping({"base": "hospital", "nodes": nodes, "volumes": volumes})
    rbd = cluster_spec.StorageSpec(name="rbd", type="rbd", content=("images",), shared=True)
    storages = [
        replace(one, content=(*one.content, "rootdir"), nodes=case.having("storage"))
        if one.name == case.storage
        else one
        for one in (*STORY.spec.storages, rbd)
    ]
    return replace(spec, guests=(), storages=storages, qdevice=case.qdevice)


def _manifests(case):
    disk = {"storage": case.storage, "size": "3GiB"}
    spec = {
        "type": "vm",
        "source": {"image": "local:import/debian-12-genericcloud-amd64.qcow2"},
        "disks": [{"slot": "scsi0", **disk}],
    }
    if case.is_container:
        archive = "local:vztmpl/debian-12-standard_12.7-1_amd64.tar.zst"
        spec = {"type": "container", "source": {"archive": archive}, "rootfs": disk}
    spec |= {"memory": "2GiB", "cpu": {"cores": 1}, "networks": [{"bridge": "vmbr0"}]}
    spec |= {"placement": {"preferred": ["pve1"]}, "survive": {"maxDataLoss": "5m"}}
    spec |= {"ha": {"maxRelocate": 0}}  # A second attempt would hide a wrong target.
    spec |= {"power": "stopped"} if case.is_stopped else {}
    spec |= {"memory": "10GiB"} if case.is_tight else {}
    for tie, _ in case.ties:
        spec |= TIES[tie] | {"cpu": spec["cpu"] | TIES[tie].get("cpu", {})}
    cluster = {"nodes": case.having(), "vmidRange": "10000-10999", "interval": "30s"}
    documents = [("Cluster", "clinic", cluster), *(("Service", one, spec) for one in case.guests)]
    return {
        f"{name}.yaml": json.dumps(
            {"apiVersion": "qlop/v1", "kind": kind, "metadata": {"name": name}, "spec": content}
        )
        for kind, name, content in documents
    }
