"""``--tag`` chooses guests by their tags in PVE, and names them before a command acts."""

import json
import re

import pytest

from qlop.cli import main, options
from tests.inherited.site import InheritedSite, adopted, watched

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

GUESTS = ("erp-app", "lis", "pharmacy", "wiki", "mail")


def tag(site: InheritedSite, **tags: str) -> None:
    for name, text in tags.items():
        site.in_gui(name.replace("_", "-"), "PUT", "/config", tags=text)
    site.wait(60)


def with_task(site: InheritedSite, *types: str) -> list[str]:
    return [name for name in GUESTS if any(task.type in types for task in site.tasks(name))]


def with_snapshot(site: InheritedSite) -> list[str]:
    return [
        name
        for name in GUESTS
        if any(taken.startswith("before-2") for taken in site.guest(name).snapshots)
    ]


def test_restart_asks_and_takes_one_running_managed_guest_after_the_other(tmp_path):
    with adopted(tmp_path, *GUESTS) as site:
        site.type("qlop release mail")
        site.in_gui("wiki", "POST", "/status/shutdown")
        tag(site, erp_app="prod", lis="lab", wiki="prod", mail="prod")
        before = {name: site.guest(name).run for name in GUESTS}

        refused = site.type("qlop restart --tag lab", terminal=False, fails=True)
        site.type("qlop restart --tag prod", "n", fails=True)
        assert "--yes" in refused
        assert {name: site.guest(name).run for name in GUESTS} == before

        shown = " ".join(site.type("qlop restart --tag PROD --tag lab", "y").split())

        assert [name for name in GUESTS if site.guest(name).run != before[name]] == [
            "erp-app",
            "lis",
        ]
        assert site.tasks("erp-app")[-1].end_at <= site.tasks("lis")[0].start_at
        assert shown.startswith("Guests with the tag lab or prod: erp-app, lis, wiki.")
        assert "only the guests that it manages: mail." in shown
        assert "Not running, so not restarted: wiki." in shown


def test_dead_node_stops_a_restart_but_not_the_backups_of_the_others(tmp_path):
    with adopted(tmp_path, *GUESTS) as site:
        tag(site, erp_app="prod", pharmacy="prod")
        site.do("node pve3 down", wait_s=400)
        run = site.guest("erp-app").run

        restart = site.type("qlop restart --tag prod --yes", fails=True)
        backup = site.type("qlop backup --tag prod --storage nas --wait", fails=True)

        assert "The state of pharmacy is unknown" in restart
        assert site.guest("erp-app").run == run
        assert "Done: 1 of 2 guests. Refused: pharmacy." in backup
        assert with_task(site, "vzdump") == ["erp-app"]


def test_snapshots_are_taken_beside_a_refused_guest_and_deleted_after_a_question(tmp_path):
    with adopted(tmp_path, *GUESTS) as site:
        tag(site, erp_app="prod", lis="prod", mail="dmz;prod")
        site.as_root("qm set 106 --lock backup", node="pve2", wait_s=60)

        shown = site.type("qlop snapshot --tag prod --for 2d", fails=True)

        assert "Done: 2 of 3 guests. Refused: lis." in shown
        assert with_snapshot(site) == ["erp-app", "mail"]

        site.type("qlop snapshot --tag dmz --delete", terminal=False, fails=True)
        assert with_snapshot(site) == ["erp-app", "mail"]
        site.type("qlop snapshot --tag dmz --delete", "delete")
        assert with_snapshot(site) == ["erp-app"]


def test_wrong_input_changes_nothing_and_a_restart_needs_no_daemon(tmp_path, capsys):
    with adopted(tmp_path, *GUESTS) as site:
        for line, error in (
            ("backup --tag dmz --tag linus", "Did you mean linux?"),
            ("backup --tag x", "The guests have these tags: dmz, linux"),
            ("backup --tag ''", "--tag is empty"),
        ):
            assert error in site.type(f"qlop {line}", fails=True), line
        for line, error in (
            ("backup wiki --tag dmz", "give either NAME or --tag"),
            ("backup", "give either NAME or --tag"),
            ("snapshot wiki --tag dmz --for 1d", "give either NAME or --tag"),
            ("snapshot --tag dmz --for soon", "soon"),
            ("restart wiki --tag dmz", "give either NAME, --tag or --waiting"),
            ("restart --tag dmz --reset", "take only one name"),
            ("restart --tag dmz --no-wait --yes", "take only one name"),
            ("restart --ta dmz", "No such option"),
        ):
            assert main.outcome(line.split()) == options.USAGE, line
            assert error in capsys.readouterr().err, line
        assert [name for name in GUESTS if site.tasks(name)] == []

        shown = site.type("qlop backup --tag dmz,linux --storage nas --json", terminal=False)
        (order,) = json.loads(re.search(r"(?ms)^\[.*^\]", shown)[0])
        assert (order["vmid"], order["result"]) == (site.guest("mail").vmid, "done")

        site.stop_daemon()
        run = site.guest("mail").run
        site.type("qlop restart --tag dmz --yes")
        assert site.guest("mail").run not in (run, None)


def test_guest_that_was_removed_from_the_manifests_is_left_out(tmp_path):
    with adopted(tmp_path, *GUESTS) as site:
        tag(site, erp_app="prod", lis="prod")
        site.manifest("lis").unlink()
        site.push("Remove lis")
        site.wait(60)

        shown = site.type("qlop snapshot --tag prod --for 2d")

        assert "removed from the manifests: lis." in " ".join(shown.split())
        assert (site.exit_code, with_snapshot(site)) == (0, ["erp-app"])


def test_watcher_knows_the_tags_and_changes_no_guest(tmp_path):
    with watched(tmp_path, "mail") as site:
        shown = site.type("qlop snapshot --tag dmz --for 1d", fails=True)

        assert "No guest that qlop manages has the tag dmz." in shown
        assert "mail (110)" in shown
