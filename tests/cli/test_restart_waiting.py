"""The answer to `qlop restart --waiting` covers only the changes that the question has shown."""

from dataclasses import replace

import pytest

from qlop.cli import order_options
from qlop.cli.client.daemon_poll import DaemonPoll
from qlop.cli.commands.features.healing import restart
from qlop.cli.options import CONVERGED, HELD
from qlop.cli.order_options import OrderOptions, State
from qlop.cli.recovery import follow_order
from qlop.cli.setup.dialog import Dialog
from qlop.model.orders.active_orders import Orders


def state(change: str, request: str) -> State:
    guest = {"name": "wiki", "service": "wiki", "index": 1, "vmid": 121, "power": "running"}
    ask = {"id": request, "subject": "wiki", "impact": "reboot"}
    found = order_options.parse_state({"guests": [guest], "asks": [ask], "awaiting_boot": []})
    return replace(found, with_restart={"wiki": (change,)} if change else {})


SHOWN = state("dns", "1")


@pytest.mark.parametrize(
    ("now", "code"),
    [
        pytest.param(SHOWN, CONVERGED, id="same"),
        pytest.param(state("dns; cores", "1"), HELD, id="further-change"),
        pytest.param(state("dns", "2"), HELD, id="other-value"),
        pytest.param(state("", "1"), HELD, id="refused"),
    ],
)
def test_guest_is_restarted_only_for_the_shown_changes(monkeypatch, now, code):
    sent = []
    monkeypatch.setattr(order_options, "read_state", lambda _: now)
    monkeypatch.setattr(order_options, "active_orders", lambda _: Orders())
    monkeypatch.setattr(Dialog, "can_ask", True)
    monkeypatch.setattr(Dialog, "confirm", lambda *_, **__: True)
    monkeypatch.setattr(DaemonPoll, "has_daemon", lambda _: True)
    monkeypatch.setattr(follow_order, "give", lambda orders, *_, **__: sent.extend(orders) or 0)

    assert restart._restart_waiting(SHOWN, OrderOptions(), yes=False) == code  # noqa: SLF001
    assert bool(sent) == (code == CONVERGED)
