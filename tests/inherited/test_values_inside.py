"""qlop promises no name server to a guest with DHCP, and no value that cloud-init skips."""

from datetime import timedelta

import pytest

from pvesim.guests import inside
from qlop.adapters.journal import compact
from qlop.model.history.folds.fold import fold
from tests.inherited.site import adopted
from tests.inherited.test_outcomes import outcomes
from tests.laws.edits.site import Site
from tests.laws.outcomes import play, team
from tests.laws.outcomes.cases import KEY, OTHER_KEY

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

KEYS = ("intranet", "cloudInit.sshKeys")


def setup_of(site, name):
    return inside.look(site.cluster.world, site.guest(name)).setup


def said(site, command):
    return " ".join(site.type(command).split())


def commit_key(site, key, *more):
    site.add("intranet", f"cloudInit: {{sshKeys: {[key, *more]}}}")
    site.wait(30)


def reboots(site, name):
    return sum(task.type in {"qmreboot", "vzshutdown"} for task in site.tasks(name))


def test_name_servers_of_guests_with_dhcp_point_to_the_dhcp_server(tmp_path):
    with adopted(tmp_path, "intranet", "unifi", "debian-12-cloud") as site:
        site.type("qlop new web --template debian-12-cloud --address dhcp --ssh-key none --yes")
        site.push("Add web")
        site.type("qlop report HEAD --wait 10m")
        site.add("cluster", "defaults: {dns: {servers: [10.10.20.53]}}")
        site.wait(45)

        assert "Change them on the DHCP server" in said(site, "qlop report HEAD --wait 1m")
        assert "qlop approve" not in said(site, "qlop status")
        site.type("qlop restart --waiting", "y")
        assert [reboots(site, one) for one in ("intranet", "unifi", "web")] == [1, 0, 0]

        for name, command in (("unifi", "approve"), ("web", "restart")):
            site.type(f"qlop {command} {name}")
            site.sleep_through(60)
            assert reboots(site, name) == 1
            assert setup_of(site, name).name_servers == ()
        assert site.guest("unifi").config["nameserver"] == "10.10.20.53"
        assert setup_of(site, "intranet").name_servers == ("10.10.20.53",)
        assert outcomes(site, "report HEAD") == {
            ("intranet", "dns.servers"): "now",
            ("unifi", "dns.servers"): "no-effect",
            ("web", "dns.servers"): "no-effect",
        }


def test_new_guest_with_dhcp_is_told_that_it_gets_no_name_server(tmp_path):
    with adopted(tmp_path, "intranet", "debian-12-cloud") as site:
        site.add("cluster", "defaults: {dns: {servers: [10.10.20.53]}}")
        site.wait(30)
        site.type("qlop new web --template debian-12-cloud --address dhcp --ssh-key none --yes")

        assert outcomes(site, f"plan {site.clone} --strict")["web", "dns.servers"] == "no-effect"


def test_container_with_dhcp_that_may_reboot_gets_its_name_servers_in_pve(tmp_path):
    with adopted(tmp_path, "unifi") as site:
        site.add("unifi", "{dns: {servers: [10.10.20.53]}, changes: {impact: {reboot: do}}}")
        site.wait(90)

        assert site.guest("unifi").config["nameserver"] == "10.10.20.53"


def test_reverted_key_is_not_promised_and_needs_no_restart(tmp_path):
    with adopted(tmp_path, "intranet") as site:
        commit_key(site, KEY)
        site.type("qlop restart --waiting --yes")
        commit_key(site, OTHER_KEY)
        site.in_gui("intranet", "POST", "/status/reboot")
        site.wait(60)
        site.stop_daemon()
        site.start_daemon()
        served = setup_of(site, "intranet").served

        site.revert()
        site.wait(30)

        report = said(site, "qlop report HEAD")
        assert "cloud-init skips" in report
        assert "qlop restart" not in report + said(site, "qlop status")
        team.check_order(report.partition("remedy:")[2])
        site.type("qlop restart intranet")
        assert setup_of(site, "intranet").served == served
        assert outcomes(site, "report HEAD") == {KEYS: "new-guest-only"}


def test_key_that_is_reverted_before_a_boot_waits_for_nothing(tmp_path):
    with adopted(tmp_path, "intranet") as site:
        commit_key(site, KEY)
        site.type("qlop restart --waiting --yes")
        assert "does not know all its boots" in said(site, "qlop report HEAD")
        commit_key(site, OTHER_KEY)
        site.revert()
        site.wait(30)

        assert outcomes(site, "report HEAD") == {KEYS: "now"}
        assert "No running guest waits" in said(site, "qlop restart --waiting --yes")
        assert setup_of(site, "intranet").accounts["admin"].keys == (KEY,)


def test_waiting_key_is_skipped_if_the_revert_of_another_key_completes_a_known_instance(tmp_path):
    with adopted(tmp_path, "intranet") as site:
        for key, server in ((KEY, "10.10.20.53"), (OTHER_KEY, "10.10.20.54")):
            site.add("intranet", f"dns: {{servers: [{server}]}}")
            commit_key(site, key)
            site.type("qlop restart --waiting --yes")
        commit_key(site, KEY)
        served = setup_of(site, "intranet").served

        site.add("intranet", "dns: {servers: [10.10.20.53]}")
        site.wait(30)
        site.type("qlop restart --waiting --yes")

        found = setup_of(site, "intranet")
        assert (found.served, found.name_servers) == (served, ("10.10.20.53",))
        expected = {KEYS: "new-guest-only", ("intranet", "dns.servers"): "now"}
        assert outcomes(site, "report HEAD") == expected


def test_compacted_journal_keeps_the_instances():
    site = Site("vm", ())

    async def story():
        await site.begin()
        for key in (KEY, OTHER_KEY, KEY):
            await play.prepare(site, f"set cloudInit.sshKeys [{key}]")

    play.run(site, story())
    records = site.daemon.journal
    gone = compact.forgettable(records, records[-1].at + timedelta(days=1))
    kept = fold([one for index, one in enumerate(records) if index not in gone]).instances

    assert gone
    assert kept == fold(records).instances
    assert [len(one.instances.served) for one in kept.values()] == [3]
