"""A bug in a gauge, in the page or in the status hides only its part, and commands help with it."""

import json
import re

import pytest

from qlop.cli import main, options
from qlop.cli.client import daemon_client, thin_client
from qlop.cli.doctor import machine
from qlop.cycle.controller import features, order_watch
from qlop.cycle.planner import planner
from qlop.daemon.web import local_socket
from qlop.features.templates.plan import plan_templates
from qlop.model.orders import active_orders
from qlop.model.text import gauge
from qlop.reporting.render import status_tables
from qlop.reporting.render.page import overview
from qlop.reporting.render.status.briefing import done
from tests.inherited.site import adopted
from tests.planted_bugs import planted

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

SECRET = "planted-secret"
BACKUP_STATUS = features.CycleFeatures._backup_status  # noqa: SLF001


def get(site, path, expected=200):
    (socket,) = site.root.rglob("*.sock")
    code, body = local_socket.request(socket, f"GET {path}", b"", 60)
    assert code == expected, body
    assert SECRET not in body.decode()
    return body.decode()


def typed(site, line, *, fails=False):
    shown = site.type(line, fails=fails)
    assert SECRET not in shown
    return " ".join(shown.split())


def bare_revoke(capsys):
    capsys.readouterr()
    assert main.outcome(["revoke"]) == options.USAGE
    shown = capsys.readouterr()
    assert shown.err.startswith("error: Nothing was ended")
    return shown.out


def suspend(site, name):
    site.type(f"qlop suspend {name} --for 2h --reason private-reason")
    return site.view().orders()[-1].id


def test_bug_in_a_gauge_the_page_or_the_status_hides_only_that_part(tmp_path):
    with adopted(tmp_path, "wiki") as site:
        with planted(gauge.timestamp):
            metrics = get(site, "/metrics")
        assert "qlop_last_observation_timestamp_seconds" not in metrics
        assert "qlop_guests_ready 1.0" in metrics
        assert 'qlop_bugs_total{part="gauge"} 0.0' not in metrics

        with planted(overview.guest_list):
            page = json.loads(get(site, "/page/overview"))
        assert page["site"]["not_shown"] == ["guests"]
        assert len(page["content"]["nodes"]) == 3

        with planted(done.done_rows), planted(status_tables.nodes_lines):
            shown = typed(site, "qlop status --all", fails=True)
            plain = typed(site, "qlop status", fails=True)
            document = json.loads(site.type("qlop status --json", fails=True))
            assert thin_client.answer(["status"]) is None
        assert "DONE (not checked)" in plain
        assert "Nothing is down" not in plain
        assert "Nodes Not checked because of a bug: Nodes." in shown
        assert "SAFE? Backups:" in shown
        assert document["not_shown"] == ["DONE"]
        assert [guest["name"] for guest in document["guests"]] == ["wiki"]

        assert "Nothing is down" in typed(site, "qlop status")
        assert thin_client.answer(["status"]) == 0


@pytest.mark.parametrize("function", [active_orders.fold, order_watch.with_true_ends])
def test_orders_are_listed_and_revoked_while_their_code_has_a_bug(tmp_path, capsys, function):
    with adopted(tmp_path, "erp-app", "wiki") as site:
        older = suspend(site, "wiki")
        with planted(function):
            newer = suspend(site, "--all")
            site.wait(60)
            outputs = typed(site, "qlop status"), typed(site, "qlop history"), bare_revoke(capsys)
            for shown in outputs:
                assert shown.rindex(newer) < shown.rindex(older)
            assert "Ended: freeze" in typed(site, f"qlop revoke {newer}")

            site.stop_daemon()
            shown = bare_revoke(capsys)
            assert older in shown
            assert newer not in shown
            assert "Ended: suspend" in typed(site, f"qlop revoke {older}")
            assert "order: suspend" in typed(site, "qlop history")


def test_views_say_that_there_is_no_plan(tmp_path):
    with adopted(tmp_path, "wiki") as site, planted(planner.plan):
        suspend(site, "wiki")
        site.wait(60)

        shown = typed(site, "qlop status")
        assert "Not checked because of a bug: the plan." in shown
        assert "Nothing is down" not in shown
        assert "1/1" not in shown
        assert thin_client.answer(["status"]) is None
        assert "bug" in typed(site, "qlop explain wiki")
        assert "A bug in qlop stops all changes" in get(site, "/plan", 503)
        for view in ("overview", "guest", "service", "services", "plan", "events", "commits"):
            page = json.loads(get(site, f"/page/{view}?name=wiki"))
            assert page["site"]["not_checked"] == ["the plan"]
            assert page["site"]["not_shown"] == []
        metrics = get(site, "/metrics")
        assert "qlop_stalled 1.0" in metrics
        assert "qlop_fuses_blown 0.0" in metrics
        assert "qlop_backups_checked 0.0" in metrics
        assert "qlop_guest_down{" in metrics
        assert "the plan (cycle)" in typed(site, "qlop doctor", fails=True)

        site.stop_daemon()
        site.start_daemon()
        site.wait(60)
        assert "Orders in force" in typed(site, "qlop status", fails=True)


def test_commands_work_if_the_time_zone_can_not_be_found(tmp_path, capsys):
    with adopted(tmp_path, "wiki") as site:
        order = suspend(site, "wiki")
        with planted(daemon_client.ask, when=lambda *path, **_: "time-zone" in path) as bug:
            assert order in typed(site, "qlop status")
            assert "suspend wiki" in typed(site, "qlop history")
            assert order in bare_revoke(capsys)
            assert "Ended: suspend" in typed(site, f"qlop revoke {order}")
        assert bug.strikes


@pytest.mark.parametrize("function", [plan_templates.plan_templates, order_watch.with_true_ends])
def test_commands_say_that_their_orders_wait_for_the_end_of_a_bug(tmp_path, function):
    with adopted(tmp_path, "erp-app") as site, planted(function):
        site.wait(60)
        for command in ("drain pve2 --yes", "restart erp-app --wait", "rebalance --wait"):
            began = site.now()
            shown = typed(site, f"qlop {command}", fails="restart" not in command)

            assert "A bug in qlop stops all changes" in shown
            assert "waits until the bug ends" in shown
            assert f"qlop revoke {site.view().orders()[-1].id}" in shown
            assert (site.now() - began).total_seconds() < 120

        assert "unless it expires first" in typed(site, "qlop restart erp-app --no-wait")
        for command in ("approve erp-app", "restart --waiting --yes"):
            assert "A bug in qlop stops all changes" in typed(site, f"qlop {command}", fails=True)


def test_maintenance_stops_while_something_is_not_checked(tmp_path):
    def is_daemon(cycle_features, *_):
        return cycle_features.risks is not None

    with adopted(tmp_path, "erp-app") as site, planted(BACKUP_STATUS, when=is_daemon):
        site.wait(60)

        shown = typed(site, "qlop maintain pve2 --yes --no-spare", fails=True)

        assert "Not checked because of a bug: the declared backups." in shown
        assert site.guest("erp-app").node == "pve2"


@pytest.mark.parametrize("function", [planner.plan, BACKUP_STATUS])
def test_backups_are_not_checked_instead_of_undeclared(tmp_path, function):
    with adopted(tmp_path, "unifi", privileges=["BACKUP_JOBS"]) as site:
        site.add("unifi", "backup: {schedule: '01:30', storage: nas}")
        with planted(function):
            suspend(site, "unifi")
            site.wait(60)
            shown = typed(site, "qlop backups")

            assert "No manifest declares backups" not in shown
            assert "Not checked because of a bug" in shown
            assert "Not checked" in typed(site, "qlop backups --json", fails=True)
            assert "qlop_backups_checked 0.0" in get(site, "/metrics")
            if function is planner.plan:
                assert "A bug in qlop" in typed(site, "qlop patching", fails=True)


def test_orders_have_their_time_and_finished_ones_come_last(tmp_path, capsys):
    with adopted(tmp_path, "erp-app", "wiki") as site:
        order = suspend(site, "erp-app")
        site.type("qlop restart wiki --wait")
        site.wait(60)
        with planted(planner.plan):
            suspend(site, "wiki")
            site.wait(60)

            for shown in (typed(site, "qlop status"), " ".join(bare_revoke(capsys).split())):
                listed = shown.split("Orders in force")[1]
                assert re.search(rf"{order} \S+ \d\d:\d\d", listed)
                assert listed.index(order) < listed.index("done: restart wiki")


def test_doctor_prints_a_bug_report_without_secrets(tmp_path):
    with adopted(tmp_path, "wiki") as site:
        order = suspend(site, "wiki")
        with planted(gauge.timestamp):
            get(site, "/metrics")

        with planted(machine.check_space):
            shown = typed(site, "qlop doctor", fails=True)
            site.stop_daemon()
            alone = typed(site, "qlop doctor", fails=True)

        assert "The daemon has met a bug: PlantedBugError in qlop/model/text/gauge.py" in shown
        assert "the metric qlop_last_observation_timestamp_seconds (gauge)" in shown
        assert "The daemon has met" not in alone
        for output in (shown, alone):
            checks, report = output.split("CHECKING FOR BUGS")
            assert "Not checked because of a bug: the disk space." in checks
            assert "CHECKING THE API TOKEN" in checks
            assert "FAIL: This command has met a bug: PlantedBugError" in report
            assert "qlop/cli/doctor/machine.py:" in report
            assert "Python 3." in report
            assert "PVE: 9." in report
            assert "Commit in force: none" not in report
            assert f"{order} suspend, until" in report
            assert "private-reason" not in report
            assert "ani@" not in report
