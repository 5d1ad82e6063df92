"""A restore test asks the discovered checks, and the best backup keeps its protection."""

import json
import re
from dataclasses import replace
from datetime import timedelta

import pytest

from pvesim.cluster_spec import ClusterSpec
from qlop.features.restore_tests.plan import existing_copy
from tests.inherited.site import InheritedSite, adopted, part
from tests.inherited.test_large_disks import NETWORK, with_large_disk

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

CHECK = "health: [{http: {port: 8080, contains: Selamat}, reportOnly: true}]"
NOT_VERIFIED = "could not verify its backup"


@pytest.fixture(autouse=True)
def short_boot(monkeypatch):
    monkeypatch.setattr(existing_copy, "BOOT_MAX", timedelta(minutes=2))


def with_runner(name: str) -> ClusterSpec:
    spec = with_large_disk()
    return replace(spec, guests=(*part(name).guests, spec.guests[-1]))


def prepared(site: InheritedSite, name: str, check: str) -> None:
    site.add(name, check)
    site.add("cluster", NETWORK)
    site.wait(30)


def back_up_and_test(site: InheritedSite, name: str, saved: str = "Selamat") -> dict:
    """Make a backup by hand in which the page is ``saved``, and return the result of its restore test."""
    guest = site.guest(name)
    backup = f"pvesh create /nodes/{guest.node}/vzdump --vmid {guest.vmid} --storage nas"
    site.do(f"guest {guest.vmid} page {saved}")
    site.as_root(f"{backup} --remove 0", wait_s=200)
    site.do(f"guest {guest.vmid} page Selamat")
    site.type(f"qlop restore-test {name} --no-wait")
    site.sleep_through(420)
    return json.loads(site.type("qlop restore-test report --json"))["tests"][-1]


def protected(site: InheritedSite) -> set[str]:
    volumes = site.cluster.world.volumes.values()
    return {volume.volid for volume in volumes if volume.protected}


def test_dead_application_and_removed_check_leave_the_good_backup_protected(tmp_path):
    with adopted(tmp_path, spec=with_runner("erp-app"), privileges=["AGENT_COMMANDS"]) as site:
        site.do("guest 104 page Selamat")
        prepared(site, "erp-app", CHECK)
        site.add("erp-app", "backup: {schedule: '23:00', storage: nas, keep: {daily: 7}}")
        good = back_up_and_test(site, "erp-app")
        assert (good["result"], protected(site)) == ("passed", {good["backup"]})

        bad = back_up_and_test(site, "erp-app", saved="Maintenance")
        assert (bad["result"], protected(site)) == ("not-verified", {good["backup"]})
        assert "Not verified: erp-app." in " ".join(site.type("qlop status").split())

        assert re.search(r"erp-app +not-verified", site.type("qlop backups"))
        question = " ".join(site.type("qlop restore erp-app --swap", "no", fails=True).split())
        assert "could not verify this backup" in question
        assert "UTC has passed. To choose another one" in question

        site.add("erp-app", "health: null")
        started = back_up_and_test(site, "erp-app", saved="Maintenance")

        assert (started["result"], protected(site)) == ("passed", {good["backup"]})
        assert "Only started: erp-app." in " ".join(site.type("qlop status").split())
        for view in ("backups erp-app", "history erp-app", "restore-test report"):
            assert "the copy has only started" in " ".join(site.type(f"qlop {view}").split())


def test_copy_that_never_passes_is_told_once_and_can_be_accepted(tmp_path):
    with adopted(tmp_path, spec=with_runner("unifi"), privileges=["AGENT_COMMANDS"]) as site:
        site.do("guest 125 page Selamat")
        prepared(site, "unifi", CHECK)
        first = back_up_and_test(site, "unifi", saved="No-database")
        site.sleep_through(660)
        assert (first["result"], protected(site)) == ("not-verified", set())
        (message,) = site.told(NOT_VERIFIED)
        assert "qlop accept unifi restore-test-not-verified" in " ".join(message.split())
        assert "may be damaged" in " ".join(message.split())
        assert not site.told("@restore-test")

        site.type("qlop accept unifi restore-test-not-verified -r 'needs its database'")
        site.wait(60)
        site.forget_messages()
        second = back_up_and_test(site, "unifi", saved="No-database")
        site.sleep_through(660)

        assert second["result"] == "not-verified"
        assert second["backup"] != first["backup"]
        assert not site.told("restore test")


def test_missing_privilege_on_the_runner_is_named(tmp_path):
    with adopted(tmp_path, spec=with_runner("erp-app")) as site:
        prepared(site, "erp-app", CHECK)

        message = back_up_and_test(site, "erp-app")["message"]

        assert "VM.GuestAgent.Unrestricted" in message
        assert "Write it as `address`" not in message
        status = " ".join(site.type("qlop status --all").split())
        assert NOT_VERIFIED in status
        assert "says nothing about the backup" in status
