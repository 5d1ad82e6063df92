"""What the page on installing grants is enough, and a hold says what is not granted."""

import re

from pvesim.cluster_spec import hospital
from qlop.model.plan.verdict import Converged, Held, Hold, held_in
from qlop.ports import Method, PveCall
from tests.laws.support.closed_loop import Simulation, run
from tests.laws.support.guest_strategies import FOUR_GUESTS, vm, wanted
from tests.pvesim.documented import CREDENTIAL, OPTIONAL, ROLES, granted
from tests.simulated.api import InProcessApi
from tests.virtual_time import VirtualClock

LEAST = {name: privileges for name, privileges in ROLES.items() if name != OPTIONAL}
FIRST = {"name": "first", "memory": "1024", "startup": {"order": "1"}}
ROLE = re.compile(r"pveum role add (\w+) --privs (\S+)")
ACL = re.compile(
    r"pveum acl modify (\S+) --users (\S+) --tokens '(\S+)' --roles (\w+) --propagate (\d)"
)


def test_guests_are_created_with_the_documented_privileges() -> None:
    async def story() -> None:
        simulation = Simulation(
            wanted(*FOUR_GUESTS), spec=granted(hospital(), LEAST), token=CREDENTIAL
        )

        assert await simulation.run(), simulation.problems()
        assert simulation.last is not None
        assert all(isinstance(one.verdict, Converged) for one in simulation.last.status.subjects)

    run(story())


def test_start_order_of_a_vm_waits_for_the_privilege_that_its_hold_names() -> None:
    async def story() -> None:
        desired = wanted(vm("first", options=FIRST))
        simulation = Simulation(desired, spec=granted(hospital(), LEAST), token=CREDENTIAL)
        assert await simulation.run(), simulation.problems()
        assert simulation.last is not None
        held = held_in(simulation.last.status.subjects[0].verdict)
        assert isinstance(held, Held)
        assert (held.reason, held.message) == (
            Hold.DENIED,
            "PVE refused configure: Permission check failed (/, Sys.Modify).",
        )
        before = len(simulation.sent)
        assert await simulation.calls_during(200) == [], "it is not tried again and again"
        assert len(simulation.sent) == before

        await _obey(simulation, held.remedy)
        await simulation.calls_during(300)
        assert await simulation.run(), simulation.problems()

        assert isinstance(simulation.last.status.subjects[0].verdict, Converged), (
            simulation.problems()
        )

    run(story())


async def _obey(simulation: Simulation, remedy: str) -> None:
    """Type what a hold says, as root."""
    api = InProcessApi(simulation.cluster, VirtualClock())
    role, acl = ROLE.search(remedy), ACL.search(remedy)
    assert role is not None, remedy
    assert acl is not None, remedy
    made = {"roleid": role[1], "privs": role[2]}
    await api.call(PveCall(method=Method.POST, route="/access/roles", params=made))
    given = dict(zip(("path", "users", "tokens", "roles", "propagate"), acl.groups(), strict=True))
    await api.call(PveCall(method=Method.PUT, route="/access/acl", params=given))
