"""A silence or a suspension can begin later, and each command says when a silence really ends."""

import json
import re
from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.cli import main, options
from qlop.daemon.web import page_orders
from qlop.model.orders.orders import EVERYTHING, Freeze, Silence
from tests.inherited.full_setup import paired
from tests.inherited.site import adopted, watched
from tests.inherited.test_failing_cycles import restart
from tests.inherited.test_order_checks import head, post_order
from tests.inherited.test_silence import kinds_in_force, status_text

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(300)]  # Each has a daemon.

HOUR = timedelta(hours=1)


def answer_to(site, command):
    return " ".join(site.type(command).split())


def order_id(answer):
    return re.search(r"order (\w+):", answer)[1]


def planned_kinds(site):
    orders = json.loads(site.type("qlop status --json"))["planned_orders"]
    return sorted(order["kind"] for order in orders)


@pytest.mark.parametrize("has_daemon", [True, False])
def test_silence_and_revoke_name_the_order_that_lasts_longer(tmp_path, has_daemon):
    with watched(tmp_path, "mail", "wiki") as site:
        if not has_daemon:
            site.stop_daemon()
        week = answer_to(site, "qlop silence pve2 --until 2026-12-07T08:00Z")
        stays = f"mail (110) stay silenced until 2026-12-07 08:00 UTC, by order {order_id(week)}"

        assert "stay silenced" not in week + answer_to(site, "qlop silence wiki --for 10m")
        assert stays in answer_to(site, "qlop silence mail --for 10m")
        assert "stay silenced" not in answer_to(site, "qlop silence mail --for 8d")
        ended = answer_to(site, "qlop revoke mail")
        assert stays in ended
        assert "stay silenced" not in site.type(re.search(r"`(qlop revoke \w+)`", ended)[1])


def test_planned_silence_prolongs_another_one_only_without_a_gap(tmp_path):
    with watched(tmp_path, "mail") as site:
        planned = order_id(answer_to(site, "qlop silence mail --from 03:00 --for 1h"))

        assert "stay silenced" not in answer_to(site, "qlop silence mail --until 02:59")
        joined = answer_to(site, "qlop silence mail --until 03:00")
        assert f"until 2026-11-30 04:00 UTC, by order {planned}" in joined

        assert "The silence stays" in answer_to(site, "qlop revoke mail")
        assert (kinds_in_force(site), planned_kinds(site)) == ([], ["silence"])
        site.sleep_through(60)
        site.type("qlop revoke mail")
        assert planned_kinds(site) == []


def test_planned_silence_covers_only_its_time(tmp_path):
    with watched(tmp_path, "mail", "erp-app") as site:
        site.type("qlop silence --all --from 01:20 --for 10m -r upgrade")
        restart(site)
        site.do("guest 104 crash", wait_s=240)
        assert site.titles("erp-app (104) is not running")
        assert "planned silence from 2026-11-30 01:20 UTC until" in status_text(site)
        assert "planned until 2026-11-30 01:30" in answer_to(site, "qlop status --all")

        site.sleep_through(15 * 60)
        site.do("guest 110 crash", wait_s=240)
        assert (kinds_in_force(site), planned_kinds(site)) == (["silence"], [])
        assert site.titles("mail") == []

        site.sleep_through(600)
        assert site.titles("mail (110) is not running")


@pytest.mark.parametrize("name", ["mail", "--all"])
def test_planned_suspension_outlasts_a_takeover_and_applies_only_in_its_time(tmp_path, name):
    with adopted(tmp_path, "mail") as site, paired(site) as pair:
        start = site.now() + timedelta(minutes=15)
        site.type(f"qlop suspend {name} --silence --from {start:%FT%TZ} --for 10m")
        site.wait(20)
        pair.take_over(is_sudden=True)
        site.do("guest 110 crash", wait_s=120)
        assert site.guest("mail").is_running
        assert "has a planned suspension and silence from" in status_text(site)

        site.sleep_through((start - site.now()).total_seconds() + 1)
        site.forget_messages()
        site.do("guest 110 crash", wait_s=540)
        assert not site.guest("mail").is_running
        assert site.titles("mail") == []

        site.sleep_through(180)
        assert site.guest("mail").is_running


def test_revoked_plan_never_begins(tmp_path):
    with adopted(tmp_path, "mail") as site:
        site.type("qlop suspend mail --silence --from 01:10 --for 1h")
        site.sleep_through(60)
        site.type("qlop revoke mail")
        site.sleep_through(600)
        site.do("guest 110 crash", wait_s=300)

        assert site.guest("mail").is_running
        assert site.titles("mail")


def test_commands_requests_and_dialogs_have_the_same_limits(tmp_path, capsys):
    with adopted(tmp_path, "mail") as site:
        site.add("cluster", "policy: {timezone: Europe/Berlin}")
        site.wait(60)
        before, view = site.view().orders(), site.view()
        for words, error in {
            "silence mail --from 2026-01-01T00:00 --for 1h": "in the past",
            "suspend mail --from 2027-03-28T02:30 --for 1h": "the clocks skip it",
            "silence mail --from 2027-03-01T00:00 --for 32d": "at most 31 days",
            "suspend mail --from 2027-03-01T00:00 --until 2027-02-01T00:00": "in the past",
        }.items():
            assert main.outcome(words.split()) == options.USAGE
            assert error in " ".join(capsys.readouterr().err.split())

        silence = Silence(**head(site, "a", timedelta(40)), scope=EVERYTHING)
        for error, order in {
            "in the past": replace(silence, since=site.now() - HOUR),
            "31 days": replace(silence, since=site.now() + HOUR),
            "end at once": Freeze(**head(site, "b", HOUR), since=site.now() + 2 * HOUR),
        }.items():
            assert error in post_order(site, order).message
        assert site.view().orders() == before

        def dialog(start):
            form = {"kind": "silence", "target": "mail", "duration": "4h", "from": start}
            return page_orders.orders_of(form, None, view.status, by="ani", now=view.now)

        with pytest.raises(ValueError, match="exists twice"):
            dialog("2027-10-31T02:30")
        site.give(dialog("2027-03-01T08:00"))
        site.type("qlop silence mail --from 2027-03-01T08:00 --for 4h")
        site.wait(20)
        periods = [
            f"{order.since:%FT%R} {order.until:%R}" for order in site.view().status.silences
        ]
        assert periods == ["2027-03-01T07:00 11:00"] * 2
