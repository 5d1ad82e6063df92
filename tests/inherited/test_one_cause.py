"""One line in ``defaults`` reaches many guests. People read of it once, with one remedy."""

import json
import re

import pytest
import yaml

from pvesim.guests import power
from tests.inherited.site import adopted
from tests.inherited.test_failing_cycles import restart

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

GUESTS = ("erp-app", "files", "lis", "mail", "zabbix")
ALL = ", ".join(GUESTS)
WINDOW = """
policy: {windows: [{name: weekly, days: [sun], start: "02:00", end: "04:00"}]}
defaults: {cpu: {sockets: 2}, changes: {impact: {reboot: window}}}
"""


def push_defaults(site, text):
    """Push defaults, also if they are invalid."""
    path = site.manifest("cluster")
    document = yaml.safe_load(path.read_text())
    document["spec"]["defaults"] = yaml.safe_load(text)
    path.write_text(yaml.safe_dump(document))
    site.push("Edit the defaults")


def output(site, command, *, fails=False):
    return " ".join(site.type(command, fails=fails).split())


def runs_in(site, name):
    files = power.installed(site.cluster.world, site.guest(name)).files
    return files["/srv/runs"].count(b"run")


def needs_you(site):
    return output(site, "qlop status --all").partition("NEEDS YOU")[2].partition("WAITS")[0]


def shown_by(site, command, *, fails=False):
    return site.type(f"qlop {command}", fails=fails)


def assert_no_repeats(site, *commands, fails=False):
    """Assert that no two items of a view are equal apart from their guests."""
    guest = rf"(?:{'|'.join(GUESTS)})\b(?: \(\d+(?: on pve\d)?\))?(?: on pve\d)?"
    for command in commands:
        text = shown_by(site, command, fails=fails).partition("DONE (")[0]
        items = re.split(r"\n(?= {0,2}\S)", text)
        # The table of a report has the state of each guest.
        items = [" ".join(item.split()) for item in items if "not interrupted" not in item]
        blanked = [
            re.sub(rf"{guest}|\b[0-9a-f]{{8}}\b|#\d+|\b1\d\d\b", "#", item)
            for item in items
            if re.search(guest, item)
        ]
        assert blanked, text
        assert len(set(blanked)) == len(blanked), text


def test_wrong_line_is_one_error_and_json_keeps_each(tmp_path):
    with adopted(tmp_path, *GUESTS) as site:
        push_defaults(site, "dependsOn: [nope]")
        site.wait(60)

        error = f"{ALL}: Service nope not found"
        assert output(site, "qlop validate .", fails=True).endswith(
            f"{error} [unknown-service] 1 error"
        )
        for command, fails in (("plan .", True), ("doctor", True), ("explain lis", False)):
            shown = output(site, f"qlop {command}", fails=fails)
            assert error in shown
            assert shown.count("nope not found") == 1, command
        assert needs_you(site).startswith(f" (1) {ALL} cluster.yaml:")
        found = json.loads(site.type("qlop validate . --json", fails=True))["findings"]
        assert len(found) == len(GUESTS)


def test_failed_script_is_one_item_whose_command_runs_it_again_in_each_guest(tmp_path):
    with adopted(tmp_path, *GUESTS, privileges=["AGENT_COMMANDS"]) as site:
        site.may_fail = {"provision"}
        script = site.clone / "provision" / "keys" / "add.sh"
        script.parent.mkdir(parents=True)
        script.write_text("#!/bin/sh\necho run >> /srv/runs\necho broken >&2\nexit 1\n")
        push_defaults(site, "provision: {script: provision/keys/add.sh}")
        site.wait(120)

        (approve,) = re.findall("`(qlop approve .*?)`", needs_you(site))
        assert approve == f"qlop approve {' '.join(GUESTS)}"
        (message,) = site.told("Approval needed")
        assert message.count("qlop approve") == 1
        assert site.titles("Approval needed")[0].endswith("erp-app (104). (the same for 4 more)")
        assert "The same for: files, lis, mail, zabbix." in message
        site.type(f"{approve} --pass-fuse --yes")
        site.wait(900)

        shown = needs_you(site)
        assert shown.startswith(f" (1) {ALL} The run of provision/keys/add.sh failed on NAME")
        (message,) = site.told("broken")
        assert site.told("the last attempt failed") == [message]
        assert_no_repeats(site, "plan")
        assert_no_repeats(site, "report HEAD", fails=True)
        (again,) = re.findall("`(qlop approve .*?)`", shown)
        site.type(f"{again} --pass-fuse --yes")
        site.wait(300)
        assert [runs_in(site, name) for name in GUESTS] == [2] * len(GUESTS)


def test_missing_storage_is_one_item_in_the_status_and_the_message(tmp_path):
    with adopted(tmp_path, *GUESTS) as site:
        push_defaults(site, "backup: {schedule: daily, storage: nope}")
        site.wait(900)

        assert needs_you(site).startswith(f" (1) {ALL} Storage nope was not found, so NAME is not")
        assert "".join(site.messages).count("Add the storage in PVE") == 1
        rows = json.loads(site.type("qlop status --json"))["briefing"]["needs_you"]
        assert [row["names"] for row in rows] == [[name] for name in GUESTS]


def test_doctor_names_a_missing_bridge_and_silent_agents_once(tmp_path):
    with adopted(tmp_path, *GUESTS, privileges=["AGENT_COMMANDS"]) as site:
        for name in GUESTS:
            path = site.manifest(name)
            path.write_text(re.sub(r"bridge: \w+", "bridge: vmbr77", path.read_text()))
        push_defaults(site, "health: [{agent: true}]")
        for name in ("lis", "mail"):
            site.do(f"guest {site.guest(name).vmid} agent hang")

        shown = output(site, "qlop doctor", fails=True)

        assert "erp-app, lis, mail: node pve2 " in shown
        assert shown.count("vmbr77") == 3  # Each node lacks it.
        assert "The guest agent of lis (106), mail (110) does not answer" in shown


def test_equal_approvals_have_one_command_and_keep_a_hint_that_differs(tmp_path):
    names = ("erp-db", "lis", "mail")
    with adopted(tmp_path, *names) as site:
        push_defaults(site, "cpu: {sockets: 2}")
        site.wait(120)

        assert_no_repeats(site, "plan", "report HEAD", "status --all")
        plan = " ".join(shown_by(site, "plan").split())
        for text in (plan, needs_you(site)):
            assert re.search(r"For all but erp-db: [^:]*:[^:]*vcpus: 4;", text)
            assert re.search(r"For erp-db: [^:]*:[^:]*vcpus: 8;", text)
        report = " ".join(shown_by(site, "report HEAD").split())
        assert report.count("! erp-db, lis, mail") == 1
        assert "(cpu.sockets 1 -> 2). remedy: Run `qlop approve erp-db lis mail`." in report
        document = shown_by(site, "plan --json")
        assert document.count('"undoes": false') == len(names)
        assert "loses_data" not in document
        (approve,) = re.findall("for all of them: `(.*?)`", plan)
        (row,) = re.findall(r"\| erp-db.*", shown_by(site, "plan --markdown"))
        assert row.startswith("| erp-db, lis, mail | reboot NAME")
        assert f"`{approve}`" in row

        assert site.type(f"{approve} --pass-fuse --yes").count("because") == 1
        site.wait(900)
        assert [site.guest(name).config["sockets"] for name in names] == ["2"] * len(names)


def test_profile_window_and_dead_node_are_one_item_each(tmp_path):
    with adopted(tmp_path, *GUESTS) as site:
        (site.clone / "safe.yaml").write_text(
            "apiVersion: qlop/v1\nkind: Profile\nmetadata: {name: safe}\nspec: {protection: true}\n"
        )
        for name in GUESTS:
            path = site.manifest(name)
            path.write_text(path.read_text().replace("spec:\n", "spec:\n  profiles: [safe]\n"))
        assert_no_repeats(site, "plan .")
        site.push("Protect the guests")

        site.add("cluster", WINDOW)
        site.wait(120)
        assert "[window]" in shown_by(site, "plan")
        assert_no_repeats(site, "plan", "report HEAD", "status --all")

        site.do("node pve2 down", wait_s=300)
        restart(site)
        site.wait(120)
        assert shown_by(site, "plan").count("could not be read (node") == 1


def test_changes_in_pve_are_kept_by_one_command(tmp_path):
    with adopted(tmp_path, "lis", "mail") as site:
        push_defaults(site, "changes: {byHand: ask}")
        site.wait(60)
        for name in ("lis", "mail"):
            site.in_gui(name, "PUT", "/config", onboot="0")
        site.wait(300)

        assert_no_repeats(site, "plan", "status --all")
        (message,) = site.told("Keep it")
        assert "NAME" not in message
        (keep,) = re.findall("Keep it: `(.*?)`", needs_you(site))
        assert keep == "qlop keep lis mail"
        assert f"`{keep}`" in message
        site.type(keep)
        site.push("Keep the changes")
        site.wait(120)
        assert needs_you(site).startswith(" (0)")
        assert [site.guest(name).config["onboot"] for name in ("lis", "mail")] == ["0", "0"]


def test_suspected_rename_is_one_item_and_one_guest(tmp_path):
    with adopted(tmp_path, "lis", "mail") as site:
        path = site.manifest("lis")
        path.write_text(path.read_text().replace("  name: lis", "  name: lab"))
        site.push("Rename lis")
        site.wait(900)

        assert needs_you(site).startswith(" (1) lab, lis Guest lis was probably renamed to lab.")
        assert "Plan: 1 guest needs you. 1/2 guests match" in shown_by(site, "plan")
        assert "1/2 guests match" in shown_by(site, "status")
        (message,) = site.told("renamed")
        assert "same for" not in message
