"""A bug in the plan of one guest holds that guest, and all others get their care."""

import pytest

from qlop.cycle.planner import existing_guest
from qlop.features.backups.plan import routine_copies
from qlop.features.backups.plan.timed import taking
from qlop.features.drain.plan import downtime, plan_moves
from qlop.features.files.plan import guest_files
from qlop.features.healing.plan import heal_guests, ordered_restarts
from qlop.features.software.plan import plan_software
from qlop.features.survive.plan import plan_survive
from qlop.model.bugs import PartKind
from qlop.model.verdict import Hold, held_in
from qlop.rules.by_hand import keeping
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
    found = site.daemon.shared.bugs.bugs()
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
@pytest.mark.parametrize("command", ["plan", "drain pve2 --yes"])
def test_command_fails(site, command, has_daemon):
    if not has_daemon:
        site.stop_daemon()
    with bug_in("wiki"):
        site.do("guest 104 crash", wait_s=60)

        shown = site.type(f"qlop {command}", fails=True)

    assert "Not planned: wiki." in shown or "bug" in shown.lower()


def test_apply_starts_the_other_guest_and_fails(site):
    site.stop_daemon()
    site.do("guest 104 crash", wait_s=60)
    with bug_in("wiki"):
        shown = site.type("qlop apply", fails=True)

    assert "Not planned: wiki." in shown
    assert site.guest("erp-app").is_running


@pytest.mark.parametrize("has_daemon", [True, False])
def test_restore_of_a_dead_node_goes_on_for_other_guests_and_fails(site, has_daemon):
    site.do("node pve2 down", wait_s=600)
    if not has_daemon:
        site.stop_daemon()
    with bug_in("wiki"):
        shown = site.type("qlop restore --node pve2 --node-is-off --no-wait", fails=True)

    assert "Not planned: wiki." in shown
    assert "erp-app  to pve1  from the backup" in shown


def add(text):
    return lambda site: site.add("erp-app", text)


def order(line):
    return lambda site: site.type(f"qlop {line} --no-wait")


def add_updates(site):
    window = "{name: night, days: [mon-thu], start: '23:00', end: '04:00'}"
    site.add("cluster", f"policy: {{windows: [{window}]}}")
    site.add("erp-app", "osUpdates: {window: night}")


def fall_ill(site):
    site.add("erp-app", "health: [{http: {port: 80}, heal: {reset: true, mode: act}}]")
    site.do("guest 104 crash-app", wait_s=600)


def edit_in_gui(site):
    site.in_gui("erp-app", "PUT", "/config", onboot="0")


def is_about_erp_app(*arguments, **_):
    wants = [getattr(argument, "want", argument) for argument in arguments]
    return any(getattr(want, "name", "") == "erp-app" for want in wants)


RULES = {
    "backups": (routine_copies._due, add("backup: {schedule: '02:30', storage: nas}")),  # noqa: SLF001
    "files": (guest_files._needs, add("files: [{path: /etc/app.conf, content: a}]")),  # noqa: SLF001
    "healing": (heal_guests._step_or_reason, fall_ill),  # noqa: SLF001
    "restart": (ordered_restarts._steps, order("restart erp-app")),  # noqa: SLF001
    "snapshot": (taking.plan_snapshot, order("snapshot erp-app --for 1d")),
    "software": (plan_software.run_guest, add_updates),
    "updates": (plan_software.SoftwarePlan._plan_update, add_updates),  # noqa: SLF001
    "survive": (plan_survive._plan_guest, add("survive: {maxDataLoss: 5m}")),  # noqa: SLF001
    "obstacles": (downtime.replaceable_start, order("drain pve2")),
    "move": (plan_moves.migration_to, order("drain pve2")),
    "question": (keeping.decide, edit_in_gui),
}


@pytest.mark.parametrize(("rule", "cause"), RULES.values(), ids=RULES)
def test_bug_in_the_rule_of_a_feature_holds_only_its_guest(tmp_path, rule, cause):
    with (
        adopted(tmp_path, "erp-app", "wiki", privileges=["AGENT_COMMANDS"]) as site,
        planted(rule, when=is_about_erp_app),
    ):
        cause(site)
        site.do("guest 121 crash", wait_s=120)

        assert site.guest("wiki").is_running
        assert (hold_of(site, "erp-app"), failing(site)) == (Hold.BUG, {"erp-app"})
