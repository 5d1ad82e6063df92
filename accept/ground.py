"""Prepare what all checks share: the files of the tiny guests, and the witness.

The witness is a tiny VM that qlop does not manage. It reads the other guests over their network.
So a check needs no route to them, and believes nothing that qlop says.
"""

import json
from dataclasses import dataclass, field
from enum import StrEnum
from ipaddress import IPv4Address, IPv4Interface
from pathlib import Path

from accept import inventory, waiting
from accept.api import Api, Row
from accept.cleanup import Cleanup
from accept.errors import CheckError, RefusedError, require
from accept.inventory import Found
from accept.options import ADDRESSES, NAME
from accept.record import Record
from accept.survey import Cluster
from accept.tiny import build

MEMORY_MIB, DISK_MIB = 256, 64


class Kind(StrEnum):
    """The type of a guest, as manifests name it."""

    VM = "vm"
    CONTAINER = "container"

    @property
    def in_api(self) -> str:
        """Return the type as PVE names it."""
        return "qemu" if self is Kind.VM else "lxc"


@dataclass(frozen=True)
class State:
    """The answer of a tiny guest. The first three fields have the value that was last written."""

    system: str
    data: str
    memory: str
    boot: str
    data_kib: int
    memory_kib: int
    search: str


@dataclass
class Ground:
    """The cluster during a run. The first VMID is that of the witness, and three more are for `create`."""

    api: Api
    cluster: Cluster
    record: Record
    cleanup: Cleanup
    tiny: Path
    witness: Found = field(init=False)
    _uploaded: set[str] = field(default_factory=set)

    def prepare(self) -> None:
        """Start the witness."""
        self.witness = self.start_witness(0, self.cluster.options.bridge)

    def address(self, number: int) -> IPv4Interface:
        """Return an address of the run. By default it is in the network for tests of RFC 2544."""
        subnet = IPv4Address("198.18.0.1") + 16 * (int(self.record.run[-6:], 16) % 8192)
        first = self.cluster.options.address or IPv4Interface((subnet, 28))
        return IPv4Interface((first.ip + number, first.network.prefixlen))

    def file(self, kind: Kind, version: int = 1) -> str:
        """Return the volume from which a tiny guest is created. All versions are equal."""
        content, file = ("import", build.DISK) if kind is Kind.VM else ("vztmpl", build.ARCHIVE)
        # Like the templates of PVE, the archive names its system. pvesim goes by that name.
        label = file if kind is Kind.VM else f"alpine-{file}"
        name = f"{self.record.run}-{version}-{label}"
        if name not in self._uploaded:
            self.api.upload(
                f"/nodes/{self.cluster.home}/storage/{NAME}", content, name, self.tiny / file
            )
            self._uploaded.add(name)
        return f"{NAME}:{content}/{name}"

    def card(self, kind: Kind, address: IPv4Interface | None, bridge: str = "") -> Row:
        """Return the options of PVE for a network card."""
        options = self.cluster.options
        link = f"bridge={bridge or options.bridge}"
        if options.vlan and bridge in {"", options.bridge}:
            link += f",tag={options.vlan}"
        if kind is Kind.CONTAINER:
            return {"net0": f"name=eth0,{link},ip={address}"}
        return {"net0": f"virtio,{link}", **({"ipconfig0": f"ip={address}"} if address else {})}

    def hardware(self, kind: Kind, storage: str) -> Row:
        """Return the options of PVE that create a tiny guest."""
        disk = f"{storage}:{DISK_MIB / 1024}"
        if kind is Kind.CONTAINER:
            volumes = {"rootfs": disk, "mp0": f"{disk},mp=/data,backup=1"}
            return {
                "memory": MEMORY_MIB,
                "ostemplate": self.file(kind),
                "unprivileged": 1,
                **volumes,
            }
        return {
            "memory": MEMORY_MIB,
            "ostype": "l26",
            "agent": 1,
            "tablet": 0,
            "scsihw": "virtio-scsi-pci",
            "boot": "order=scsi0",
            "scsi0": f"{storage}:0,import-from={self.file(kind)}",
            "scsi1": disk,
            "scsi2": f"{storage}:cloudinit",
        }

    def create(self, kind: Kind, number: int, name: str, options: Row) -> Found:
        """Create or restore a stopped guest without qlop, with the VMID at this place of the range."""
        vmid, home = self.cluster.options.vmids[number], self.cluster.home
        options = options | {
            "name" if kind is Kind.VM else "hostname": name,
            "description": inventory.notes(self.record.run, vmid),
        }
        self.api.do("POST", f"/nodes/{home}/{kind.in_api}", vmid=vmid, pool=NAME, **options)
        return Found(vmid, home, kind.in_api, options)

    def start_witness(self, number: int, bridge: str) -> Found:
        """Start a witness on a bridge, if no machine there has an address of the run."""
        options = self.hardware(Kind.VM, self.cluster.vm_storages[0]) | self.card(
            Kind.VM, None, bridge
        )
        witness = self.create(Kind.VM, number, f"{self.record.run}-witness", options)
        self.api.do("POST", f"{witness.path}/status/start")
        seconds = 180 * self.cluster.options.patience
        ips = [str(self.address(one).ip) for one in range(ADDRESSES)]
        if used := waiting.until(
            lambda: self.execute(witness, "/bin/tiny", "used", *ips), seconds
        ):
            raise RefusedError(f"Address {used.split()[0]} is in use. Choose another --address.")
        waiting.until(
            lambda: self.execute(witness, "/bin/tiny", "join", str(self.address(0))), seconds
        )
        return witness

    def execute(self, vm: Found, *words: str) -> str:
        """Run a program in a VM through its agent, and return its output."""
        pid = self.api.call("POST", f"{vm.path}/agent/exec", command=words)["pid"]

        def result() -> Row:
            ended: Row = self.api.get(f"{vm.path}/agent/exec-status", pid=pid)
            require(ended.get("exited"), f"{words[0]} still runs in guest {vm.vmid}")
            return ended

        ended = waiting.until(result, 90)
        require(
            ended.get("exitcode") == 0, f"{' '.join(words)} has failed in guest {vm.vmid}: {ended}"
        )
        return str(ended.get("out-data", "")).strip()

    def fetch(
        self,
        address: IPv4Interface,
        query: str = "",
        *,
        port: int = 80,
        witness: Found | None = None,
    ) -> State | None:
        """Send a request to a tiny guest. Return None only if the witness got no answer."""
        url = f"http://{address.ip}:{port}/cgi-bin/state?{query}"
        text = self.execute(witness or self.witness, "/bin/tiny", "get", url)
        try:
            return None if text == "silent" else State(**json.loads(text))
        except (ValueError, TypeError):
            raise CheckError(f"{url} has answered {text[:200]!r}") from None
