"""A command can give each order of the page."""

import ast
import inspect
from dataclasses import replace

import pytest
from typer.main import get_command

from qlop.cli import main
from qlop.daemon.web import page_orders
from qlop.model.action.action_id import approval_key
from tests.cli.commands.test_vocabulary import SITE, qlop
from tests.cli.test_order_options import _no_settings, active_orders, recorded  # noqa: F401 - a fixture

pytestmark = pytest.mark.real

COMMANDS = {
    "approve": "approve web-1",
    "tonight": "approve web-1 --from 22:00 --for 6h",
    "refuse": "approve web-1 --refuse",
    "fuse": "approve ab12cd34",
    "restore": "restore web-1",
    "restart": "restart web-1 --no-wait",
    "suspend": "suspend web-1 --for 2h",
    "drain": "drain pve1 --no-wait",
    "undrain": "revoke pve1",
    "revoke": "revoke 1234",
    "accept": "accept web-1",
    "silence": "silence web-1 --for 2h",
}


def test_each_kind_of_order_on_the_page_has_a_command():
    nodes = ast.walk(ast.parse(inspect.getsource(page_orders.orders_of)))

    assert {one.value.value for one in nodes if isinstance(one, ast.MatchValue)} == {*COMMANDS}
    for name, *words in map(str.split, COMMANDS.values()):
        command = get_command(main.application([name])).commands[name]
        assert command.make_context(name, [*words, "-r", "why"]).params["reason"] == "why"


@pytest.mark.parametrize("kind", ["approve", "refuse", "restart", "suspend", "drain"])
def test_command_gives_the_same_order_as_the_page(tmp_path, kind):
    targets = {"restart": "web-1", "suspend": "web-1", "drain": "pve1"}
    target = targets.get(kind, approval_key(SITE.awaiting_approval[0].action))
    form = {"kind": kind, "target": target, "reason": "why", "vmid": "101", "duration": "2h"}

    assert qlop(tmp_path, f"{COMMANDS[kind]} -r why") == 0
    (typed,) = recorded(tmp_path)
    (clicked,) = page_orders.orders_of(form, None, SITE, by=typed.by, now=typed.at)
    assert replace(clicked, id=typed.id) == typed


@pytest.mark.parametrize(
    "words", ["", "ab12cd34", "web --from 17:00", "--all --emergency --for 1h -r x"]
)
def test_unclear_refusal_approves_nothing(tmp_path, words):
    assert (qlop(tmp_path, f"approve --refuse {words}"), recorded(tmp_path)) == (64, ())


def test_revoke_all_ends_suspend_all_unless_it_could_mean_other_orders(tmp_path):
    steps = [
        "suspend --all --for 1h",
        "approve web-1",
        "revoke --all",
        "revoke web-1",
        "revoke --all",
    ]

    assert [qlop(tmp_path, words) for words in steps] == [0, 0, 1, 0, 0]
    assert [*active_orders()] == []
