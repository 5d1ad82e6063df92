"""A plan and a report say which keys of a commit do not reach the guests."""

import json

import pytest

from pvesim.guests import inside
from tests.inherited.site import adopted
from tests.laws.outcomes import cases

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIHmQ0sUxkHfZ0p0C1v5yq9uKqQe0m3Zr7u1cJb8Wd2Xa ani"
DEFAULTS = f"""  defaults:
    memory: 3GiB
    dns: {{servers: [10.10.20.53]}}
    cloudInit: {{sshKeys: ['{KEY}']}}
    container: {{sshKeys: ['{KEY}']}}
"""
EXPECTED = {
    ("erp-app", "cloudInit.sshKeys"): "no-effect",
    ("erp-app", "dns.servers"): "no-effect",
    ("intranet", "source"): "new-guest-only",
    ("intranet", "cloudInit.sshKeys"): "waits-for-boot",
    ("intranet", "dns.servers"): "waits-for-boot",
    ("wiki", "container.sshKeys"): "new-guest-only",
    ("wiki", "dns.servers"): "waits-for-person",
    **{(name, "memory"): "no-effect" for name in ("erp-app", "intranet", "wiki")},
}
STANDING = ("qlop status --all", "qlop explain intranet")


def outcomes(site, command):
    shown = site.type(f"qlop {command} --json")
    listed = json.loads(shown[shown.index("{") :])["outcomes"]
    return {(one["guest"], one["key"]): one["outcome"] for one in listed}


def edit(site, name, old, new):
    site.manifest(name).write_text(site.manifest(name).read_text().replace(old, new))


def test_new_defaults_are_told_before_and_after_the_merge(tmp_path):
    with adopted(tmp_path, "erp-app", "intranet", "wiki") as site:
        vmids = {*site.cluster.world.guests}
        edit(site, "cluster", "  defaults:\n", DEFAULTS)
        edit(site, "intranet", "{existing: true}", "{image: debian-13}")

        assert outcomes(site, f"plan {site.clone} --strict") == EXPECTED
        site.push("Give all guests a key")
        site.wait(90)
        assert outcomes(site, "report HEAD") == EXPECTED
        assert "no cloud-init drive" in site.type("qlop explain erp-app")
        assert {*site.cluster.world.guests} == vmids, "no template is built"

        site.type("qlop approve wiki --yes")
        site.wait(120)
        assert site.guest("wiki").config["nameserver"] == "10.10.20.53"
        report = site.type("qlop report HEAD")
        assert "Complete in PVE, but" in report
        assert "qlop restart intranet" in report

        edit(site, "wiki", "spec:\n", "spec:\n  memroy: 1GiB\n")
        site.push("Make a typo")
        began = site.now()
        refusal = site.type("qlop report HEAD --wait 5m", fails=True)
        assert "is refused" in refusal
        assert refusal.count("wiki.yaml:") == 1
        assert (site.now() - began).total_seconds() < 60
        site.revert()
        site.wait(30)
        assert all("qlop restart intranet" in site.type(one) for one in STANDING)

        site.stop_daemon()
        site.in_gui("intranet", "POST", "/status/reboot")
        site.wait(60)
        site.start_daemon()
        site.wait(30)
        booted = [
            ("intranet", "cloudInit.sshKeys"),
            ("intranet", "dns.servers"),
            ("wiki", "dns.servers"),
        ]
        assert outcomes(site, "report HEAD~2") == EXPECTED | dict.fromkeys(booted, "now")
        assert not any("qlop restart intranet" in site.type(one) for one in STANDING)


def test_boot_is_seen_after_a_migration_and_is_remembered(tmp_path):
    def migrate(name, target):
        site.in_gui(
            name, "POST", "/migrate", target=target, online="1", **{"with-local-disks": "1"}
        )
        site.wait(90)

    def waiting():
        found = outcomes(site, "report HEAD")
        return {guest for (guest, _), outcome in found.items() if outcome == "waits-for-boot"}

    with adopted(tmp_path, "intranet", "booking") as site:
        edit(site, "cluster", "  defaults:\n", "  defaults:\n    dns: {servers: [10.10.20.53]}\n")
        site.push("Change the name server")
        site.wait(45)
        migrate("booking", "pve3")
        assert waiting() == {"intranet", "booking"}

        site.in_gui("booking", "POST", "/status/reboot")
        site.wait(45)
        assert waiting() == {"intranet"}
        site.type("qlop restart --waiting --yes")
        migrate("booking", "pve1")

        assert waiting() == set()
        assert "Waits for a boot" not in site.type("qlop status --all")
        for name, by_qlop in (("intranet", 1), ("booking", 0)):
            truth = inside.look(site.cluster.world, site.guest(name))
            assert truth.setup.name_servers == ("10.10.20.53",)
            assert (
                sum(task.type in {"qmreboot", "vzshutdown"} for task in site.tasks(name))
                == by_qlop
            )


def test_commit_from_a_time_without_the_daemon_has_its_outcomes(tmp_path):
    with adopted(tmp_path, "wiki") as site:
        site.stop_daemon()
        edit(
            site,
            "cluster",
            "  defaults:\n",
            f"  defaults:\n    container: {{sshKeys: ['{KEY}']}}\n",
        )
        site.push("Give all containers a key")
        site.start_daemon()
        site.wait(60)

        assert outcomes(site, "report HEAD") == {("wiki", "container.sshKeys"): "new-guest-only"}


def test_other_firmware_is_not_complete_before_the_agent_answers(tmp_path):
    with adopted(tmp_path, "files") as site:
        site.wait(90)
        edit(site, "files", "spec:\n", "spec:\n  bios: ovmf\n")
        site.push("Boot with UEFI")
        site.type("qlop approve files --yes")

        report = site.type("qlop report HEAD --wait 90s")

        assert not inside.look(site.cluster.world, site.guest("files")).has_booted
        assert "Not complete" in report
        assert "agent does not answer" in report


def test_report_waits_for_the_boot_and_names_a_silent_agent(tmp_path):
    def has_booted(name):
        return inside.look(site.cluster.world, site.guest(name)).has_booted

    with adopted(tmp_path, "intranet") as site:
        site.wait(90)
        site.add("intranet", "memory: 4GiB")
        site.type("qlop approve intranet")
        assert "Complete at" in site.type("qlop report HEAD --wait 10m")
        assert has_booted("intranet")

        site.do("guest 114 hang-at-boot")
        site.add("intranet", "memory: 3GiB")
        site.type("qlop approve intranet")
        site.wait(45)
        report = json.loads(site.type("qlop report HEAD --wait 10s --json"))
        assert (site.exit_code, report["done_at"]) == (3, None)
        assert report["guests"][0]["boot"] == "awaited"
        assert "agent does not answer" in site.type("qlop report HEAD")


def test_first_of_several_replicas_gets_its_name_at_a_boot(tmp_path):
    with adopted(tmp_path, "intranet", "debian-12-cloud") as site:
        site.type("qlop new web --template debian-12-cloud --address dhcp --ssh-key none --yes")
        site.push("Add web")
        began = site.now()
        site.type("qlop report HEAD --wait 10m")
        assert (site.now() - began).total_seconds() < 100
        assert inside.look(site.cluster.world, site.guest("web")).has_booted

        site.add("web", "replicas: 2")
        found = outcomes(site, "report HEAD --wait 10m")

        assert inside.look(site.cluster.world, site.guest("web-1")).setup.hostname == "web"
        assert found == {("web-1", "guestName"): "waits-for-boot", ("web-2", "guest"): "now"}
        site.type("qlop restart web-1")
        site.wait(30)
        assert inside.look(site.cluster.world, site.guest("web-1")).setup.hostname == "web-1"
        assert outcomes(site, "report HEAD")["web-1", "guestName"] == "now"

        site.add("web", "replicas: 1")
        site.sleep_through(180)
        assert "raise replicas again" in " ".join(site.type("qlop status").split())


def test_restart_of_waiting_guests_covers_the_reboots_that_a_person_sees(tmp_path):
    def name_servers(name):
        return inside.look(site.cluster.world, site.guest(name)).setup.name_servers

    with adopted(tmp_path, "intranet", "wiki") as site:
        site.add("cluster", "defaults: {dns: {servers: [10.10.20.53]}}")
        site.wait(45)

        assert "qlop approve wiki" in site.type("qlop restart --waiting --yes")
        assert name_servers("intranet") == ("10.10.20.53",) != name_servers("wiki")

        assert "10.10.20.53" in site.type("qlop restart --waiting", "y")
        assert name_servers("wiki") == ("10.10.20.53",)
        site.wait(10)
        assert "not interrupted" not in site.type("qlop report HEAD")


def test_replaced_key_arrives_with_the_restart_of_waiting_guests(tmp_path):
    def keys_in(name):
        accounts = inside.look(site.cluster.world, site.guest(name)).setup.accounts
        return {key for account in accounts.values() for key in account.keys}

    def commit(*keys):
        site.add("cluster", f"defaults: {{cloudInit: {{sshKeys: {[*keys]}}}}}")
        site.wait(30)

    first, second, third = KEY, cases.KEY, cases.OTHER_KEY
    container = {("wiki", "cloudInit.sshKeys"): "no-effect"}
    with adopted(tmp_path, "intranet", "wiki") as site:
        commit(first)
        site.type("qlop restart --waiting --yes")
        commit(second)
        assert "qlop restart intranet" in site.type("qlop status")
        site.type("qlop restart --waiting --yes")

        assert (keys_in("intranet"), keys_in("wiki")) == ({first, second}, set())
        stays = {("intranet", "cloudInit.sshKeys"): "new-guest-only"}
        assert outcomes(site, "report HEAD") == stays | container
        report = site.type("qlop report HEAD")
        assert "old SSH key stays" in report
        assert "down for" in report
        assert "qlop restart" not in report + site.type("qlop status")

        commit(second, third)
        commit(third)
        site.type("qlop restart --waiting --yes")
        assert third in keys_in("intranet")
