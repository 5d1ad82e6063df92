"""`qlop keep NAME` edits a manifest without a daemon, and `qlop import NAME` writes a new one."""

import json
import re
import shlex
import stat
import subprocess
from pathlib import Path

import pytest

from tests.laws.recovery.clinic import Clinic, vm

pytestmark = pytest.mark.slow  # runs commands on a simulated cluster

ERP = """\
# The vendor's server.
apiVersion: qlop/v1
kind: Service
metadata: {name: erp-app}
spec:
  type: vm
  source: {clone: {template: debian-12-cloud}}
  memory: 4GiB   # sized by the vendor
  cpu: {cores: 2}
  description: ERP
  disks:
    - {slot: scsi0}
  networks: [{bridge: vmbr0}]
  changes: {byHand: ask}
"""
KEPT = ERP.replace("4GiB", "8GiB").replace(
    "scsi0}\n", "scsi0}\n    - {slot: scsi1, storage: local-lvm, size: 50GiB}\n"
)
PROFILE = """---
apiVersion: qlop/v1
kind: Profile
metadata: {name: small}
spec: {memory: 1GiB, changes: {byHand: ask}, networks: [{bridge: vmbr0, rate: 5}]}
"""


class Site(Clinic):
    """The guest ``erp-app`` has a file of its own."""

    def __init__(self, root: Path, text: str = ERP, others: str = "") -> None:
        super().__init__(root, others)
        self.root, self.file = root, root / "desired" / "erp-app.yaml"
        self.file.write_text(text)
        self.qlop("apply")
        self.vmid = self.guests()[-1].vmid

    def press(self, button: str) -> None:
        node = self.world.guests[self.vmid].node
        self.call("POST", f"/nodes/{node}/qemu/{self.vmid}/status/{button}")

    def enlarge(self) -> None:
        self.configure(self.vmid, memory="8192", scsi1="local-lvm:50")
        self.press("reboot")

    def state(self):
        return self.starts(), [
            ({**one.config, "description": ""}, {**one.pending}) for one in self.guests()
        ]

    def notes(self, text: str) -> None:
        old = self.world.guests[self.vmid].config["description"]
        self.configure(self.vmid, description=old.replace("ERP", text))


@pytest.fixture
def site(tmp_path) -> Site:
    return Site(tmp_path)


def git(folder: Path, *words: str, sent: str = "") -> str:
    command = ["git", "-C", folder, "-c", "user.name=Ani", "-c", "user.email=ani@example.org"]
    done = subprocess.run([*command, *words], input=sent.encode(), capture_output=True, check=True)
    return done.stdout.decode()


def test_memory_and_a_new_disk_are_kept_with_the_command_of_the_status(site):
    site.enlarge()
    before = site.state()

    said = site.follow(site.qlop("status"), "keep erp-app", "")

    assert "- memory: 4GiB # sized by the vendor + memory: 8GiB # sized by the vendor" in said
    assert said.endswith(
        "erp-app.yaml: memory: 8GiB, and the disk scsi1. The guest does not change."
    )
    assert site.file.read_text() == KEPT
    site.qlop("plan")
    site.qlop("apply")
    assert site.state() == before
    assert "erp-app matches its manifest. Nothing was written." in site.qlop("keep erp-app")


@pytest.mark.guide("gui.md", "Keep a change")
def test_example_of_the_manual_pushes_the_kept_changes(site, guide):
    folder, remote = site.file.parent, site.root / "remote.git"
    git(site.root, "init", "--bare", str(remote)), git(folder, "init", "--initial-branch", "main")
    git(folder, "add", "."), git(folder, "commit", "-m", "Add erp-app")
    (
        git(folder, "remote", "add", "origin", str(remote)),
        git(folder, "push", "-u", "origin", "main"),
    )
    site.enlarge()

    for command in re.split(r"\n| && ", guide.take().strip()):
        program, *words = shlex.split(command)
        site.qlop(shlex.join(words)) if program == "qlop" else git(folder, *words)

    assert git(remote, "show", "main:erp-app.yaml") == KEPT


def test_dry_run_writes_nothing_and_git_applies_its_diff_to_a_file_of_windows(site):
    saved = ERP.rstrip().replace("\n", "\r\n").encode("utf-8-sig")
    site.file.write_bytes(saved)
    site.enlarge()

    output = site.machine.run(["keep", str(site.vmid), "--dry-run", "--json"]).output
    (answer,) = json.loads(output)

    assert (answer["written"], site.file.read_bytes()) == (False, saved)
    git(site.file.parent, "apply", sent=answer["diff"])
    assert site.file.read_bytes() == KEPT.rstrip().replace("\n", "\r\n").encode("utf-8-sig")


def test_waiting_commit_stays_until_it_is_forced(site):
    site.file.write_text(ERP.replace("cores: 2", "cores: 4"))
    site.qlop("apply", 3)
    site.notes("Call Budi")

    said = site.qlop("keep erp-app --notes")

    assert site.file.read_text() == ERP.replace("cores: 2", "cores: 4").replace("ERP", "Call Budi")
    site.follow(said, "keep erp-app --force", "")
    assert site.file.read_text() == ERP.replace("ERP", "Call Budi")


def test_change_in_doubt_after_a_lost_journal_is_kept_by_the_remedy(site):
    site.enlarge()
    site.lose_journal()

    assert "Not written: memory." in site.qlop("keep erp-app", 3)
    site.qlop("apply", 3)
    site.follow(site.qlop("status"), "keep erp-app", "")

    assert site.file.read_text() == KEPT


def test_undone_change_is_named_and_comes_back(tmp_path):
    site = Site(tmp_path, ERP.replace("ask", "undo"))
    site.notes("ERP\nno: {really}")
    site.qlop("apply")

    site.follow(site.qlop("keep erp-app"), "keep erp-app --undone --notes", "")
    site.qlop("apply")

    assert "  description: |-\n    ERP\n    no: {really}\n  disks:" in site.file.read_text()
    assert site.world.guests[site.vmid].config["description"].startswith("ERP\nno: {really}\n")


def test_memory_is_kept_although_its_undoing_is_pending(tmp_path):
    site = Site(tmp_path, ERP.replace("byHand: ask", "writeAhead: true"))
    site.enlarge()
    site.qlop("apply", 3)
    guest, starts = site.world.guests[site.vmid], site.starts()
    assert guest.pending == {"memory": "4096"}

    site.qlop("keep erp-app")
    site.qlop("apply")

    assert (guest.config["memory"], guest.pending, site.starts()) == ("8192", {}, starts)


def test_pending_value_and_shutdown_are_kept(site):
    site.configure(site.vmid, memory="8192")
    assert "PVE applies memory at the next start" in site.qlop("keep erp-app")
    site.press("shutdown")

    assert "erp-app.yaml: power: stopped." in site.qlop("keep erp-app")
    site.qlop("plan")


def test_password_in_the_notes_reaches_no_file_and_no_output(site):
    site.notes("root password: hunter2")

    said = site.qlop("keep erp-app --force")

    assert ("hunter2" in said, site.file.read_text()) == (False, ERP)


def test_profile_stays_and_the_service_overrides_it(tmp_path):
    own = re.sub(r"  (memory|networks|changes).*\n", "", ERP) + "  profiles: [small]\n"
    site = Site(tmp_path, own, PROFILE + vm(more=""))
    nic = site.world.guests[site.vmid].config["net0"]
    site.configure(site.vmid, memory="2048", net0=nic.replace("rate=5", "rate=9"))

    site.qlop("keep erp-app")

    added = "  memory: 2GiB\n  networks:\n    - bridge: vmbr0\n      rate: 9\n"
    assert site.file.read_text() == own + added
    assert PROFILE in (tmp_path / "desired/all.yaml").read_text()


def test_replica_that_differs_is_named_and_nothing_is_written(tmp_path):
    site = Site(tmp_path, text := ERP + "  replicas: 2\n")
    site.notes("Slow")

    said = site.qlop("keep erp-app-2 --notes", 1)

    assert "erp-app-1 differs from erp-app-2 in description" in said
    assert said.endswith("description: Slow")
    assert site.file.read_text() == text
    site.follow(said, "keep erp-app-2 --all-replicas --notes", "")
    assert site.file.read_text() == text.replace("ERP", "Slow")


def test_symlink_and_mode_stay(site):
    target = site.file.with_name("erp-app.txt")
    site.file.rename(target)
    site.file.symlink_to(target.name)
    target.chmod(0o640)
    site.enlarge()

    site.qlop("keep erp-app")

    assert site.file.is_symlink()
    assert (target.read_text(), stat.S_IMODE(target.stat().st_mode)) == (KEPT, 0o640)


def test_new_guest_is_taken_in_by_its_name_and_claimed_after_a_restore(site):
    (site.root / "desired/vms").mkdir()
    site.qlop(f"import --vmid 800 --out {site.root}/desired/vms")
    site.call("POST", "/nodes/pve1/qemu", vmid="115", name="CRM", memory="512", scsi0="nas:1")
    site.call("POST", "/nodes/pve1/vzdump", vmid="115", storage="nas")
    site.wait(600)
    file = site.root / "desired/vms/crm.yaml"
    assert "vmid: 115" in site.qlop("import crm --dry-run")
    assert not file.exists()

    site.follow(site.qlop("import crm"), "adopt crm", "")
    site.qlop("apply", None)

    assert "changes:\n    byHand: ask" in file.read_text()
    assert "qlop/v1" in site.world.guests[115].config["description"]
    site.call("POST", "/nodes/pve1/qemu", vmid="115", archive=site.backups()[-1].volid, force="1")
    site.wait(600)
    site.follow(site.qlop("import crm", 1), "claim crm 115", "")
    site.qlop("apply", None)
    assert "crm matches its manifest" in site.qlop("keep crm")


def test_unknown_name_and_mixed_options_are_refused(site):
    assert "no guest has the name or VMID nobody" in site.qlop("import nobody", 1)
    assert "for one guest" in site.qlop("import erp-app --all", (1, 2, 64))


@pytest.mark.parametrize("typed", ["erp-app", "erp-app --force", "10000", "--vmid 10000"])
def test_import_of_a_managed_guest_writes_nothing_and_names_keep(site, typed):
    site.enlarge()

    said = site.qlop(f"import {typed}", 1)

    assert site.file.read_text() == ERP
    site.follow(said, "keep", "")
    assert site.file.read_text() == KEPT


def test_guest_with_the_name_of_its_service_is_kept_while_a_removed_replica_waits(tmp_path):
    site = Site(tmp_path, ERP + "  replicas: 2\n")
    site.vmid = site.guests()[0].vmid
    site.file.write_text(ERP)
    site.qlop("apply", None)
    site.configure(site.vmid, memory="8192")

    site.qlop("keep erp-app")

    assert site.file.read_text() == ERP.replace("4GiB", "8GiB")
