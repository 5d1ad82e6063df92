"""The notes belong to people: their text stays with them, and gives nobody qlop's privileges."""

import contextlib
import json
import re
import sqlite3
from urllib.parse import quote

import pytest
import structlog

from qlop.model.guest.owner_mark import strip_mark
from tests.inherited.site import adopted

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOMqqnkVzrm0SdG6UOoqKLsabgH5C9okWi0dh2l9GKJl eve@home"
TYPED = "Relay for the wards"


def notes(site, name):
    return site.guest(name).config.get("description", "")


def edit_notes(site, name, old, new):
    edited, count = re.subn(old, new, notes(site, name).rstrip(), count=1)
    assert count == 1, notes(site, name)
    site.in_gui(name, "PUT", "/config", description=edited)
    site.wait(60)


def forge(site, name, entry):
    edit_notes(site, name, "qlop-was ", f"qlop-was {entry} ")


def status(site):
    return " ".join(site.type("qlop status").split())


def approve(site, name, flags=""):
    site.type(f"qlop approve {name} {flags}", "y")
    site.wait(60)


def test_forged_ssh_key_is_not_written(tmp_path):
    with adopted(tmp_path, "intranet") as site:
        forge(site, "intranet", f"sshkeys={quote(KEY, safe='')}")
        site.type("qlop approve intranet --emergency --for 1h -r outage", "y")
        site.wait(600)

        assert "sshkeys" not in site.guest("intranet").config
        assert "journal does not confirm: cloudInit.sshKeys" in status(site)
        assert "eve@home" in site.type("qlop plan")
        assert site.told("journal does not confirm")
        assert not site.told("eve@home")


@pytest.mark.parametrize("name", ["erp-app", "wiki"])
def test_each_answer_to_an_unconfirmed_value_works(tmp_path, name):
    with adopted(tmp_path, name) as site:
        forge(site, name, "cpuunits=50")
        assert "cpu.units none -> 50" in status(site)

        approve(site, name, "--refuse")
        assert "cpuunits" not in site.guest(name).config

        edit_notes(site, name, "cpuunits=50 ", "")
        assert "confirm" not in status(site)

        forge(site, name, "cpuunits=60")
        approve(site, name)
        assert str(site.guest(name).config["cpuunits"]) == "60"
        assert "confirm" not in status(site)


def test_own_earlier_value_comes_back_unasked_and_only_once(tmp_path):
    with adopted(tmp_path, "erp-app") as site:
        site.in_gui("erp-app", "PUT", "/config", cpuunits="150")
        site.add("erp-app", "cpu: {units: 200}")
        site.stop_daemon()
        site.start_daemon()
        site.revert()
        site.wait(60)
        assert str(site.guest("erp-app").config["cpuunits"]) == "150"

        site.in_gui("erp-app", "PUT", "/config", cpuunits="300")
        forge(site, "erp-app", "cpuunits=150")

        assert str(site.guest("erp-app").config["cpuunits"]) == "300"


def test_journal_without_proofs_confirms_what_it_shows_as_overwritten(tmp_path):
    with adopted(tmp_path, "erp-app") as site:
        site.in_gui("erp-app", "PUT", "/config", cpuunits="150")
        site.add("erp-app", "cpu: {units: 200}")
        site.stop_daemon()
        with (
            contextlib.closing(sqlite3.connect(tmp_path / "state/journal.db")) as journal,
            journal,
        ):
            journal.execute("UPDATE record SET body = json_remove(body, '$.confirmed')")
        site.start_daemon()
        forge(site, "erp-app", "cpulimit=1")
        site.revert()
        site.wait(60)

        assert str(site.guest("erp-app").config["cpuunits"]) == "150"
        assert "cpulimit" not in site.guest("erp-app").config


def test_forged_entry_that_qlop_rewrites_stays_unconfirmed(tmp_path):
    with adopted(tmp_path, "erp-app") as site:
        site.add("erp-app", "cpu: {units: 200}")
        edit_notes(site, "erp-app", r"(cpuunits:\w+=)", r"\g<1>7")
        site.add("erp-app", "cpu: {units: 300}")
        site.add("erp-app", "cpu: {units: null}")
        site.wait(60)

        assert str(site.guest("erp-app").config["cpuunits"]) == "300"
        assert "cpu.units 300 -> 7" in status(site)


def test_forged_running_address_is_not_written(tmp_path):
    with adopted(tmp_path, "intranet") as site:
        booted = (
            "<!-- qlop-booted autostart=&ipconfig0=ip=10.10.20.114/24,gw=10.10.20.1,ip6=auto -->"
        )
        forged = notes(site, "intranet").replace("qlop-was ", "qlop-was ipconfig0.ip6:e3b0 ")
        site.in_gui("intranet", "PUT", "/config", description=f"{booted}\n{forged}", autostart="0")
        site.wait(120)

        assert "ip6" not in site.guest("intranet").config["ipconfig0"]


def test_nic_waits_for_the_answer_about_its_old_mac(tmp_path):
    with adopted(tmp_path, "firewall") as site:
        site.type("git pull -q")
        manifest, before = site.manifest("firewall"), site.guest("firewall").config["net1"]
        both = "networks: [{bridge: vmbr0}, {bridge: vmbr0, vlan: 20}]"
        site.add("firewall", both)
        site.add("firewall", "networks: [{bridge: vmbr0}]")
        approve(site, "firewall")
        assert "net1" not in site.guest("firewall").config, manifest.read_text()
        mac = re.search(r"=([0-9A-F:]{17})", before)[1]
        edit_notes(site, "firewall", mac, "BC:24:11:00:00:01")

        site.add("firewall", both)
        site.wait(60)
        assert "net1" not in site.guest("firewall").config
        assert "BC:24:11:00:00:01" in status(site)

        approve(site, "firewall")
        assert "BC:24:11:00:00:01" in site.guest("firewall").config["net1"]


@pytest.mark.parametrize("purpose", ["test-copy", "template"])
def test_forged_mark_of_a_copy_deletes_nothing(tmp_path, purpose):
    with adopted(tmp_path, "erp-app") as site:
        forged = f"service={purpose}/erp-app index=1 vmid=104 until=2020-01-01T00:00Z"
        edit_notes(site, "erp-app", "service=erp-app index=1 vmid=104", forged)
        site.wait(600)
        assert site.tasks("erp-app") == []

        site.type("qlop claim erp-app 104", "y")
        site.do("guest 104 crash", wait_s=60)
        assert site.guest("erp-app").is_running


@pytest.mark.parametrize(
    ("place", "typed"),
    [("$", f" {TYPED}"), ("$", TYPED), ("(?=qlop/v1)", TYPED), ("(?<=-->)", f" {TYPED}")],
)
def test_text_beside_a_line_of_qlop_stays(tmp_path, place, typed):
    with adopted(tmp_path, "erp-app") as site:
        edit_notes(site, "erp-app", place, typed)
        site.do("guest 104 crash", wait_s=60)
        assert site.guest("erp-app").is_running

        site.add("erp-app", "cpu: {units: 200}")
        assert "cpuunits" in notes(site, "erp-app")
        assert strip_mark(notes(site, "erp-app")) == TYPED

        site.type("qlop release erp-app", "y")
        assert notes(site, "erp-app").strip() == TYPED


def test_claim_keeps_text_that_was_typed_into_the_mark(tmp_path):
    with adopted(tmp_path, "erp-app") as site:
        edit_notes(site, "erp-app", " index=", f" {TYPED} index=")
        site.type("qlop claim erp-app 104", "y")

        assert strip_mark(notes(site, "erp-app")) == TYPED


@pytest.mark.parametrize("keeps", [False, True])
def test_text_beside_the_mark_is_an_edit_that_stays(tmp_path, keeps):
    with adopted(tmp_path, "lis", keeps=keeps) as site:
        site.add("lis", "description: Laboratory")
        approve(site, "lis")
        edit_notes(site, "lis", "$", f" {TYPED}")
        site.wait(900)

        assert strip_mark(notes(site, "lis")) == f"Laboratory\n\n{TYPED}"
        assert TYPED not in site.in_git("lis.yaml")
        plan = re.sub(r"This is the plan for commit .*", "", site.type("qlop plan"))
        assert "description" not in plan


def test_notes_reach_no_record_of_qlop(tmp_path, monkeypatch):
    monkeypatch.setenv(
        "QLOP_LOG_AUDIT_SOCKET", str(tmp_path / "no-journald")
    )  # So the log has it.
    with adopted(tmp_path, "erp-app") as site, structlog.testing.capture_logs() as log:
        edit_notes(site, "erp-app", "^", "login: admin / hunter2\n")
        site.type("qlop release erp-app", "y")
        site.type("qlop adopt erp-app", "y")
        site.add("erp-app", "cpu: {units: 200}")
        site.add(
            "erp-app",
            "{description: Accounts, rollback: {mode: auto}, health: [{tcp: {port: 443}}]}",
        )
        site.add("erp-app", "cpu: {units: 300}")
        site.revert()
        site.stop_daemon()

        assert "hunter2" in notes(site, "erp-app")  # as the earlier value
        assert "qlop/v1 cluster=hospital service=erp-app" in json.dumps(log, default=str)
        assert "hunter2" not in json.dumps(log, default=str)
        assert not site.told("hunter2")
        files = [file for file in (tmp_path / "state").rglob("*") if file.is_file()]
        assert files
        assert not any(b"hunter2" in file.read_bytes() for file in files)
