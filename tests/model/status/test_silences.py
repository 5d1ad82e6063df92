"""A silence covers the listed outages of what it names, and no other problem."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.model.guest.health import Condition, Health
from qlop.model.orders.orders import EVERYTHING, Scope, ScopeKind, Silence
from qlop.model.status.guest_record import GuestRecords
from qlop.model.status.outage import Cause
from qlop.model.status.silences import Silences, includes
from qlop.model.verdict import Held, Hold
from tests import builders as b
from tests.daemon.web.views import VIEW

SUBJECTS = tuple(
    replace(VIEW.status.subjects[0], name=name, service=service, is_in_service=True)
    for name, service in (("gate", "gate"), ("lab-1", "lab"), ("lab-2", "lab"))
)
STATUS = replace(VIEW.status, subjects=SUBJECTS)
ROUTE = "route/gate/lab"


def silence(scope, hours=1):
    until = STATUS.at + timedelta(hours=hours)
    return Silence(
        id=f"{scope.name}{hours}", at=STATUS.at, by="ani", reason="", until=until, scope=scope
    )


def guest(name, hours=1):
    return silence(Scope(kind=ScopeKind.GUEST, name=name), hours)


def covering(code, subject, *orders):
    return Silences(replace(STATUS, silences=orders)).covering(code, (subject,), STATUS.at)


@pytest.mark.parametrize(
    "cause", [Cause.MISSING, Cause.TWIN, Cause.THIN_METADATA, Cause.CLUSTER_UNREADABLE]
)
def test_silence_of_everything_does_not_cover_what_may_lose_data_or_blinds_qlop(cause):
    assert covering(Cause.NOT_RUNNING.value, "lab-1", silence(EVERYTHING))
    assert not covering(cause.value, "lab-1", silence(EVERYTHING))


def test_longest_of_overlapping_silences_covers_a_guest():
    orders = guest("lab-1", 1), guest("lab-1", 3), guest("lab-2", 5)
    assert covering(Cause.HUNG.value, "lab-1", *orders) == orders[1]


def test_silence_without_a_vmid_goes_by_the_name_before_an_adoption():
    held = Held(reason=Hold.ADOPTION, message="qlop does not manage the guest yet.")
    record = GuestRecords(STATUS).of(replace(SUBJECTS[0], vmid=None, verdict=held))

    assert includes(guest("gate"), record)
    assert not includes(guest("lab-1"), record)


@pytest.mark.parametrize(("name", "is_covered"), [("mail", True), ("payroll", False)])
def test_silence_of_release_1_6_covers_no_other_managed_guest_with_its_vmid(name, is_covered):
    status = replace(STATUS, guests={110: b.guest(110, name=name)})
    record = GuestRecords(status).of(replace(SUBJECTS[0], name=name, declared_name=name, vmid=110))

    assert includes(replace(guest("mail (110)"), vmid=110), record) is is_covered


def test_route_is_covered_with_its_balancer_or_with_all_its_guests():
    servers = [guest(server.name) for server in SUBJECTS if server.service == "lab"]
    assert covering(Cause.ROUTE_DOWN.value, ROUTE, guest("gate"))
    assert covering(Cause.ROUTE_DOWN.value, ROUTE, *servers)
    assert not covering(Cause.ROUTE_DOWN.value, ROUTE, servers[0])


def test_only_a_silence_of_everything_covers_a_lost_quorum():
    node = silence(Scope(kind=ScopeKind.NODE, name="pve1"))
    assert covering(Cause.NO_QUORUM.value, "cluster", silence(EVERYTHING))
    assert not covering(Cause.NO_QUORUM.value, "cluster", node)


def test_node_is_covered_only_by_its_own_silence():
    first = silence(Scope(kind=ScopeKind.NODE, name="pve1"))

    assert covering(Cause.NODE_OFFLINE.value, "node/pve1", first) == first
    assert not covering(Cause.NODE_OFFLINE.value, "node/pve2", first)


@pytest.mark.parametrize(
    ("scope", "is_covered"),
    [
        (Scope(kind=ScopeKind.SERVICE, name="lab"), True),
        (Scope(kind=ScopeKind.SERVICE, name="gate"), False),
        (Scope(kind=ScopeKind.NODE, name=SUBJECTS[1].node), True),
        (Scope(kind=ScopeKind.NODE, name="pve9"), False),
    ],
)
def test_guest_is_covered_with_its_service_and_with_its_node(scope, is_covered):
    assert bool(covering(Cause.HUNG.value, "lab-1", silence(scope))) == is_covered


@pytest.mark.parametrize(
    ("cause", "subject", "sign"),
    [
        (Cause.NETWORK_LOST, "network vmbr1", {"lost_network": "vmbr1"}),
        (Cause.NO_GUEST_ANSWERS, "cluster", {"no_guest_answers": True}),
    ],
)
def test_silent_network_is_covered_until_the_first_silence_of_its_guests_ends(
    cause, subject, sign
):
    health = Health(condition=Condition.UNKNOWN, since=STATUS.at, **sign)
    gate, *labs = (replace(known, health=health) for known in SUBJECTS)
    status = replace(STATUS, subjects=(replace(gate, health=None), *labs))
    orders = guest("lab-1", 3), guest("lab-2", 1)

    def covered_by(*silences):
        known = Silences(replace(status, silences=silences))
        return known.covering(cause.value, (subject,), STATUS.at)

    assert covered_by(*orders) == orders[1]
    assert covered_by(orders[0]) is None
