"""The page, the commands and ``POST /orders`` get the same questions and limits."""

import json
from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.adapters.journal import order_json
from qlop.cli import main, options
from qlop.cli.client import daemon_client
from qlop.daemon.web import page_orders
from qlop.model.action.action_id import approval_key
from qlop.model.orders.orders import (
    EVERYTHING,
    Approve,
    BackUp,
    BreakGlass,
    Drain,
    Restart,
    Revoke,
    Scope,
    ScopeKind,
    Silence,
    Suspend,
)
from qlop.model.text.json_value import iso_text
from qlop.reporting.render.page.approvals import tonight
from tests.inherited.restores import backups_of
from tests.inherited.site import adopted

pytestmark = [pytest.mark.real, pytest.mark.slow]  # runs the daemon

FOUR = ("erp-app", "zabbix", "intranet", "booking")


def test_guest_reboots_after_one_answer(tmp_path):
    with adopted(tmp_path, "erp-app") as site:
        site.add("cluster", "policy: {fuse: {guests: 0, share: 0%}}")
        site.add("erp-app", "cpu: {cores: 7}")
        site.wait(60)
        view, before = site.view(), site.guest("erp-app").run
        (request,) = view.status.awaiting_approval
        form = {"kind": "approve", "target": approval_key(request.action), "reason": "why"}

        (fuse,) = page_orders.foresight(form, view, view.status).expected_fuses
        (approval,) = page_orders.orders_of(form, None, view.status, by="ani", now=view.now)
        orders = page_orders.passing_fuses(approval, fuse.fingerprint, [fuse])
        site.give(orders)
        site.wait(120)

        assert site.guest("erp-app").run not in (before, None)
        assert site.guest("erp-app").config["cores"] == "7"


def ask_for_reboots(site):
    """Return the action that waits for each guest."""
    for name in FOUR:
        site.add(name, "memory: 3GiB")
    site.wait(60)
    requests = site.view().status.awaiting_approval
    return {request.action.subject: approval_key(request.action) for request in requests}


def post(site, document, *path):
    return daemon_client.send(options.socket_of(site.root / "qlop.yaml", None), document, *path)


def post_order(site, order):
    return post(site, {"orders": [order_json.encode(order)]}, "orders")


def head(site, name, lasts):
    now = site.now()
    return {"id": name, "at": now, "by": "", "reason": "", "until": now + lasts}


def approvals(site):
    return [order for order in site.view().orders() if isinstance(order, Approve)]


def rebooted(site):
    return {name for name in FOUR if any("reboot" in task.upid for task in site.tasks(name))}


def test_fourth_approval_for_tonight_needs_an_answer(tmp_path):
    with adopted(tmp_path, *FOUR) as site:
        actions, view = ask_for_reboots(site), site.view()
        since = iso_text(tonight(view.now, view.status.zone)[0])
        forms = [{"kind": "tonight", "target": actions[name], "since": since} for name in FOUR]
        for form in forms[:3]:
            assert page_orders.foresight(form, site.view(), view.status).expected_fuses == ()
            site.give(page_orders.orders_of(form, None, view.status, by="ani", now=view.now))

        (fuse,) = page_orders.foresight(forms[3], site.view(), view.status).expected_fuses
        (fourth,) = page_orders.orders_of(forms[3], None, view.status, by="ani", now=view.now)
        refusal = post_order(site, fourth)

        assert "up to 4 guests" in fuse.message
        assert (refusal.status, fuse.message in refusal.message) == (409, True)
        assert len(approvals(site)) == 3
        site.give(page_orders.passing_fuses(fourth, fuse.fingerprint, [fuse]))
        assert len(approvals(site)) == 4


@pytest.mark.parametrize("has_daemon", [True, False])
def test_script_stops_at_the_fuse_and_names_its_option(tmp_path, has_daemon):
    with adopted(tmp_path, *FOUR) as site:
        ask_for_reboots(site)
        later = f"--from {site.now() + timedelta(minutes=5):%FT%TZ}"
        if not has_daemon:
            site.stop_daemon()

        for when in ("", later):
            shown = site.type(f"qlop approve {' '.join(FOUR)} {when}", fails=True, terminal=False)
            assert "--pass-fuse" in shown
        site.type(f"qlop approve {' '.join(FOUR[:3])} {later}", terminal=False)
        site.type(f"qlop approve {FOUR[3]} {later}", fails=True, terminal=False)
        shown = site.type(f"qlop approve {FOUR[3]} {later} --pass-fuse --json", terminal=False)
        if not has_daemon:
            site.start_daemon()
        assert (len(approvals(site)), rebooted(site)) == (4, set())
        site.sleep_through(540)  # The reboots take turns.

        assert len(json.loads(shown[shown.index("[\n") :])) == 1
        assert rebooted(site) == set(FOUR)


def test_limits_apply_to_requests_and_to_the_order_book(tmp_path, capsys):
    with adopted(tmp_path, "wiki") as site:
        before = site.view().orders()
        silence = Silence(**head(site, "silence", timedelta(days=1)), scope=EVERYTHING)
        in_three_years = site.now() + timedelta(days=1095)
        refused = {
            "200 characters": replace(silence, reason="x" * 201),
            "31 days": replace(silence, until=in_three_years),
            "at most": replace(silence, at=in_three_years - timedelta(1), until=in_three_years),
            "needs a reason": BreakGlass(**head(site, "fire", timedelta(1)), scope=EVERYTHING),
        }
        for text, order in refused.items():
            assert text in post_order(site, order).message
        form = {"step": "take", "name": "wiki", "span": "91d"}
        assert "90 days" in post(site, form, "page", "snapshot").message

        site.stop_daemon()
        words = ["suspend", "--all", "--for", "1h", "-c", str(site.root / "qlop.yaml")]
        assert main.outcome([*words, "-r", "x" * 201]) == options.USAGE
        assert "200 characters" in capsys.readouterr().err
        site.start_daemon()

        assert site.view().orders() == before


@pytest.mark.parametrize("is_for_later", [True, False])
def test_yes_passes_no_fuse(tmp_path, is_for_later):
    with adopted(tmp_path, *FOUR) as site:
        ask_for_reboots(site)
        later = f"--from {site.now() + timedelta(minutes=2):%FT%TZ}" if is_for_later else ""

        for terminal in (True, False):
            shown = site.type(f"qlop approve --all --yes {later}", fails=True, terminal=terminal)
            assert "--pass-fuse" in shown
        assert approvals(site) == []
        assert "add --yes --pass-fuse" in site.type(
            "qlop approve --all", fails=True, terminal=False
        )
        site.type(f"qlop approve --all --yes --pass-fuse {later}", terminal=False)
        site.sleep_through(300)

        assert rebooted(site) == set(FOUR)


def about(site, name):
    """Return the fields of an order for a guest."""
    fields = head(site, "about", timedelta(hours=1))
    return fields | {"service": name, "index": 1, "name": name, "vmid": site.guest(name).vmid}


def test_no_order_makes_an_unencrypted_backup(tmp_path):
    with adopted(tmp_path, "erp-app") as site:
        order = BackUp(**about(site, "erp-app"), storage="nas")
        scope = Scope(kind=ScopeKind.SERVICE, name="erp-app")
        copy = Suspend(**head(site, "c", timedelta(hours=1)), scope=scope, is_for_server_copy=True)
        site.give([copy])  # No other suspension lets this backup wait.
        site.give([order])
        site.add("erp-app", "backup: {storage: nas, schedule: '02:30', encrypted: true}")
        site.wait(60)
        before = backups_of(site, order.vmid)

        assert "does not encrypt" in post_order(site, replace(order, id="2")).message
        assert "does not take" in post_order(site, replace(order, id="3", storage="tank")).message
        assert "does not encrypt" in site.type("qlop backup erp-app", fails=True)
        site.type(f"qlop revoke {site.view().status.orders[0].id}")
        site.sleep_through(120)

        assert backups_of(site, order.vmid) == before
        assert f"qlop revoke {order.id}" in " ".join(site.type("qlop explain erp-app").split())

        site.type(f"qlop revoke {order.id}")
        site.sleep_through(120)

        assert backups_of(site, order.vmid) == before
        assert "ordered backup" not in " ".join(site.type("qlop explain erp-app").split())


def test_order_must_name_what_exists_unless_that_is_unknown(tmp_path):
    with adopted(tmp_path, "erp-app") as site:
        fields, before = head(site, "new", timedelta(hours=1)), site.view().orders()
        misspelt = Scope(kind=ScopeKind.GUEST, name="erp-ap")
        refused = [
            ("no guest erp-ap", Suspend(**fields, scope=misspelt)),
            ("no guest erp-ap", Silence(**fields, scope=misspelt)),
            (
                "no service erp-ap",
                Suspend(**fields, scope=replace(misspelt, kind=ScopeKind.SERVICE)),
            ),
            ("no guest erp-ap", BreakGlass(**fields | {"reason": "fire"}, scope=misspelt)),
            ("no service erp-ap", replace(Restart(**about(site, "erp-app")), service="erp-ap")),
            ("no node pve9", Drain(**fields, node="pve9")),
            ("no order nope", Revoke(**fields, order="nope")),
        ]
        for text, order in refused:
            assert text in post_order(site, order).message
        assert site.view().orders() == before

        for node in ("pve2", "pve3"):
            site.do(f"node {node} down")
        site.sleep_through(120)
        assert not site.view().status.is_read
        site.give([Suspend(**head(site, "blind", timedelta(hours=1)), scope=misspelt)])
        site.type("qlop silence erp-app --for 1h")
        site.type("qlop revoke blind")
        assert [type(order) for order in site.view().orders()[-3:]] == [Suspend, Silence, Revoke]


def test_posted_reset_meets_the_obstacles_of_the_command(tmp_path):
    with adopted(tmp_path, "erp-app") as site:
        fields = about(site, "erp-app")
        config = site.view().inputs.observed.guests[fields["vmid"]].config.value
        reset = Restart(**fields, reset=True, hardware_id=config.hardware_id)

        site.type("qlop suspend --all --for 1h")
        assert "froze" in post_order(site, reset).message
        site.type("qlop revoke freeze")
        site.give([reset])
        assert "has just ordered a reset" in post_order(site, replace(reset, id="2")).message
        site.wait(30)

        assert len([task for task in site.tasks("erp-app") if "qmreset" in task.upid]) == 1
