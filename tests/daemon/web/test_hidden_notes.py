"""Only the socket, and tokens that may operate, get the notes of guests."""

from dataclasses import replace

import pytest

from qlop.daemon.web import hidden_notes
from qlop.daemon.web.authorization import Caller, Refusal, Right
from qlop.model.guest.impact import Impact
from qlop.model.plan.plan import Change
from tests.daemon.web.test_server import ask
from tests.daemon.web.views import VIEW
from tests.reporting.render import worlds


@pytest.mark.parametrize(
    ("caller", "may_read"),
    [
        pytest.param(Caller(right=Right.OPERATE, name="ani"), True, id="token-that-operates"),
        pytest.param(Caller(right=Right.OPERATE, uses_socket=True), True, id="socket"),
        pytest.param(Caller(right=Right.OPERATE), False, id="local-user-without-token"),
        pytest.param(Caller(right=Right.READ, name="ani"), False, id="token-that-reads"),
        pytest.param(Refusal.TOKEN_NEEDED, False, id="nobody"),
    ],
)
def test_who_gets_notes(caller: Caller | Refusal, *, may_read: bool) -> None:
    assert hidden_notes.may_read(caller) is may_read


@pytest.mark.real
@pytest.mark.parametrize("path", ["/plan?as=lines", "/page/plan"])
def test_port_gives_no_notes_to_a_token_without_a_name(path: str) -> None:
    change = Change(field="description", old="Hunter2", new="Tulip7", impact=Impact.NONE)
    planned = replace(worlds.PLAN.on_guests[0], changes=(change,))

    text = ask(path, replace(VIEW, plan=replace(worlds.PLAN, actions=(planned,)))).text

    assert "(not shown)" in text
    assert "Hunter2" not in text
    assert "Tulip7" not in text
