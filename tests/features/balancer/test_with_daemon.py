"""The plan shows a new route, and the status and the metrics agree that a route is down."""

from dataclasses import replace
from datetime import timedelta
from pathlib import Path

import pytest

from pvesim.core.software import Unit
from pvesim.guests import units
from qlop.cycle.controller.fleet_member import Soak
from qlop.features.balancer.show.in_daemon import GAUGES
from qlop.model.action.action import WriteFile
from qlop.model.desired.commit import Commit
from qlop.model.features.balancer import CONFIG_FILE
from qlop.model.history.folds.fold import folding_of
from qlop.model.status.down import outages
from qlop.prediction.lookahead import look_ahead
from tests.features.balancer.manifests import BASE, SINGLE
from tests.features.firewall.clinic import manifests, running

pytestmark = pytest.mark.slow  # runs a daemon


def site(port: int | str) -> str:
    balancer = "---\n" + (BASE / "lb.yaml").read_text()
    for old, new in SINGLE:
        balancer = balancer.replace(old, new)
    more = f"\n  health: [{{http: {{port: 80}}}}]\n  publish: {{port: {port}}}"
    return manifests("").replace("vmid: 10000", f"vmid: 10000{more}") + balancer


async def test_approved_wrong_port_or_refusal_is_an_outage_although_the_check_passes(
    tmp_path: Path,
) -> None:
    async with running(tmp_path) as clinic:
        world = clinic.cluster.world
        units.install(world, world.guests[10000], Unit(name="app.service", ports=(80,)))

        def down() -> tuple[list[str], object]:
            status = clinic.results[-1].status
            (gauge,) = (one for one in GAUGES if one.name == "route_down")
            return [one.message for one in outages(status)], [*gauge.series(status)]

        await clinic.declare(site(80))
        await clinic.declare(site(88))
        assert down() == ([], [(("lb-1", "web"), False)])

        await clinic.order("approve lb-1 1h", wait_s=20)
        message = "Service web can't be reached through the load balancer lb-1."
        assert down() == ([message], [(("lb-1", "web"), True)])

        await clinic.declare(site(80))
        assert down() == ([], [(("lb-1", "web"), False)])

        def soak() -> str:
            status = clinic.results[-1].status
            commit = Commit(id="a" * 40, author="ani", at=status.at, subject="Publish")
            return Soak(duration=timedelta()).judge(replace(status, commit=commit))

        assert soak() == ""
        await clinic.declare(site("80, haproxy: [http-request deny]"))
        await clinic.order("approve lb-1 1h", wait_s=20)
        assert (down(), soak()) == (([message], [(("lb-1", "web"), True)]), message)
        assert outages(clinic.results[-1].status)[0].detail == (
            "A test request for http://web:80/ gets the status 403 from lb-1 itself, and reaches no"
            " guest of web."
        )

        await clinic.declare(site(80))
        await clinic.order("approve lb-1 1h", wait_s=5)
        assert down() == ([], [(("lb-1", "web"), False)])


async def test_plan_of_a_new_balancer_has_its_packages_files_and_routes(tmp_path: Path) -> None:
    async with running(tmp_path) as clinic:
        before = len(clinic.results)
        await clinic.declare(site(80))
    first = next(one for one in clinic.results[before:] if one.plan and one.plan.actions)
    assert first.inputs is not None
    assert first.plan is not None
    later = look_ahead(first.inputs, first.plan, folding_of(())).actions
    writes = {one.action.file.path: one for one in later if isinstance(one.action, WriteFile)}

    assert [Path(one).name for one in writes] == [
        "balancer.packages",
        "haproxy.cfg",
        "balancer.units",
    ]
    assert [(one.field, one.new) for one in writes[CONFIG_FILE].changes] == [
        ("route web", "http://*:80 to port 80")
    ]
