"""What people change in the GUI reaches git, or qlop says why it does not."""

import subprocess
from urllib.parse import quote, unquote

import pytest
import yaml

from qlop.write_back.keep import process
from tests.inherited.site import InheritedSite, adopted, part, set_up

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

KEPT_S = 260
"""Longer than qlop needs to notice an edit, and to wait for more."""
LOGIN = "erpadmin / Hunter2"
ANI, BUDI, VENDOR = (
    f"ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI{'A' * 42}{name[0].upper()} {name}"
    for name in ("ani", "budi", "vendor")
)


def spec_in_git(site: InheritedSite, name: str) -> dict:
    return yaml.safe_load(site.in_git(f"{name}.yaml"))["spec"]


def git_log(site: InheritedSite, *options: str) -> str:
    words = ["git", "-C", site.root / "cluster.git", "log", *options]
    return " ".join(subprocess.check_output(words, text=True).split())


def said(site: InheritedSite, line: str, answer: str = "", *, fails: bool = False) -> str:
    return " ".join(site.type(line, answer, fails=fails).split())


def configure(site: InheritedSite, name: str, /, **options: str) -> None:
    site.in_gui(name, "PUT", "/config", **options)


def add_note(site: InheritedSite, name: str, line: str) -> None:
    configure(site, name, description=f"{line}\n{site.guest(name).config['description']}")


def test_first_tag_is_kept_with_the_other_changes_and_can_be_reverted(tmp_path):
    with adopted(tmp_path, "firewall", "unifi", keeps=True) as site:
        for name in ("firewall", "unifi"):
            configure(site, name, tags="prod", net0=f"{site.guest(name).config['net0']},tag=7")
        site.wait(KEPT_S)

        for name in ("firewall", "unifi"):
            spec, config = spec_in_git(site, name), site.guest(name).config
            assert (spec["tags"], spec["networks"][0]["vlan"]) == (["prod"], 7)
            assert config["tags"] == "prod;qlop"
            assert "tag=7" in config["net0"]
            assert site.tasks(name) == []
        assert site.told("changed in PVE") == []

        site.add("firewall", "tags: null")
        site.wait(KEPT_S)

        assert "prod" not in site.guest("firewall").config.get("tags", "")
        assert "tags" not in spec_in_git(site, "firewall")


def test_only_the_key_that_no_manifest_can_have_is_left_out_and_reported(tmp_path):
    with adopted(tmp_path, "old-his", keeps=True) as site:
        configure(site, "old-his", serial1="socket", memory="3072", keyboard="de")
        site.wait(KEPT_S)

        spec = spec_in_git(site, "old-his")
        assert (spec["memory"], spec["keyboard"]) == ("3GiB", "de")
        assert "serialPorts" not in spec
        assert "serial" not in git_log(site, "-1", "--format=%s")
        assert "Not written: serialPorts (serial1)" in git_log(site, "-1", "--format=%b")
        assert "Not written: serialPorts (serial1)" in said(site, "qlop status --all")

        configure(site, "old-his", serial2="socket")
        site.wait(KEPT_S + 100)

        assert site.guest("old-his").config.keys() >= {"serial1", "serial2"}
        assert len(site.told("Not written: serialPorts (serial1)")) == 1
        assert len(site.told("Not written: serialPorts (serial2)")) == 1
        assert site.told("Keep it, or undo it?") == []


def test_slow_worker_loses_no_value(tmp_path, monkeypatch):
    with adopted(tmp_path, "erp-app", keeps=True) as site:
        configure(site, "erp-app", startup="order=4")
        with monkeypatch.context() as busy:
            busy.setattr(process, "DEADLINE_S", 0)
            site.wait(KEPT_S - 40)
            assert "took more than 0 seconds" in said(site, "qlop status --all")
            assert "took more than" in said(site, "qlop keep erp-app --dry-run", fails=True)
        site.wait(120)

        assert spec_in_git(site, "erp-app")["startup"] == {"order": 4}


def test_notes_reach_git_only_with_their_option(tmp_path):
    with adopted(tmp_path, "lis", keeps=True) as site:
        assert "description" not in spec_in_git(site, "lis")
        add_note(site, "lis", LOGIN)
        configure(site, "lis", startup="order=4")
        site.wait(KEPT_S)
        assert spec_in_git(site, "lis")["startup"] == {"order": 4}

        for command in ("qlop keep lis", "qlop keep lis --yes --force"):
            site.type(command)
            assert site.exit_code == 0
        assert "Hunter2" not in git_log(site, "-p")

        site.type("qlop keep lis --notes")
        assert LOGIN in spec_in_git(site, "lis")["description"]

        add_note(site, "lis", "Room 12")
        site.wait(KEPT_S)
        site.type("qlop keep lis --force")
        assert "Room 12" not in git_log(site, "-p")
        assert "Room 12" in site.guest("lis").config["description"]
        assert not site.told("description")

        site.type("qlop keep lis --notes")
        assert "Room 12" in spec_in_git(site, "lis")["description"]


def test_import_writes_notes_only_with_their_option(tmp_path):
    with set_up(tmp_path, part("lis", "wiki")) as site:
        configure(site, "wiki", description=LOGIN)

        shown = said(site, "qlop import --all --cluster hospital --out .")

        assert "stay in PVE, because notes often contain passwords" in shown
        assert "2 guests can be adopted without a change" in shown
        assert "Hunter2" not in site.manifest("wiki").read_text()
        assert "Call the vendor" not in site.manifest("lis").read_text()

        site.manifest("wiki").unlink()
        site.type("qlop import --all --out . --notes")
        assert "Hunter2" in site.manifest("wiki").read_text()


def test_guest_returns_to_the_list_of_ssh_keys_of_its_team(tmp_path):
    def set_keys(*keys: str) -> None:
        configure(site, "intranet", sshkeys=quote("\n".join(keys), safe=""))
        site.wait(KEPT_S)

    with adopted(tmp_path, "intranet", keeps=True) as site:
        site.add("cluster", f"defaults: {{cloudInit: {{sshKeys: [{ANI}, {BUDI}]}}}}")
        site.wait(60)
        first = site.in_git("intranet.yaml")

        set_keys(ANI, BUDI, VENDOR)
        assert spec_in_git(site, "intranet")["cloudInit"]["sshKeys"] == [ANI, BUDI, VENDOR]
        assert "sshKeys is no longer inherited from cluster defaults" in git_log(site, "-1")

        set_keys(ANI, BUDI)
        assert site.in_git("intranet.yaml") == first
        assert "sshKeys is inherited again" in git_log(site, "-1")

        site.add("cluster", f"defaults: {{cloudInit: {{sshKeys: [{ANI}]}}}}")
        site.wait(60)
        assert unquote(site.guest("intranet").config["sshkeys"]).strip() == ANI


def test_new_disk_without_a_backup_is_a_question(tmp_path):
    with adopted(tmp_path, "pacs", "wiki", keeps=True) as site:
        configure(site, "pacs", scsi1="nas:10,backup=0")
        configure(site, "wiki", mp0="local-lvm:2,mp=/srv")
        site.wait(KEPT_S)
        assert "scsi1" not in site.in_git("pacs.yaml")
        assert site.told("The new disk scsi1 is in no backup.")
        assert site.told("The new disk mp0 is in no backup.")

        site.type("qlop keep pacs")

        assert spec_in_git(site, "pacs")["disks"][1]["backup"] is False


def test_suspension_of_another_guest_hides_no_consequence(tmp_path):
    with adopted(tmp_path, "intranet", "booking", keeps=True, privileges=["FIREWALL"]) as site:
        site.add("cluster", "networks: [{name: qlop, addresses: [10.10.20.5/32]}]")
        site.add("booking", "{allowFrom: [intranet], access: {mode: enforce}}")
        site.wait(120)
        site.type("qlop suspend booking --for 1h --reason upgrade")
        configure(site, "intranet", ipconfig0="ip=10.10.20.66/24,gw=10.10.20.1")
        site.wait(KEPT_S)

        assert "10.10.20.66" not in site.in_git("intranet.yaml")
        assert "qlop would then" in said(site, "qlop status")


def test_change_of_one_replica_gets_a_command_that_works(tmp_path):
    with adopted(tmp_path, "debian-12-cloud", "erp-app", keeps=True) as site:
        spec = {"replicas": 2, "type": "vm", "source": {"clone": {"template": "debian-12-cloud"}}}
        spec |= {"memory": "1GiB", "onBoot": False}
        document = yaml.safe_load(site.manifest("erp-app").read_text())
        document |= {"metadata": {"name": "web"}, "spec": spec}
        site.manifest("web").write_text(yaml.safe_dump(document))
        site.push("Add web")
        site.wait(180)
        configure(site, "web-2", onboot="1")
        site.wait(KEPT_S)
        assert "to all replicas: `qlop keep web-2 --all-replicas`" in said(site, "qlop status")

        site.type("qlop keep web-2 --all-replicas")
        site.wait(60)

        assert site.guest("web-1").config["onboot"] == "1"


def test_login_in_the_notes_keeps_no_later_change_out_of_git(tmp_path):
    with adopted(tmp_path, "lis", keeps=True) as site:
        add_note(site, "lis", LOGIN)
        site.wait(KEPT_S)

        configure(site, "lis", cpuunits="200")
        site.wait(KEPT_S)

        assert spec_in_git(site, "lis")["cpu"]["units"] == 200
        assert "Hunter2" not in git_log(site, "-p")
        assert "Hunter2" in site.guest("lis").config["description"]
        assert "NEEDS YOU (0)" in said(site, "qlop status")


def test_first_protection_is_kept_while_a_write_of_qlop_waits(tmp_path):
    with adopted(tmp_path, "unifi", keeps=True) as site:
        site.may_fail = {"configure"}
        site.do("fault 595 route='PUT */config' times=3")
        site.add("unifi", "tags: [prod]")
        site.wait(20)
        assert "tags" not in site.guest("unifi").config

        site.guest("unifi").config["protection"] = "1"
        site.wait(2 * KEPT_S)

        assert "prod" in site.guest("unifi").config["tags"]
        assert spec_in_git(site, "unifi").get("protection") is True
