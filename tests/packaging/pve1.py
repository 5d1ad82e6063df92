"""A simulated cluster with twelve guests, at ``pve1:8006`` in the network of a machine."""

import contextlib
import json
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from pvesim import cluster_spec
from pvesim.cluster import Cluster
from pvesim.http.server import SimServer
from tests.e2e import node_shell
from tests.packaging.machine import Machine

VMS = ("web", "simrs", "simrs-db", "lis", "pacs", "mail", "files", "billing", "pharmacy")
CONTAINERS = ("dns", "proxy", "wiki")


@contextlib.contextmanager
def serving(machine: Machine, directory: Path) -> Iterator[Callable[[list[str]], str]]:
    """Run the cluster. Yield a function that runs commands in the shell of pve1.

    Besides ``pveum``, the shell has the files ``/etc/pve/VMID.conf`` and ``/etc/pve/pve-root-ca.pem``.
    """
    with subprocess.Popen(
        machine.in_network(sys.executable, "-m", __name__, str(directory)),
        cwd=Path(__file__).parents[2],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
    ) as process:

        def run(commands: list[str]) -> str:
            assert process.stdout is not None
            print(json.dumps(commands), file=process.stdin, flush=True)
            return str(json.loads(process.stdout.readline()))

        try:
            run([])
            yield run
        finally:
            process.kill()


def _serve(directory: Path) -> None:
    guests = [_guest(100 + index, name) for index, name in enumerate(VMS + CONTAINERS)]
    spec = cluster_spec.load(json.dumps({"base": "hospital", "guests": guests}))
    (directory / "pve").mkdir(parents=True)
    server = SimServer(Cluster(spec, now=time.time()), ports={"pve1": 8006}, directory=directory)
    with server.in_background():
        (directory / "pve" / "pve-root-ca.pem").write_bytes(server.ca_file.read_bytes())
        for request in sys.stdin:
            for vmid, guest in server.cluster.world.guests.items():
                (directory / "pve" / f"{vmid}.conf").write_text(guest.text())
            output = node_shell.run(server, directory, json.loads(request))
            print(json.dumps(output), flush=True)  # noqa: T201


def _guest(vmid: int, name: str) -> dict[str, object]:
    vm = {"name": name, "scsi0": "local-lvm:8", "net0": "virtio,bridge=vmbr0"}
    container = {
        "hostname": name,
        "rootfs": "local-lvm:4",
        "unprivileged": "1",
        "net0": "name=eth0,bridge=vmbr0,ip=dhcp",
    }
    return {
        "vmid": vmid,
        "node": f"pve{vmid % 3 + 1}",
        "kind": "qemu" if name in VMS else "lxc",
        "running": True,
        "config": {"memory": "1024"} | (vm if name in VMS else container),
    }


if __name__ == "__main__":
    _serve(Path(sys.argv[1]))
