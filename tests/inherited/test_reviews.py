"""The daemon itself checks a request, and judges only that request."""

import asyncio
import json
from dataclasses import replace

import pytest

from pvesim.accidents import colleague
from pvesim.accidents.colleague import Step
from qlop.cycle.controller.cycle import CycleRunner
from tests.inherited.examples.case import service
from tests.inherited.site import InheritedSite, adopted, part

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

NIGHT = "{name: night, days: [mon-sun], start: '02:00', end: '04:00'}"
SHRINK = "disks: [{slot: scsi0, storage: local-lvm, size: 3GiB}]"
PROFILE = "apiVersion: qlop/v1\nkind: Profile\nmetadata: {name: small}\nspec: %s\n"


def propose(site: InheritedSite, **edits: str) -> None:
    """Push the clone with more edits to the branch ``request``."""
    for name, text in edits.items():
        site.edit(name.replace("_", "-"), text)
    site.type(
        "git add -A && git commit -qm Propose && git push -qf origin HEAD:request"
        " && git reset -q --hard origin/main"
    )


def with_much_data():
    spec = part("erp-app")
    return replace(spec, guests=(replace(spec.guests[0], used_gib=30),))


def check(site: InheritedSite, option: str = "--markdown") -> str:
    shown = site.type(f"qlop plan --revision request --strict {option}", terminal=False)
    assert "reading the cluster instead" not in shown or "--fresh" in option
    return " ".join(shown.split())


@pytest.mark.parametrize("option", ["--markdown", "--markdown --fresh"])
def test_wrong_edit_fails_also_during_a_backup(tmp_path, option):
    with adopted(tmp_path, spec=with_much_data()) as site:
        propose(site, erp_app=SHRINK)
        params = {"vmid": "104", "storage": "nas"}
        backup = Step(method="POST", path="/nodes/pve2/vzdump", params=params)
        colleague.act(site.cluster, "root@pam", [backup])
        site.wait(12)
        assert site.guest("erp-app").config["lock"] == "backup"

        assert ("shrink" in check(site, option), site.exit_code) == (True, 3)


def test_edit_of_a_guest_on_a_dead_node_is_said_to_be_unchecked(tmp_path):
    with adopted(tmp_path, "erp-app", "mail", "wiki") as site:
        propose(site, erp_app=SHRINK, wiki="memory: 2GiB")
        site.do("node pve2 down", wait_s=120)

        assert "The edits of erp-app are not checked" in check(site)


def test_request_is_not_blamed_for_a_merge_that_is_not_in_force_yet(tmp_path):
    with adopted(tmp_path, "dns", "wiki") as site:
        propose(site, wiki="memory: 2GiB")
        site.has_webhook = False
        site.manifest("dns").unlink()
        site.push("Remove dns")

        own = check(site).partition("Earlier changes")[0]

        assert (site.exit_code, "dns" in own, "2GiB" in own) == (2, False, True)
        site.type("qlop plan --revision main --strict")
        assert site.exit_code == 3


def test_commit_in_force_does_not_fail_for_an_earlier_removal(tmp_path):
    with adopted(tmp_path, "dns", "wiki") as site:
        site.manifest("dns").unlink()
        site.push("Remove dns")
        site.sleep_through(400)

        site.type("qlop plan --revision main --strict")

        assert site.exit_code == 0


@pytest.mark.parametrize("name", ["erp-app", "wiki"])
def test_updates_are_planned_for_a_guest_that_qlop_cannot_enter(tmp_path, name):
    with adopted(tmp_path, name) as site:
        updates = "defaults: {osUpdates: {window: night}}"
        propose(site, cluster=f"{{policy: {{windows: [{NIGHT}]}}, {updates}}}")

        assert "qlop installs updates each time the window opens" in check(site)


def test_request_shows_no_command_line_from_pve(tmp_path):
    with adopted(tmp_path, "erp-app", "wiki") as site:
        site.do("guest 104 set 'args=-fw_cfg name=opt/pw,string=Tulip'")
        site.do("guest 121 set 'entrypoint=/bin/app --pw Tulip'", wait_s=400)
        propose(site, erp_app="args: -name a", wiki="container: {entrypoint: /bin/x}")

        for option in ("", "--markdown", "--json"):
            shown = check(site, option)
            assert ("Tulip" in shown, "entrypoint" in shown) == (False, True)

        site.add("wiki", "container: {entrypoint: /bin/x}")
        site.wait(30)
        site.type("qlop approve wiki")
        site.sleep_through(200)
        propose(site, wiki="container: {entrypoint: null}")
        assert ("Tulip" in check(site), "Tulip" in check(site, "--json")) == (False, False)


def test_cycle_waits_for_no_silent_agent_because_of_a_request(tmp_path, monkeypatch):
    took_s, cycle = [], CycleRunner.cycle

    async def timed(self, **named):
        began = asyncio.get_running_loop().time()
        result = await cycle(self, **named)
        if named.get("act"):
            took_s.append(asyncio.get_running_loop().time() - began)  # This is virtual time.
        return result

    monkeypatch.setattr(CycleRunner, "cycle", timed)
    with adopted(tmp_path, "erp-app", privileges=["AGENT_COMMANDS"]) as site:
        site.do("guest 104 agent hang", wait_s=120)
        (site.clone / "provision").mkdir()
        (site.clone / "provision/a.sh").write_text("#!/bin/sh\ntrue\n")
        keys = "files: [{path: /etc/a, content: x}], provision: {script: provision/a.sh}"
        propose(site, erp_app=f"{{{keys}, growFilesystems: true}}")
        took_s.clear()

        check(site)

        assert max(took_s) < 1


def test_new_service_says_what_happens_to_it_later(tmp_path):
    with adopted(tmp_path, "wiki") as site:
        vm = "type: vm, memory: 1GiB, source: {empty: true}"
        vm += ", disks: [{slot: scsi0, storage: local-lvm, size: 8GiB}]"
        later = "backup: {storage: nas, schedule: '12:00'}, changes: {impact: {reboot: do}}"
        later += ", agent: {enabled: true}, health: [{agent: true, heal: {reset: true}}]"
        site.manifest("plain").write_text(service("plain", vm))
        propose(site)
        assert ("no approval" in check(site), "healing" in check(site)) == (False, False)

        site.manifest("shop").write_text(service("shop", f"{vm}, {later}"))
        propose(site)
        shown = check(site)

        assert "The next scheduled backup is at 2026-11-30 12:00" in shown
        assert "These need no approval: reboots. The service has rules for healing." in shown


def test_time_zone_names_the_backups_that_it_moves(tmp_path):
    with adopted(tmp_path, "erp-app", "wiki") as site:
        site.add("erp-app", "backup: {storage: nas, schedule: '02:30'}")
        propose(site, cluster="policy: {timezone: Asia/Jakarta}")

        assert "also for the backups of erp-app." in check(site)


def test_key_of_a_profile_is_listed_beside_another_edit(tmp_path):
    with adopted(tmp_path, "wiki") as site:
        site.manifest("small").write_text(PROFILE % "{changes: {impact: {reboot: ask}}}")
        site.push("Add a profile")
        site.manifest("small").write_text(PROFILE % "{changes: {impact: {reboot: do}}}")
        propose(site, wiki="changes: {removed: keep}")

        shown = check(site, "--json")
        document, _ = json.JSONDecoder().raw_decode(shown, shown.index("{"))

        assert {change["kind"] for change in document["changed_keys"]} == {"Profile", "Service"}


def test_rule_for_one_service_does_not_describe_the_others(tmp_path):
    with adopted(tmp_path, "wiki") as site:
        propose(site, cluster="policy: {prune: {services: {wiki: destroy}}}")
        assert "unless their service" not in check(site)

        for value in ("{mode: stop}", "stop"):
            propose(site, cluster=f"policy: {{prune: {value}}}")
            assert "are shut down, unless their service" in check(site)


def test_wrong_edit_fails_also_during_a_task_without_a_lock(tmp_path):
    with adopted(tmp_path, spec=with_much_data()) as site:
        propose(site, erp_app=SHRINK)
        site.in_gui("erp-app", "POST", "/move_disk", disk="scsi0", storage="nas")
        assert any(task.end_at is None for task in site.cluster.world.tasks.values())

        assert ("shrink" in check(site), site.exit_code) == (True, 3)


def test_removal_does_not_pass_while_the_repository_is_unreadable(tmp_path):
    with adopted(tmp_path, "dns", "wiki") as site:
        site.stop_daemon()
        site.manifest("dns").unlink()
        (tmp_path / "cluster.git").rename(tmp_path / "gone.git")

        assert "unknown whether" in site.type("qlop plan . --strict", fails=True)
