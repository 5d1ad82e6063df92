"""The review of a commit says what its keys mean, and fails only for what the commit adds."""

import json
import re

import pytest

from tests.inherited.site import adopted

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

NIGHT = "{name: night, days: [mon-sun], start: '02:00', end: '04:00'}"
REVIEW = "qlop plan --revision proposal --strict"


def propose(site, name, *lines):
    """Push a branch that adds lines to the ``spec`` of a manifest, or replaces ``old => new``."""
    site.type("git fetch -q && git reset -q --hard origin/main")
    text = site.manifest(name).read_text()
    for line in lines:
        old, arrow, new = line.partition(" => ")
        assert not arrow or old in text
        text = text.replace(old, new) if arrow else f"{text}  {line}\n"
    site.manifest(name).write_text(text)
    site.type("git add -A && git commit -qm Propose && git push -qf origin HEAD:proposal")


def default(line):
    return f"defaults: => defaults:\n    {line}"


def document(site):
    shown = site.type(f"{REVIEW} --json")
    return json.JSONDecoder().raw_decode(shown[shown.index("{") :])[0]


def comment(site):
    """Return what a reviewer sees without a click."""
    return re.sub(r"(?s)<details>.*?</details>", "", site.type(f"{REVIEW} --markdown"))


def test_updates_in_the_defaults_are_one_row_with_their_reboots(tmp_path):
    with adopted(tmp_path, "erp-app", "wiki") as site:
        window = f"timezone: UTC => timezone: UTC\n    windows: [{NIGHT}]"
        propose(site, "cluster", window, default("osUpdates: {window: night}"))

        (row,) = [
            row for row in comment(site).splitlines() if "| erp-app, wiki | osUpdates" in row
        ]
        assert site.exit_code == 2
        assert "reboots the guest" in row
        assert re.search(r"Window night opens next at \S+ 02:00 UTC", row)
        assert "reboots the guest" in " ".join(site.type(REVIEW).split())
        assert [(change["names"], change["key"]) for change in document(site)["changed_keys"]] == [
            (["hospital"], "policy.windows"),
            (["erp-app", "wiki"], "osUpdates"),
        ]


def test_firewall_is_shown_with_its_final_mode_and_the_switch_of_the_cluster(tmp_path):
    with adopted(tmp_path, "erp-app", "wiki") as site:
        networks = "networks: [{name: qlop, addresses: [10.0.0.9]}]"
        propose(site, "cluster", networks, default("allowFrom: []\n    access: {mode: enforce}"))

        shown = comment(site)

        assert shown.count("The final mode is enforce") == 1
        assert "the firewall of the cluster is off" in shown


def test_key_that_an_action_shows_is_said_once(tmp_path):
    with adopted(tmp_path, "erp-app") as site:
        edits = ("memory: 4GiB => memory: 8GiB", "size: 32GiB => size: 40GiB")
        propose(site, "erp-app", *edits, "description: Root password", "shutdown: {timeout: 9m}")

        shown = comment(site)

        assert [shown.count(word) for word in ("8GiB", "32GiB", "description", "9m")] == [1] * 4
        assert "Root password" not in shown
        assert {change["key"] for change in document(site)["changed_keys"]} == {
            "memory",
            "disks.scsi0.size",
            "description",
            "shutdown",
        }


def test_other_file_and_comment_are_no_change(tmp_path):
    with adopted(tmp_path, "wiki") as site:
        propose(site, "wiki", "# The wiki of the wards")
        site.type("git mv wiki.yaml other.yaml && git commit -qm Move")
        site.type("git push -q origin HEAD:proposal")

        assert "Nothing changes." in comment(site)
        assert site.exit_code == 0


def test_held_guest_fails_only_the_commit_that_causes_a_hold(tmp_path):
    with adopted(tmp_path, "erp-app", "wiki") as site:
        site.add("erp-app", "disks: [{slot: scsi0, storage: local-lvm, size: 2GiB}]")
        site.wait(60)
        assert "erp-app" in site.type("qlop plan --strict").partition("qlop refuses")[2]

        for name, edit in (
            ("wiki", "protection: true"),
            ("erp-app", "protection: true"),
            ("cluster", default("cpu: {sockets: 1, type: host}")),  # It needs a reboot.
        ):
            propose(site, name, edit)
            plan = document(site)
            assert (site.exit_code, plan["refused"], plan["refusal"]) == (2, [], ""), name

        for name, edit, why in (
            ("wiki", "size: 8GiB => size: 1GiB", "wiki (rootfs is 8GiB, should be 1GiB"),
            ("erp-app", "size: 2GiB => size: 3GiB", "erp-app (scsi0 is 32GiB, should be 3GiB"),
        ):
            propose(site, name, edit)
            plan = document(site)
            assert (site.exit_code, plan["refused"]) == (3, [name])
            assert plan["refusal"].startswith(f"qlop refuses the changes of {why}")
