"""A site of 2.0.0 finishes its work, although its actions name no order.

PVE is restoring ``erp-app`` for a swap. The reboot of ``lis`` is approved for a few minutes later,
and that of ``mail`` has no answer.
"""

from pathlib import Path

import pytest

from qlop.model.action import expect
from qlop.model.orders.orders import Restore
from qlop.model.status.order_state import Stage
from tests.inherited.restores import running
from tests.inherited.site import part
from tests.upgrades import WRITTEN_BY
from tests.upgrades.inherited_site import before_upgrade, questions

pytestmark = [pytest.mark.real, pytest.mark.slow(reason="runs a daemon"), pytest.mark.timeout(240)]

STORED = WRITTEN_BY / "89d50d36" / "managing"


def test_restore_and_approvals_are_carried_out_once(tmp_path: Path, writes: list[str]):
    with before_upgrade(tmp_path, STORED, part("erp-app", "lis", "mail")) as site:
        writes.clear()
        site.start_daemon()
        view = site.view()
        (restore,) = (order for order in view.status.orders if isinstance(order, Restore))
        assert expect.order_of(view.inputs.history.inflight["erp-app"].intended) is None
        assert view.status.order_states[restore.id].stage is Stage.WORKING

        site.type(f"qlop approve {questions((STORED / 'plan.txt').read_text())['mail']}")
        site.sleep_through(400)

        (restored,) = running(site, "erp-app")
        assert restored.vmid != restore.replaces
        assert not [path for path in writes if path.endswith("/qemu")], "no second restore"
        for name in ("lis", "mail"):
            assert site.guest(name).config["cores"] == "3"
            assert [task.type for task in site.tasks(name)].count("qmreboot") == 1
        status = site.view().status
        assert status.order_states[restore.id].stage is Stage.DONE
        assert (status.orders, status.failed_orders) == ((), ())
