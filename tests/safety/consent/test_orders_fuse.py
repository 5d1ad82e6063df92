"""The audit drops a plan that interrupts more guests than the fuse allows."""

from dataclasses import replace

from qlop.model.action.action import (
    EditObject,
    RebootGuest,
    ShutdownGuest,
    StartGuest,
)
from qlop.model.archives.retention import Retention, RetentionApproved, RetentionPolicy
from qlop.model.desired.site_policy import Disruption, Fuse, FuseLimit
from qlop.model.features.firewall import (
    Access,
    AccessChange,
    AccessMode,
    FirewallQuestion,
    FirewallReading,
    GuestEdit,
    GuestFirewall,
    ServiceFirewall,
)
from qlop.model.guest.guest import GuestKind, GuestPlace
from qlop.model.guest.impact import Impact
from qlop.model.orders.orders import (
    Acknowledge,
    Approve,
)
from qlop.model.plan.plan import PlannedObject
from qlop.model.reading import Known
from qlop.model.subject import access_of
from tests import builders as b
from tests.safety.cases import (
    A,
    B,
    C,
    Case,
    D,
    assert_refusals,
    order,
    step,
    vm,
)
from tests.safety.consent.test_orders import ELSEWHERE, EMERGENCY


def fuse(guests=1, share=0.0, **kinds):
    limits = {Disruption(kind): FuseLimit(guests=limit) for kind, limit in kinds.items()}
    return {"fuse": Fuse(guests=guests, share=share, kinds=limits)}


def acknowledged(*actions):
    return [order(Acknowledge, fuse="f", actions=frozenset(actions))]


TWO = Case(
    steps=[
        step(StartGuest, C, index=3),
        step(RebootGuest, id="1"),
        step(ShutdownGuest, B, index=2),
    ],
    guests=[vm(), vm(B, index=2), vm(C, index=3), vm(D, index=4)],
    policy=fuse(),
)
KEYS = (f"backup/{A}", f"snapshot/{B}", "dump/ward")
NOTE = RetentionApproved(
    at=b.NOW,
    service=b.WEB,
    name="retention/web",
    keys=KEYS,
    approval="1",
    policy=RetentionPolicy(keep=Retention(), place="nas", cron="0 1 * * *"),
)
FOUND = ServiceFirewall(is_cluster_on=True, guests={A: GuestFirewall(), B: GuestFirewall()})
QUESTION = FirewallQuestion(service=b.WEB)
EDITS = tuple(
    GuestEdit(
        place=GuestPlace(vmid=one, kind=GuestKind.VM, node=b.PVE1), mark=None, hardware_id=""
    )
    for one in (A, B)
)
CUT = PlannedObject(
    id="1",
    action=EditObject(about=access_of(b.WEB)),
    reason="",
    found=None,
    impact=Impact.DISCONNECT,
    access=AccessChange(question=QUESTION, found=FOUND, mark="", guests=EDITS),
)
FILTER = TWO.but(
    "fuse",
    steps=[CUT],
    service={"access": Access(mode=AccessMode.REPORT, allowed=())},
    observed={
        "firewalls": {b.WEB: FirewallReading(question=QUESTION, found=Known(FOUND), read_at=b.NOW)}
    },
)
SHORTER = TWO.but(
    "fuse",
    steps=[],
    plan={"journal_notes": (b.tombstone(), NOTE)},
    orders=[order(Approve, action="1")],
)


def test_fuse_counts_the_guests_that_a_plan_interrupts():
    assert_refusals(
        two_of_one=TWO.but("fuse"),
        two_of_two=TWO.but(policy=fuse(2)),
        half_of_four=TWO.but(policy=fuse(share=0.5)),
        one_is_acknowledged=TWO.but(orders=acknowledged("1")),
        emergency=TWO.but(orders=[EMERGENCY]),
        kind_has_its_own_limit=TWO.but(policy=fuse(reboot=1)),
        kind_is_over_its_limit=TWO.but("fuse", policy=fuse(9, reboot=0, stop=1)),
        shorter_retention=SHORTER,
        shorter_retention_beside_an_action=SHORTER.but("fuse", steps=TWO.steps[:1]),
        shorter_retention_within_the_limit=SHORTER.but(policy=fuse(2)),
        shorter_retention_is_acknowledged=SHORTER.but(
            orders=[*SHORTER.orders, *acknowledged("1")]
        ),
        retention_that_needs_no_approval=SHORTER.but(
            plan={"journal_notes": (replace(NOTE, approval=None),)}
        ),
        firewall_rules=FILTER,
        firewall_rules_are_acknowledged=FILTER.but(orders=acknowledged("1")),
        firewall_rules_in_an_emergency=FILTER.but(orders=[ELSEWHERE, EMERGENCY]),
        object_shortens_a_retention=FILTER.but(
            "fuse", steps=[replace(CUT, impact=Impact.NONE, shortens=frozenset({A, B}))]
        ),
        shorter_retention_without_its_approval=SHORTER.but(
            "retention retention",
            policy=fuse(2),
            orders=[],
            plan={
                "journal_notes": (
                    replace(NOTE, policy=replace(NOTE.policy, keep=Retention(last=1))),
                )
            },
        ),
        shorter_retention_beside_an_action_without_it=SHORTER.but(
            "retention",
            steps=TWO.steps[:1],
            orders=[],
            plan={
                "journal_notes": (
                    replace(
                        NOTE, keys=KEYS[:1], policy=replace(NOTE.policy, keep=Retention(last=1))
                    ),
                )
            },
        ),
    )
