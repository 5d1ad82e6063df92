"""An edit of a list never gives the volume or the NIC of one entry to another."""

import json
import re

import pytest
import yaml

from tests.laws.recovery.clinic import BACKUP, DAY_S, SWAP, Clinic
from tests.manifest import trees
from tests.rules.config.building import ARCHIVE

pytestmark = pytest.mark.slow  # runs commands

CONTAINER = {
    "type": "container",
    "source": {"archive": ARCHIVE},
    "rootfs": {"storage": "local-lvm", "size": "2GiB"},
}
VM = {"type": "vm", "source": {"clone": {"template": "debian-12-cloud", "storage": "nas"}}}
UNASKED = {"impact": {"reboot": "do", "disconnect": "do", "downtime": "do"}}


def mount(path, **more):
    return {"path": path, "storage": "local-lvm", "size": "1GiB", "backup": True, **more}


def nic(number, **more):
    return {"bridge": "vmbr0", "address": f"10.0.0.{number}/24", **more}


class Site(Clinic):
    """One guest whose manifest is a dictionary."""

    def __init__(self, root, base=CONTAINER, **spec):
        self.spec = {**base, "memory": "1GiB", "update": {"readyAfter": "0s"}, **spec}
        self._text = json.dumps(self.spec)
        policy = "  policy: {mountPoints: warn}\n"
        super().__init__(root, f"{policy}---\n{trees.service(self._text, 'db')}")

    def commit(self, code=3, **spec):
        self.spec |= spec
        old, self._text = self._text, json.dumps(self.spec)
        self.edit(old, self._text)
        return self.qlop("apply", code)

    def add_service(self, name):
        """Copy the manifest. Later commits change the copy."""
        first = json.dumps(self.spec, sort_keys=True)
        self.edit(self._text, f"{first}\n---\n{trees.service(self._text, name)}")

    def write_slots(self, output, code=None):
        entries = self.spec[re.search(r"In (\w+), write", output)[1]]
        for keys, number in re.findall(r"(\{[^}]*\}) in entry (\d+)", output):
            entries[int(number) - 1] |= yaml.safe_load(keys)
        return self.commit(code)

    def approve(self):
        self.qlop("approve db")
        return self.qlop("apply", None)

    def by_hand(self, **params):
        self.call("PUT", f"/nodes/{self.guest.node}/lxc/{self.guest.vmid}/config", **params)

    @property
    def guest(self):
        return self.guests()[-1]

    def paths(self):
        mounts = ((key, one) for key, one in self.guest.config.items() if key.startswith("mp"))
        return {key: re.search("mp=([^,]+)", value)[1] for key, value in mounts}


@pytest.mark.parametrize("power", ["running", "stopped"])
@pytest.mark.parametrize("order", ["nab", "b", "ba", "bn"])
def test_shifted_mount_points_are_held_until_they_have_slots(tmp_path, power, order):
    mounts = {"a": mount("/a"), "b": mount("/b", size="2GiB"), "n": mount("/n", size="5GiB")}
    site = Site(tmp_path, mountPoints=[mounts["a"], mounts["b"]], power=power, changes=UNASKED)
    before = dict(site.guest.config)

    output = site.commit(mountPoints=[mounts[one] for one in order], onBoot=True)
    assert site.guest.config | {"description": ""} == before | {"onboot": "1", "description": ""}
    assert not site.guest.pending
    assert "shrink" not in output

    site.write_slots(output, 0)
    assert [site.guest.config[one] for one in ("mp0", "mp1")] == [before["mp0"], before["mp1"]]
    assert site.paths().get("mp2") == ("/n" if "n" in order else None)


def test_nic_is_added_only_when_its_address_is_free(tmp_path):
    site = Site(tmp_path, networks=[nic(1, slot="net0")])

    assert "still has" in site.commit(networks=[nic(2, slot="net0"), nic(1, slot="net1")])
    assert "net1" not in site.guest.config

    site.approve(), site.qlop("apply")
    assert "ip=10.0.0.1/24" in site.guest.config["net1"]


@pytest.mark.parametrize("power", ["running", "stopped"])
def test_new_path_asks_and_the_old_path_stays_taken_until_then(tmp_path, power):
    site = Site(tmp_path, mountPoints=[mount("/a")], power=power, changes=UNASKED)
    before = site.guest.config["mp0"]

    mounts = [mount("/old", slot="mp0", size="2GiB"), mount("/a", slot="mp1")]
    assert "the data of /a moves to /old" in site.commit(mountPoints=mounts)
    assert (site.paths(), site.guest.config["mp0"]) == ({"mp0": "/a"}, before)
    assert not site.guest.pending

    site.approve(), site.qlop("apply")
    assert site.paths() == {"mp0": "/old", "mp1": "/a"}
    assert "size=2G" in site.guest.config["mp0"]


def test_two_volumes_at_one_path_are_not_written_and_do_not_match(tmp_path):
    site = Site(tmp_path, mountPoints=[mount("/a")])
    assert "write slot: mp0 for /a." in site.commit(mountPoints=[mount("/a/", slot="mp1")])
    assert site.paths() == {"mp0": "/a"}

    site.by_hand(mp1="local-lvm:1,mp=/a")
    assert "pct set 10000 --delete mp1" in site.commit(mountPoints=[mount("/a")])

    site.by_hand(delete="mp1")
    assert "pct reboot 10000" in site.qlop("apply", 3)
    site.call("POST", f"/nodes/{site.guest.node}/lxc/10000/status/reboot")
    site.qlop("apply")


def system_on(slot):
    return {"disks": [{"slot": slot, "storage": "nas", "size": "8GiB"}], "bootOrder": [slot]}


def test_system_disk_gets_another_bus_only_with_its_volume(tmp_path):
    site = Site(tmp_path, VM, **system_on("scsi0"), changes=UNASKED)
    before = dict(site.guest.config)

    assert "new, empty disk" in site.commit(**system_on("virtio0"))
    assert (site.guest.config, site.guest.pending) == (before, {})

    site.commit(power="stopped"), site.configure(10000, delete="scsi0"), site.qlop("apply", 3)
    site.configure(10000, virtio0=before["scsi0"]), site.commit(0, power="running")
    assert site.guest.config["boot"] == "order=virtio0"


def test_boot_from_a_disk_that_was_added_before_asks(tmp_path):
    site = Site(tmp_path, VM, **system_on("scsi0"), changes=UNASKED)
    site.commit(0, disks=system_on("virtio0")["disks"])

    assert "virtio0 may be empty" in site.commit(bootOrder=["virtio0"])
    site.approve()
    assert site.guest.config["boot"] == "order=virtio0"


def test_replacement_waits_for_the_slots_of_persistent_volumes(tmp_path):
    data = mount("/a", persistent=True)
    site = Site(tmp_path, mountPoints=[data], container={"unprivileged": True})

    output = site.commit(mountPoints=[mount("/n"), data], container={"unprivileged": False})
    assert "The replacement waits" in output
    assert "qlop approve" not in output

    assert "mp0 (1GiB) moves" in site.write_slots(output)


def test_restore_waits_for_no_list_and_keeps_the_paths_of_the_backup(tmp_path):
    site = Site(tmp_path, mountPoints=[mount("/a")], **yaml.safe_load(f"{{{BACKUP}}}"))
    site.wait(DAY_S)
    for vmid, paths in ((10001, ["/n", "/a"]), (10002, ["/n"])):
        site.commit(mountPoints=[*map(mount, paths)]), site.qlop(SWAP, None)
        assert (site.guest.vmid, site.guest.is_running) == (vmid, True)
        assert site.paths() == {"mp0": "/a"}


def test_no_reboot_applies_a_shift_that_is_pending_already(tmp_path):
    site = Site(tmp_path, mountPoints=[mount("/a"), mount("/b")], changes=UNASKED)
    first, second = site.guest.config["mp0"], site.guest.config["mp1"]
    site.by_hand(mp0=first.replace("/a", "/b"), mp1=second.replace("/b", "/a"))

    output = site.commit(mountPoints=[mount("/b"), mount("/a")])
    assert "--revert mp0,mp1" in output

    site.write_slots(output, 0)
    assert (site.paths(), site.guest.pending) == ({"mp0": "/a", "mp1": "/b"}, {})


def test_clone_gets_a_new_volume_beside_that_of_its_template(tmp_path):
    site = Site(tmp_path, mountPoints=[mount("/data")], placement={"nodes": ["pve1"]})
    disks = {"rootfs": "local-lvm:2", "mp0": "local-lvm:1,mp=/var/log"}
    site.call("POST", "/nodes/pve1/lxc", vmid="900", ostemplate=ARCHIVE, **disks)
    site.call("POST", "/nodes/pve1/lxc/900/template")

    site.add_service("logs")
    output = site.commit(source={"clone": {"template": 900}})
    assert len(site.guests()) == 1

    site.write_slots(output, 0)
    assert site.paths() == {"mp0": "/var/log", "mp1": "/data"}
