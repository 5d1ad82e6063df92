"""A clinic with the adopted VM ``db``, and with what people had set up for it before qlop."""

import re
from pathlib import Path

from tests.laws.recovery.clinic import Clinic
from tests.laws.support.data_record import name_in
from tests.simulated import node_commands

OLD, NEW = 10050, 10000
_MANIFEST = f"""
---
apiVersion: qlop/v1
kind: Service
metadata: {{name: db}}
spec: {{type: vm, source: {{existing: true}}, vmid: {OLD}, memory: 1GiB}}
"""


def made_by_hand(root: Path, **job: str) -> Clinic:
    """Return the clinic before the adoption. The job ``nightly`` keeps two backups."""
    site = Clinic(root, "")
    clone(site, OLD, "db")
    site.configure(OLD, memory="1024", scsi1="local-lvm:1")
    site.call("POST", f"/nodes/pve1/qemu/{OLD}/status/start")
    if "pool" in job:
        site.call("POST", "/pools", poolid=job["pool"])
        site.call("PUT", "/pools", poolid=job["pool"], vms=str(OLD))
    add_job(site, **job or {"vmid": f"800,{OLD}"})
    return site


def clone(site: Clinic, vmid: int, name: str, **more: str) -> None:
    site.call("POST", "/nodes/pve1/qemu/9000/clone", newid=str(vmid), name=name, full="1", **more)
    site.wait(300)


def add_job(site: Clinic, **guests: str) -> None:
    keep = {"prune-backups": "keep-last=2"}
    site.call(
        "POST", "/cluster/backup", id="nightly", schedule="01:00", storage="nas", **keep, **guests
    )


def adopt(site: Clinic) -> Clinic:
    site.edit("  interval: 30s\n", f"  interval: 30s\n{_MANIFEST}")
    site.qlop("adopt db")
    return site


def run_as_root(site: Clinic, text: str, beginning: str) -> None:
    """Run the command with this beginning that a text recommends."""
    found = re.search(f"`({beginning}[^`]*)`", text)
    assert found, text
    node_commands.run(site.cluster, found[1])
    site.wait(30)


def saved(site: Clinic, vmid: int) -> list[str]:
    """Return the data in the backups of a VMID, oldest first. Protected ones end with a star."""
    own = (one for one in site.backups() if one.vmid == vmid)
    return [name_in(one.saved["scsi1"].software) + "*" * one.protected for one in own]
