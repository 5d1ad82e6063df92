"""A clone that PVE can make only on its template's node moves to its own node before it starts."""

from dataclasses import replace
from typing import Any

import pytest

from qlop.cycle.executor.intent import intended_for
from qlop.model.action.action import CloneGuest, MigrateGuest, StartGuest
from qlop.model.action.traits import destination
from qlop.model.desired.change_policy import PLACEMENT, ChangeMode
from qlop.model.desired.state import CloneSource, DesiredGuest, Placement
from qlop.model.guest.guest import GuestKind, MigrationMode, Power
from qlop.model.history.records import Finished, GuestsSeen, JournalRecord, Outcome
from qlop.model.ids import CycleId, NodeName
from qlop.model.observed.state import Observed
from qlop.model.plan.plan import Plan, PlannedAction
from qlop.model.units import GIB
from qlop.model.verdict import Hold
from qlop.prediction import predicted_effect
from qlop.prediction.agreed_actions import placement_in
from qlop.reporting.render.plan import action_document
from tests import builders as b
from tests.cycle.planner import planning

TO_LOCAL = CloneSource(template=b.TEMPLATE, storage=b.LOCAL)
PREFERS_2 = Placement(preferred=(b.PVE2,))


def only(*nodes: NodeName) -> Placement:
    return Placement(allowed=frozenset(nodes))


def web(placement: Placement, **more: Any) -> DesiredGuest:
    return b.desired_guest(**{"source": TO_LOCAL, "placement": placement} | more)


def replicas(count: int) -> list[DesiredGuest]:
    numbers = range(1, count + 1)
    return [b.desired_guest("web", n, name=f"web-{n}", source=TO_LOCAL) for n in numbers]


def way(plan: Plan, subject: str = "web") -> list[tuple[str, NodeName]]:
    """Return the clone, the migration and the start, each with the guest's node after it."""
    steps = [action for action in planning.actions(plan) if action.subject == subject]
    return [
        (verb, destination(action))
        for verb, action in zip(planning.verbs(plan, subject), steps, strict=True)
        if isinstance(action, CloneGuest | MigrateGuest | StartGuest)
    ]


def with_free(node: NodeName, free_bytes: int) -> Observed:
    return b.observed(
        stores=[
            replace(one, used_bytes=one.total_bytes - free_bytes)
            if (one.storage, one.node) == (b.LOCAL, node)
            else one
            for one in b.storages()
        ]
    )


class Site:
    """Carries out one action at a time. Each plan knows only the cluster and the journal."""

    def __init__(self, *wanted: DesiredGuest) -> None:
        self.desired, self.observed = b.desired(*wanted), b.observed()
        self.journal: list[JournalRecord] = []

    def plan(self) -> Plan:
        return planning.plan_of(self.desired, self.observed, self.journal)

    def begin(self, subject: str = "web") -> PlannedAction:
        planned = next(one for one in self.plan().on_guests if one.action.subject == subject)
        self.journal.append(intended_for(planned, cycle=CycleId("c"), attempt=1, at=b.NOW))
        return planned

    def step(self, subject: str = "web", outcome: Outcome = Outcome.SUCCEEDED) -> None:
        planned = self.begin(subject)
        self.journal.append(Finished(at=b.NOW, action=planned.id, attempt=1, outcome=outcome))
        if outcome is Outcome.SUCCEEDED:
            self.observed = predicted_effect.after(self.observed, planned, b.NOW)

    def change_guest(self, **values: Any) -> None:
        guests = self.observed.guests
        new = {vmid: replace(one, **values) for vmid, one in guests.items() if not one.template}
        self.observed = replace(self.observed, guests={**guests, **new})

    def lose(self, node: NodeName) -> None:
        nodes = {**self.observed.nodes, node: b.node(node, online=False)}
        self.observed = replace(self.observed, nodes=nodes)


@pytest.mark.parametrize("kind", GuestKind)
@pytest.mark.parametrize("storage", [b.NAS, b.LOCAL])
def test_clone_moves_before_its_start(kind, storage) -> None:
    template = replace(b.template(storage=storage), kind=kind)
    have = b.observed(template, with_template=False)

    plan = planning.plan_of(b.desired(web(only(b.PVE2), kind=kind)), have)

    assert way(plan) == [("clone", b.PVE1), ("migrate", b.PVE2), ("start", b.PVE2)]
    assert planning.actions(plan)[1].mode is MigrationMode.OFFLINE
    saved = dict(filter(None, (placement_in(action_document(one)) for one in plan.actions)))
    assert saved == {"web": b.PVE2}


def test_replicas_are_spread_also_while_others_are_on_their_way() -> None:
    site = Site(*replicas(3))

    def starts() -> list[NodeName]:
        return [one.node for one in planning.actions(site.plan()) if isinstance(one, StartGuest)]

    assert starts() == [b.PVE1, b.PVE2, b.PVE3]
    site.step("web-1")
    before = [*site.journal]
    site.begin("web-2")
    assert starts() == [b.PVE1, b.PVE3]
    site.journal = before
    site.step("web-2")
    assert way(site.plan(), "web-3")[-1] == ("start", b.PVE3)
    assert not any(one.warnings for one in site.plan().verdicts.values())


def test_free_memory_alone_is_no_reason_for_a_second_copy() -> None:
    have = b.observed(b.guest(101, name="mail", config=b.config(hardware_id="uuid:m")))

    plan = planning.plan_of(b.desired(web(Placement())), have)

    assert way(plan) == [("clone", b.PVE1), ("start", b.PVE1)]


@pytest.mark.parametrize(
    ("have", "reason", "text"),
    [
        (with_free(b.PVE1, GIB), Hold.NO_CAPACITY, "made on pve1, which has 0.0GiB left on local"),
        (with_free(b.PVE2, GIB), Hold.NO_CAPACITY, "pve2 has 0.0GiB left on local-lvm"),
        (
            b.observed(stores=[*b.storages([b.PVE2]), b.storages([b.PVE1])[1]]),
            Hold.NO_STORAGE,
            "made on pve1, which has no active storage local-lvm",
        ),
        (
            b.observed(nodes=[b.node(b.PVE1, maintenance=True), b.node(b.PVE2)]),
            Hold.NO_NODE,
            "made on pve1, which is in maintenance",
        ),
    ],
)
def test_both_nodes_must_be_able_to_take_the_clone(have, reason, text) -> None:
    plan = planning.plan_of(b.desired(web(only(b.PVE2))), have)

    assert (plan.actions, planning.held(plan).reason) == ((), reason)
    assert text in planning.held(plan).message


def test_journal_brings_the_clone_to_its_node_without_a_question() -> None:
    want = web(PREFERS_2)
    policy = replace(want.change_policy, fields={PLACEMENT: ChangeMode.ASK})
    site = Site(replace(want, change_policy=policy))
    site.step()

    assert way(site.plan()) == [("migrate", b.PVE2)]
    site.step()
    assert way(site.plan()) == [("start", b.PVE2)]
    site.change_guest(node=b.PVE1)  # A person moves it back.
    assert way(site.plan()) == [("start", b.PVE1)]


@pytest.mark.parametrize(
    ("placement", "then"),
    [
        (PREFERS_2, [("start", b.PVE1)]),
        (only(b.PVE2, b.PVE3), [("migrate", b.PVE3)]),
        (only(b.PVE2), []),
    ],
)
@pytest.mark.parametrize("has_failed", [True, False])
def test_clone_that_does_not_reach_its_node_starts_only_where_it_may(
    placement, then, has_failed
) -> None:
    site = Site(web(placement))
    site.step()
    if has_failed:
        site.step(outcome=Outcome.FAILED)
    else:
        site.lose(b.PVE2)

    assert way(site.plan()) == then


def test_audit_lets_a_clone_without_its_hardware_id_move_only_as_recorded() -> None:
    site = Site(web(PREFERS_2))
    site.step()
    plan = site.plan()
    site.journal[0] = replace(site.journal[0], expects={})

    source = planning.source_of(site.desired, site.observed, site.journal)

    assert planning.refusals(source, plan) == ["unsealed"]
    assert way(site.plan()) == [("start", b.PVE1)]


def test_clone_that_a_person_has_started_stays() -> None:
    site = Site(web(PREFERS_2))
    site.step()
    site.change_guest(power=Power.RUNNING)
    running = site.plan()
    assert isinstance(running.seen, GuestsSeen)
    site.journal.append(running.seen)
    site.change_guest(power=Power.STOPPED)

    assert "migrate" not in planning.verbs(running) + planning.verbs(site.plan())


def test_successor_reaches_its_node_while_the_old_guest_runs() -> None:
    site = Site(web(only(b.PVE2)))
    while site.plan().actions:
        site.step()
    want = web(only(b.PVE2), source=replace(TO_LOCAL, template=9001))
    site.desired = b.desired(want)
    template = b.template(9001, name="debian-13")
    site.observed = replace(site.observed, guests={**site.observed.guests, 9001: template})
    source = planning.approved(planning.source_of(site.desired, site.observed, site.journal))
    site.plan = lambda: planning.plan_of(site.desired, site.observed, site.journal, source.orders)
    done = []

    while "start" not in done:
        done.append(planning.verbs(site.plan())[0])
        site.step()

    assert done.index("clone") < done.index("migrate") < done.index("shutdown")
    running = [one for one in site.observed.guests.values() if one.power is Power.RUNNING]
    assert [one.node for one in running] == [b.PVE2]
