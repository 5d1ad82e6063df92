"""A drain moves what may move, and explains the rest."""

from collections.abc import Iterable
from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest

from qlop.adapters.pve.calls.action_calls import call_for
from qlop.cycle.planner import planner
from qlop.cycle.safety.audit import audit
from qlop.model.action.action import MigrateGuest
from qlop.model.action.action_id import approval_key
from qlop.model.action.verb import Verb
from qlop.model.desired.change_policy import PLACEMENT, ChangeMode, ChangePolicy
from qlop.model.desired.state import Placement
from qlop.model.features.drain import DrainHistory, DrainState, Home, MoveState
from qlop.model.guest.guest import GuestKind
from qlop.model.history.folds.fold import fold
from qlop.model.ids import GuestName, NodeName, OrderId, VmId
from qlop.model.observed.migration import MigrationCheck
from qlop.model.observed.own_machine import OwnMachine
from qlop.model.orders.orders import (
    Approve,
    CancelReturn,
    Freeze,
    Order,
    Scope,
    ScopeKind,
    Suspend,
)
from qlop.model.plan.plan import PlanInput
from qlop.model.reading import Known, Unknown
from qlop.model.units import GIB
from qlop.rules.ownership.marks import config_of
from tests import builders as b
from tests.features.drain.plan.clusters import DRAIN, HEAD, audited, cluster, ours, targets, theirs

CT = GuestKind.CONTAINER
LOCAL = "local-lvm:vm-1-disk-0"
INCLUDED = replace(DRAIN, unmanaged={VmId(500): "uuid:500"})
FREEZE = Freeze(id=OrderId("f"), **HEAD)
SUSPEND = Suspend(id=OrderId("s"), scope=Scope(kind=ScopeKind.GUEST, name="web"), **HEAD)
HOME = Home(
    at=b.NOW,
    name=GuestName("web"),
    service=b.WEB,
    vmid=b.WEB_VMID,
    hardware_id=b.mark().hardware_id,
    node=b.PVE1,
)
HA = ours(ha_state="started")


def seen(source: PlanInput, **changes: Any) -> PlanInput:
    return replace(source, observed=replace(source.observed, **changes))


def checked(**answer: Any) -> PlanInput:
    return seen(
        cluster(ours(volume=LOCAL)), migrations={b.WEB_VMID: Known(MigrationCheck(**answer))}
    )


def with_node(source: PlanInput, name: NodeName, **state: Any) -> PlanInput:
    return seen(source, nodes={**source.observed.nodes, name: b.node(name, **state)})


def in_web(source: PlanInput) -> PlanInput:
    return replace(source, machine=OwnMachine(vmid=b.WEB_VMID))


def away(home: Home = HOME, orders: Iterable[Order] = (), **more: Any) -> PlanInput:
    source = cluster(ours(node=b.PVE2, **more), orders=orders)
    return replace(
        source, history=replace(source.history, drains=DrainHistory(homes={home.vmid: home}))
    )


@pytest.mark.parametrize(
    ("verb", "state"), [(Verb.MIGRATE, MoveState.WAITING), (Verb.START, MoveState.BLOCKED)]
)
def test_failed_read_of_a_guest_that_qlop_is_moving_blocks_no_other_guest(verb, state) -> None:
    other = theirs()
    source = cluster(ours(), other)
    gone = replace(other, node=b.PVE2, config=Unknown("500: the file does not exist"))
    source = seen(source, guests={**source.observed.guests, other.vmid: gone})
    action = b.intended(verb, service="other", vmid=other.vmid, target=b.PVE2)

    (drain,) = planner.plan(replace(source, history=fold([action]))).drains

    (web,) = drain.guests
    assert (web.state, "VM.Audit" in web.remedy) == (state, state is MoveState.BLOCKED)


STAYS = {
    "devices of pve1: usb0": checked(devices=("usb0",)),
    "Delete the snapshots in PVE": checked(in_snapshots=(LOCAL,)),
    "approval to shut down": checked(mapped_devices=("hostpci0",)),
    "would move vm:7 together": checked(companions=("vm:7",)),
    "has no mapping": checked(refused=dict.fromkeys(b.NODES, "has no mapping")),
    "PVE did not say": seen(cluster(ours()), migrations={b.WEB_VMID: Unknown("403")}),
    "linked clone": cluster(ours(volume="local-lvm:base-9-disk-0/vm-1-disk-0")),
    "qm unlock": cluster(ours(lock="backup")),
    "in the state error": cluster(ours(ha_state="error")),
    "in the state freeze": cluster(ours(ha_state="freeze")),
    "spec.placement.nodes": cluster(ours(), placement=Placement(allowed=frozenset({b.PVE1}))),
    "changes: report": cluster(
        ours(), change_policy=ChangePolicy(fields={PLACEMENT: ChangeMode.WARN})
    ),
    "Free 1.20 GiB of memory on pve2": cluster(ours(gib=30)),
    "qlop revoke freeze": cluster(ours(), orders=[DRAIN, FREEZE]),
    "To allow changes again now: `qlop revoke": cluster(ours(), orders=[DRAIN, SUSPEND]),
    "qlop runs in this guest": in_web(cluster(ours(kind=CT), change_policy=b.ALLOW_ALL_CHANGES)),
    "pct migrate 500 pve2 --restart": cluster(theirs(kind=CT)),
    "approval to restart": cluster(theirs(kind=CT), orders=[INCLUDED]),
    "does not manage": cluster(
        theirs(), orders=[replace(DRAIN, unmanaged={VmId(500): "uuid:other"})]
    ),
    "node-maintenance enable pve1": replace(cluster(HA), has_node_ssh=False),
    "old may not move": cluster(HA, theirs(ha_state="started")),
    "a suspension": cluster(HA, orders=[DRAIN, SUSPEND]),
    "PVE HA will restart web": cluster(
        ours(kind=CT, ha_state="started"), change_policy=b.ALLOW_ALL_CHANGES
    ),
    "restart web, web-2 at once": cluster(
        *(ours(vmid=10000 + n, index=n, kind=CT, ha_state="started") for n in (1, 2))
    ),
    "Node pve1 is offline": with_node(cluster(ours()), b.PVE1, online=False),
    "needs the other nodes": with_node(
        cluster(ours(), theirs(node=b.PVE3, ha_state="fence")), b.PVE3, online=False
    ),
    "can't return: pve1 is offline": with_node(away(), b.PVE1, online=False),
    "did not enable it": with_node(away(), b.PVE1, maintenance=True),
}


@pytest.mark.parametrize("text", STAYS)
def test_guest_that_cannot_move_has_a_reason_and_a_remedy(text: str) -> None:
    plan = audited(STAYS[text])
    guest = plan.drains[0].guests[-1]

    assert (plan.actions, guest.state) == ((), MoveState.BLOCKED)
    assert guest.remedy
    assert text in guest.message + guest.remedy


def test_all_guests_get_a_place_where_one_by_one_fails() -> None:
    guests = [ours(f"s{n}", 10000 + n, gib=gib) for n, gib in enumerate([3, 3, 2, 2, 2])]
    full = theirs(500, gib=22, node=b.PVE2), theirs(501, gib=22, node=b.PVE3)

    assert len(targets(audited(cluster(*guests, *full)))) == 5


def test_approval_stays_valid_when_another_node_becomes_better() -> None:
    (asked,) = audited(cluster(ours(kind=CT))).awaiting_approval
    approval = Approve(id=OrderId("a"), action=approval_key(asked.action), **HEAD)

    plan = audited(cluster(ours(kind=CT), theirs(node=b.PVE2), orders=[DRAIN, approval]))

    assert targets(plan) == {10000: "pve2"}


@pytest.mark.parametrize(
    ("drain", "moving"), [(None, 2), (DRAIN.id, 1)], ids=["by-a-person", "by-maintain"]
)
def test_only_moves_of_a_maintenance_take_turns(drain: OrderId | None, moving: int) -> None:
    guests = ours(kind=CT), ours("db", 10001, kind=CT, volume="nas:vm-2-disk-0")
    approvals = [
        Approve(id=OrderId(f"a{number}"), action=approval_key(one.action), drain=drain, **HEAD)
        for number, one in enumerate(audited(cluster(*guests)).awaiting_approval)
    ]

    assert len(targets(audited(cluster(*guests, orders=[DRAIN, *approvals])))) == moving


def test_request_for_a_move_names_no_doubt_about_the_node_that_it_leaves() -> None:
    options = {"hookscript": "nas:snippets/hook.sh"}
    config = b.config(b.mark(), options=options, disks=[b.disk(volume="nas:vm-1-disk-0")])

    (asked,) = audited(cluster(b.guest(kind=CT, config=config))).awaiting_approval

    assert isinstance(asked.action, MigrateGuest)
    assert "node pve1" not in " ".join(asked.hints)


def test_maintenance_mode_comes_last_if_qlop_runs_under_ha() -> None:
    source = cluster(HA, ours("db", 10001))

    assert [one.action.subject for one in audited(source).actions] == ["node/pve1"]
    assert [one.action.subject for one in audited(in_web(source)).actions] == ["db"]


@pytest.mark.parametrize(
    "source",
    [
        pytest.param(away(replace(HOME, hardware_id="uuid:other")), id="another-guest"),
        pytest.param(away(replace(HOME, node=NodeName("pve9"))), id="node-removed"),
        pytest.param(away(orders=[CancelReturn(id=OrderId("c"), node=b.PVE1, **HEAD)]), id="stay"),
        pytest.param(
            away(replace(HOME, awaits_ha=True, at=b.NOW - timedelta(hours=1)), ha_state="started"),
            id="ha-keeps-it",
        ),
    ],
)
def test_home_is_forgotten(source: PlanInput) -> None:
    plan = audited(source)

    assert (plan.actions, plan.drains) == ((), ())
    assert [note.node for note in plan.journal_notes if isinstance(note, Home)] == [None]


@pytest.mark.parametrize(
    "doubt", [{"complete": False}, {"quorate": Known(False)}, {"skipped": 1}], ids=str
)
def test_empty_node_is_not_drained_in_doubt(doubt: dict[str, Any]) -> None:
    assert audited(seen(cluster(), **doubt)).drains[0].state is DrainState.UNKNOWN


def test_expected_time_follows_the_measured_speed() -> None:
    source = cluster(ours(volume=LOCAL))
    history = replace(source.history, drains=DrainHistory(durations=((5 * GIB, 700),)))

    (drain,) = audited(replace(source, history=history)).drains

    assert (drain.copy_bytes, drain.expected_s) == (5 * GIB, 700)


@pytest.mark.parametrize(
    ("planned_for", "real", "code"),
    [
        (cluster(ours()), cluster(ours(), orders=[replace(DRAIN, node=b.PVE2)]), "drained"),
        (cluster(ours()), cluster(ours(), theirs(gib=31, node=b.PVE2)), "overfull"),
        (cluster(ours()), cluster(HA), "ha-managed"),
        (
            cluster(ours(), ours("db", 10001)),
            in_web(cluster(ours(), ours("db", 10001))),
            "own-guest",
        ),
        (cluster(theirs(), orders=[INCLUDED]), cluster(theirs()), "not-ours"),
        (cluster(theirs(), orders=[INCLUDED]), STAYS["does not manage"], "not-ours"),
        (cluster(HA), cluster(HA, orders=[]), "ha-mode"),
        (cluster(HA), STAYS["old may not move"], "ha-mode"),
        (cluster(HA), STAYS["PVE HA will restart web"], "ha-mode"),
    ],
)
def test_audit_refuses_a_plan_for_another_cluster(
    planned_for: PlanInput, real: PlanInput, code: str
) -> None:
    assert [found.code for found in audit(real, audited(planned_for))] == [f"audit-{code}"]


def test_container_returns_after_the_guests_of_ha() -> None:
    of_ha = ours(kind=CT, node=b.PVE2, ha_state="started")
    other = ours(vmid=10001, index=2, kind=CT, node=b.PVE2)
    source = cluster(of_ha, other, orders=[], change_policy=b.ALLOW_ALL_CHANGES)
    homes = {
        one.vmid: replace(HOME, vmid=one.vmid, hardware_id=config_of(one).hardware_id)
        for one in (of_ha, other)
    }

    plan = audited(
        replace(source, history=replace(source.history, drains=DrainHistory(homes=homes)))
    )

    assert (plan.actions, plan.drains[0].guests[1].message) == (
        (),
        "The guests of PVE HA move first, and this guest afterwards.",
    )


@pytest.mark.parametrize("firewall", ["0", "1"])
def test_tracked_connections_move_with_a_vm_behind_a_firewall(firewall: str) -> None:
    source = cluster(b.guest(config=b.config(b.mark(), nics=[b.nic(firewall=firewall)])))

    (planned,) = audited(
        seen(source, migrations={b.WEB_VMID: Known(MigrationCheck(has_conntrack=True))})
    ).actions

    assert call_for(planned.action).params.get("with-conntrack-state", 0) == int(firewall)


@pytest.mark.parametrize("listed", [frozenset(), frozenset({b.PVE1})], ids=["order", "manifest"])
def test_drain_is_declared_only_if_the_manifest_lists_the_node(listed: Any) -> None:
    source = cluster()
    desired = replace(source.desired, cluster=replace(source.desired.cluster, maintenance=listed))

    (drain,) = audited(replace(source, desired=desired)).drains

    assert drain.is_declared == bool(listed)
