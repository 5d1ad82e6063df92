"""An order ends when people expect it: at its printed time, or after an hour under a hold."""

import json
import re

import pytest

from qlop.daemon.web import page_orders
from qlop.model.action.action_id import approval_key
from tests.inherited.site import adopted

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

HOUR_S = 3600


def test_suspensions_and_a_freeze_end_at_their_time_while_qlop_is_off(tmp_path):
    with adopted(tmp_path, "wiki") as site:
        site.type("qlop suspend wiki --from 02:00 --for 2h")
        site.type("qlop suspend wiki --for 2h")
        site.type("qlop suspend --all --for 2h -r upgrade")
        site.stop_daemon()
        site.sleep_through(4 * HOUR_S)
        site.start_daemon()

        site.do(f"guest {site.guest('wiki').vmid} crash", wait_s=180)

        assert site.guest("wiki").is_running


def rebooted(site, *names):
    return {name for name in names if any("reboot" in task.upid for task in site.tasks(name))}


def push_memory(site, *names):
    for name in names:
        site.edit(name, "memory: 3GiB")
    site.push("Change the memory")
    site.wait(30)


def test_held_approvals_for_now_say_so_and_lapse(tmp_path):
    names = ("erp-app", "zabbix", "intranet")
    with adopted(tmp_path, *names) as site:
        erp = site.guest("erp-app")
        push_memory(site, *names)
        site.type("qlop suspend --all --for 70m -r upgrade")
        site.wait(10)
        view = site.view()
        (request,) = (one for one in view.plan.awaiting_approval if "intranet" in one.id)
        form = {"kind": "approve", "target": approval_key(request.action)}

        shown = " ".join(site.type("qlop approve erp-app").split())
        typed = site.type("qlop approve zabbix --for 3h --json")
        (held,) = page_orders.foresight(form, view, view.status).holds.values()
        site.give(page_orders.orders_of(form, None, view.status, by="siti", now=site.now()))
        site.as_root(f"qm set {erp.vmid} --lock backup", node=erp.node, wait_s=60)
        assert "erp-app is held" in site.type("qlop approve erp-app", fails=True)
        site.forget_messages()
        site.stop_daemon()
        site.as_root(f"qm unlock {erp.vmid}", node=erp.node, wait_s=70 * 60)
        site.start_daemon()
        site.sleep_through(180)

        assert rebooted(site, *names) == {"zabbix"}
        assert "froze all changes" in shown
        assert "`qlop revoke freeze`. If it is held for an hour, qlop asks again." in shown
        (order,), _ = json.JSONDecoder().raw_decode(typed[typed.index("[\n") :])
        assert order["held"]["reason"] == held.reason.value == "frozen"
        assert site.told("erp-app")
        assert site.told("intranet")
        assert "has lapsed" in site.type("qlop approve erp-app")
        site.wait(60)
        assert rebooted(site, *names) == {"zabbix", "erp-app"}


def test_approve_offers_a_longer_span_if_the_turns_do_not_fit(tmp_path):
    names = ("erp-app", "zabbix", "intranet", "booking")
    with adopted(tmp_path, *names) as site:
        push_memory(site, *names)

        shown = " ".join(site.type("qlop approve --all -y --pass-fuse --for 20s").split())
        longer = site.type(re.search(r"For more time: `(.*?)`", shown)[1])
        site.sleep_through(5 * 60)

        assert "For more time" not in longer
        assert rebooted(site, *names) == set(names)
