"""A bug in the plan of one guest holds that guest, and all others get their care."""

import pytest

from qlop.model.bugs import PartKind
from qlop.model.verdict import Hold, held_in
from qlop.planner import existing_guest
from qlop.rules.creation import create_guest
from tests.inherited.site import adopted
from tests.planted_bugs import planted

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

NOTES = """apiVersion: qlop/v1
kind: Service
metadata: {name: notes}
spec:
  type: container
  memory: 512MiB
  source: {archive: "local:vztmpl/debian-12-standard_12.7-1_amd64.tar.zst"}
  rootfs: {size: 2GiB, storage: local-lvm}
  networks: [{bridge: vmbr0, vlan: 20, address: 10.10.20.121/24}]
"""


@pytest.fixture
def site(tmp_path):
    with adopted(tmp_path, "erp-app", "wiki") as site:
        yield site


def bug_in(name, rule=existing_guest.plan_guest):
    return planted(rule, when=lambda _, want, *__: want.name == name)


def failing(site):
    found = site.daemon._bugs.bugs()  # noqa: SLF001
    return {part.name for bug in found for part in bug.failing if part.kind is PartKind.GUEST}


def hold_of(site, name):
    (subject,) = (guest for guest in site.view().status.subjects if guest.name == name)
    held = held_in(subject.verdict)
    return held.reason if held else None


def backups(site):
    volumes = site.cluster.world.volumes.values()
    return {volume.volid for volume in volumes if volume.content == "backup"}


def test_other_guest_starts_and_the_site_converges_after_the_bug(site):
    before = backups(site)
    with bug_in("wiki"):
        site.do("guest 121 crash")
        site.do("guest 104 crash", wait_s=180)

        assert site.guest("erp-app").is_running
        assert site.tasks("wiki") == []
        assert (hold_of(site, "wiki"), failing(site)) == (Hold.BUG, {"wiki"})
    site.wait(120)

    assert site.guest("wiki").is_running
    assert (hold_of(site, "wiki"), failing(site)) == (None, set())
    assert backups(site) >= before != set()


def test_new_guest_does_not_get_the_address_of_a_stopped_held_guest(site):
    with bug_in("wiki"):
        site.do("guest 121 crash")
        manifest = site.manifest("wiki")
        manifest.write_text(manifest.read_text().replace("10.10.20.121", "10.10.20.221"))
        site.manifest("notes").write_text(NOTES)
        site.push("Give the address of the wiki to a new guest")
        site.wait(300)

        running = [guest.vmid for guest in site.cluster.world.guests.values() if guest.is_running]
        assert running == [104]
        assert hold_of(site, "notes") is Hold.ADDRESS_IN_USE


def test_bug_of_a_new_guest_ends_with_the_revert_of_its_manifest(site):
    with bug_in("notes", create_guest.plan_guest):
        site.manifest("notes").write_text(NOTES.replace(".121", ".222"))
        site.push("Add notes")
        site.wait(60)
        assert failing(site) == {"notes"}

        site.revert()
        site.wait(60)

        assert failing(site) == set()


def test_preview_with_a_bug_fails_and_is_no_bug_of_a_guest(site):
    with bug_in("notes", create_guest.plan_guest) as bug:
        site.manifest("notes").write_text(NOTES.replace(".121", ".222"))

        site.type("qlop plan .", fails=True)

        assert bug.strikes
        assert failing(site) == set()


@pytest.mark.parametrize("has_daemon", [True, False])
@pytest.mark.parametrize("command", ["plan", "drain pve2 --yes", "restart wiki"])
def test_command_fails(site, command, has_daemon):
    if not has_daemon:
        site.stop_daemon()
    with bug_in("wiki"), bug_in("erp-app", create_guest.plan_guest):
        site.do("guest 104 crash", wait_s=60)

        shown = site.type(f"qlop {command}", fails=True)

    assert "bug" in shown.lower()


def test_apply_starts_the_other_guest_and_fails(site):
    site.stop_daemon()
    site.do("guest 104 crash", wait_s=60)
    with bug_in("wiki"):
        shown = site.type("qlop apply", fails=True)

    assert "Not planned: wiki." in shown
    assert site.guest("erp-app").is_running
