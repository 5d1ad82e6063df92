"""A route follows the rename of its service. Any other change of it still needs an approval."""

from dataclasses import replace

import pytest

from qlop.model.action.action import WriteFile
from qlop.model.guest.guest_file import with_mark
from qlop.model.ids import ServiceName
from qlop.model.observed.balancer import ObservedBalancer, Slot, state_file
from qlop.model.observed.reading import Known
from qlop.model.orders import Rename
from qlop.model.plan.plan import PlanInput
from tests.balancer.manifests import HOST
from tests.balancer.test_plans import BALANCER, ONE, RESTART, ROUTE, WEB, config_with, with_files
from tests.planner import planning
from tests.planner.facets.test_guest_files import read

OLD = ServiceName("old")
SERVER = replace(ONE, service=OLD)


def renamed(publish: str = HOST) -> PlanInput:
    """Return service web, which the balancer still has under the name old."""
    config = config_with(HOST)
    old = replace(config, content=config.content.replace("backend web", "backend old"))
    source = with_files({config_with(publish): read(with_mark(old))}, ROUTE)
    running = Known(ObservedBalancer(slots={(OLD, 1): Slot(server=SERVER, is_up=True)}))
    source = replace(source, observed=replace(source.observed, load_balancers={BALANCER: running}))
    return planning.ordered(source, Rename(**planning.ORDER, old=OLD, new=WEB, guests={}))


def test_servers_are_saved_under_both_names_before_the_reload() -> None:
    source = planning.ordered(renamed(), replace(RESTART[0], id=planning.ORDER["by"]))
    plan = planning.audited(source)
    (write,) = plan.on_guests

    assert isinstance(write.action, WriteFile)
    assert write.action.file.prepare[-1] == state_file((SERVER, ONE))
    assert "gets the new name of the service first" in planning.held(plan, "web-1").message
    without_servers = replace(write, action=replace(write.action, file=config_with(HOST)))
    assert planning.refusals(source, replace(plan, actions=(without_servers,))) == ["consent"]


@pytest.mark.parametrize("publish", ["host: www.example", f"{HOST}, timeout: 1s"])
def test_other_change_in_the_same_commit_needs_an_approval(publish: str) -> None:
    source = renamed(publish)

    assert planning.audited(source).actions == ()
    assert planning.refusals(source, planning.audited(planning.approved(source))) == ["consent"]
