"""Import a cloud image into a simulated cluster, boot it with a CD, and clone it."""

import io
from dataclasses import replace
from urllib.parse import quote

import pycdlib

from pvesim import cluster_spec
from pvesim.cluster_spec import VolumeSpec
from pvesim.lab import Lab
from pvesim.schema.params import ARRAY_SEPARATOR

IMAGE, CD = "local:import/cloud.qcow2", "local:iso/seed.iso"
VM = "/nodes/pve1/qemu/200"
KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAID4OuzUtrHOOE1mKwwxy8t4ZwV/K39chJbH8r6ghGR6f me"
AGENT = (
    "#!/bin/sh\napt-get install qemu-guest-agent || poweroff\nsystemctl start qemu-guest-agent\n"
)
CLEAN = "cloud-init clean; rm /etc/ssh/ssh_host_*; : > /etc/machine-id"


def lab_with_image():
    spec = cluster_spec.hospital()
    files = (VolumeSpec(volid=IMAGE, size_gib=3, os="plain"), VolumeSpec(volid=CD))
    return Lab(replace(spec, volumes=(*spec.volumes, *files)))


def _iso(files, label="cidata", joliet=3):
    iso, written = pycdlib.PyCdlib(), io.BytesIO()
    iso.new(vol_ident=label, joliet=joliet, rock_ridge="1.09")
    for number, (name, text) in enumerate(files.items()):
        names = {"rr_name": name, "joliet_path": f"/{name}" if joliet else None}
        iso.add_fp(io.BytesIO(text.encode()), len(text), f"/F{number}.;1", **names)
    iso.write_fp(written)
    return written.getvalue()


def boot(lab, user_data="", network="", script=AGENT, **how):
    files = {"meta-data": "instance-id: one", "user-data": user_data, "vendor-data": script}
    files |= {"network-config": network} if network else {}
    lab.cluster.world.volumes[CD, "pve1"].data = _iso(files, **how)
    disks = {"scsi0": f"local-lvm:0,import-from={IMAGE}", "scsi1": f"{CD},media=cdrom"}
    card = "virtio,bridge=vmbr0"
    assert lab.do("POST", "/nodes/pve1/qemu", vmid=200, agent=1, net0=card, **disks) == "OK"
    start(lab, VM)


def start(lab, vm):
    assert lab.do("POST", f"{vm}/status/start") == "OK"
    lab.later(60)


def sh(lab, script, vm=VM):
    command = ARRAY_SEPARATOR.join(("sh", "-c", script))
    pid = lab.must("POST", f"{vm}/agent/exec", command=command)["pid"]
    lab.later(1)
    return lab.get(f"{vm}/agent/exec-status", pid=pid).get("out-data", "")


def clones(lab, clean=CLEAN):
    """Turn the VM into a template, and start two larger clones."""
    sh(lab, clean)
    assert lab.do("POST", f"{VM}/status/shutdown") == "OK"
    lab.must("PUT", f"{VM}/config", scsi1="local-lvm:cloudinit")
    assert lab.do("POST", f"{VM}/template") == "OK"
    for vmid in (201, 202):
        vm = f"/nodes/pve1/qemu/{vmid}"
        assert lab.do("POST", f"{VM}/clone", newid=vmid) == "OK"
        login = {"ciuser": "ada", "sshkeys": quote(KEY, safe="")}
        lab.must("PUT", f"{vm}/config", ipconfig0=f"ip=192.0.2.{vmid}/24", **login)
        assert lab.do("PUT", f"{vm}/resize", disk="scsi0", size="5G") == "OK"
        start(lab, vm)
        yield vm
