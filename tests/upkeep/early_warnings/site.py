"""A simulated cluster of PVE 9.3 with the token of ``qlop setup --read-only``."""

import asyncio
from dataclasses import replace

from pvesim import cluster_spec
from pvesim.cluster import Cluster
from pvesim.cluster_spec import AclSpec, UserSpec
from qlop.adapters.settings.settings import Settings
from qlop.model.cluster.privileges import READ_ONLY
from qlop.model.messages.remedy import commands_in
from tests.simulated import node_commands
from tests.simulated.api import InProcessApi
from tests.virtual_time import BEGAN, VirtualClock

USER, TOKEN = "qlop@pve", "qlop@pve!daemon"
DAY = 86400
NOW = int(BEGAN.timestamp())
CLUSTER = """
nodes: [{name: pve1, version: 9.3.0}, {name: pve2, version: 9.3.0}, {name: pve3, version: 9.3.0}]
storages:
  - {name: local, type: dir, content: [iso, backup]}
  - {name: old, type: lvmthin, content: [images, rootdir]}
  - {name: ssd, type: lvmthin, content: [images, rootdir]}
volumes: [{volid: "local:iso/tools.iso"}]
guests:
  - {vmid: 100, node: pve1, running: true, config: {name: web, scsi0: "ssd:4", ide2: "old:cloudinit",
     ide0: "local:iso/tools.iso,media=cdrom", net0: "virtio,bridge=vmbr0"}}
  - {vmid: 101, node: pve1, config: {name: retired, scsi0: "old:4"}}
"""


def spec(nodes=3):
    found = cluster_spec.load(CLUSTER)
    tokens = dict.fromkeys(("daemon", "standby", "lease"), "secret")
    return replace(
        found,
        nodes=found.nodes[:nodes],
        users=(cluster_spec.root(), UserSpec(userid=USER, tokens=tokens, privsep=("daemon",))),
        roles={READ_ONLY.role: READ_ONLY.privileges},
        acl=[AclSpec(path="/", who=who, role=READ_ONLY.role) for who in (USER, TOKEN)],
    )


def settings(**more):
    endpoints = ["https://127.0.0.1:1", "https://127.0.0.1:2"]
    api = {"endpoints": endpoints, "token_id": TOKEN, "token_secret": "secret"}
    return Settings.model_validate({"api": api, **more})


class Site:
    def __init__(self, nodes=3):
        self.cluster, self.clock = Cluster(spec(nodes), seed=1, now=NOW - 30), VirtualClock()
        self.api = InProcessApi(self.cluster, self.clock, token=f"{TOKEN}=secret")
        self.user = self.cluster.world.access.users[USER]

    async def root(self, *lines):
        """Run commands on a node, and wait until PVE lists their results."""
        for line in lines:
            self.cluster.advance(self.clock.now().timestamp())
            node_commands.run(self.cluster, line)
            await asyncio.sleep(60)
        self.cluster.advance(self.clock.now().timestamp())

    async def follow(self, remedy):
        await self.root(*(one.text for one in commands_in(remedy) if one.words[0] != "qlop"))
