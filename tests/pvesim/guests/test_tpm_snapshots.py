"""The newest snapshot of a TPM state in a volume chain can't be deleted while the VM runs."""

from pvesim.lab import Lab


def test_newest_snapshot_of_a_running_vm_is_refused(lab: Lab) -> None:
    storage = next(one for one in lab.cluster.world.storages.values() if one.type == "nfs")
    storage.content.append("images")
    storage.options["snapshot-as-volume-chain"] = "1"
    vm = "/nodes/pve1/qemu/101"
    tpm = f"{storage.name}:1,format=qcow2,version=v2.0"
    assert lab.do("POST", "/nodes/pve1/qemu", vmid=101, tpmstate0=tpm) == "OK"
    for name in ("first", "second"):
        assert lab.do("POST", f"{vm}/snapshot", snapname=name) == "OK"
    assert lab.do("POST", f"{vm}/status/start") == "OK"

    assert "cannot be removed while the VM is running" in lab.do("DELETE", f"{vm}/snapshot/second")
    assert lab.do("DELETE", f"{vm}/snapshot/first") == "OK"
    assert lab.do("POST", f"{vm}/status/stop") == "OK"
    assert lab.do("DELETE", f"{vm}/snapshot/second") == "OK"
