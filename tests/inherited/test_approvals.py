"""A printed id works right after the push, and one answer covers approvals and their fuse."""

import json
import re

import pytest

from tests.inherited.site import adopted

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

FOUR = ("erp-app", "zabbix", "intranet", "booking")
QUESTION = "Approve all of this, and let it pass the fuse?"
COPY = """\
apiVersion: qlop/v1
kind: Service
metadata: {{name: copy}}
spec: {{type: container, memory: 1GiB, power: stopped, source: {{backup: "{backup}"}}}}
"""


def edit(site, name, pattern, new):
    file = site.manifest(name)
    text, count = re.subn(pattern, new, file.read_text(), count=1)
    assert count == 1, text
    file.write_text(text)


def plan_of_clone(site):
    shown = site.type("qlop plan . --json")
    return json.loads(shown[shown.index("{") :])


def rebooted(site):
    return {name for name in FOUR if any("reboot" in task.upid for task in site.tasks(name))}


def push_reboots(site):
    """Push a commit that the daemon has not fetched, and return the ids that its plan prints."""
    site.has_webhook = False
    for name in FOUR:
        edit(site, name, r"memory: \S+", "memory: 3GiB")
    ids = [request["id"] for request in plan_of_clone(site)["asks"]]
    assert len(ids) == len(FOUR)
    site.push("Change the memory")
    return " ".join(ids)


def test_one_answer_covers_approvals_and_their_fuse(tmp_path):
    with adopted(tmp_path, *FOUR) as site:
        ids = push_reboots(site)

        site.type(f"qlop approve {ids}", "n", fails=True)
        assert "--pass-fuse" in site.type("qlop approve --all --yes", fails=True)
        assert (rebooted(site), site.view().plan.fuses) == (set(), ())

        shown = site.type(f"qlop approve {ids}", "y")
        site.sleep_through(300)

        assert "would reboot 4 of 4 guests" in shown
        assert shown.count("[y/N]") == shown.count(QUESTION) == 1
        assert rebooted(site) == set(FOUR)


def test_fuses_of_a_retirement_can_be_approved_before_the_delay_ends(tmp_path):
    with adopted(tmp_path, *FOUR, "wiki") as site:
        site.add("cluster", "policy: {prune: {mode: stop}}")
        site.has_webhook = False
        for name in FOUR:
            site.manifest(name).unlink()
        fuses = [fuse["fingerprint"] for fuse in plan_of_clone(site)["fuses"]]
        site.push("Retire four guests")

        assert "no action waiting" in site.type("qlop approve 0123abcd", fails=True)
        site.type(f"qlop approve {' '.join(fuses)}")
        assert all(site.guest(name).is_running for name in FOUR)
        site.wait(240)

        assert not any(site.guest(name).is_running for name in FOUR)
        assert site.guest("wiki").is_running


def test_commands_say_which_manifests_they_use(tmp_path):
    with adopted(tmp_path, "wiki") as site:
        assert "warning" not in site.type("qlop plan")
        edit(site, "wiki", r"memory: \S+", "memory: 3GiB")
        shown = " ".join(site.type("qlop plan").split())
        assert "of the repository: Import all guests" in shown
        assert "uncommitted edits of 1 file" in shown
        assert "`qlop plan .`" in shown

        edit(site, "wiki", "memory:", "memroy:")
        site.type("git commit -qam 'Make a typo'")
        assert "Your clone has 1 commit" in site.type("qlop plan")
        assert "`git push`" in site.type("qlop report HEAD", fails=True)

        site.type("git push -q")
        assert "git push" not in site.type("qlop report HEAD", fails=True)
        shown = " ".join(site.type("qlop explain wiki").split())
        assert "(Make a typo) is refused" in shown
        assert "memroy" in shown

        site.revert()
        assert "refused" not in site.type("qlop explain wiki")
        listed = site.type("qlop backups wiki --json")
        backup = re.search(r'"(\w+:backup/[^"]+)"', listed)[1]
        site.manifest("copy").write_text(COPY.format(backup=backup))
        shown = site.type("qlop plan .")
        assert "has not been read" not in shown
        assert "+ copy" in shown
