"""A live move needs a node with the processor flags that the running VM can use."""

from dataclasses import replace

import pytest

from qlop.features.drain.plan.maintenance_step import step_of
from qlop.features.drain.show.drain import step_lines
from qlop.model.action.action import ShutdownGuest
from qlop.model.guest.guest import GuestKind, MigrationMode, Power
from qlop.model.ids import OrderId
from qlop.model.observed.migration import MigrationCheck, NodeLimits, StrictRule
from qlop.model.observed.node_offers import Cpu, NodeOffers, Site
from qlop.model.orders.orders import Approve
from qlop.model.reading import Known
from qlop.model.text.line import plain
from qlop.rules.ownership.marks import config_of
from tests import builders as b
from tests.features.drain.plan.clusters import DRAIN, HEAD, audited, cluster, ours, targets, theirs
from tests.features.drain.plan.test_balance import BIG, asked
from tests.features.drain.plan.test_drain import seen
from tests.features.drain.plan.test_refusals import REASONS

OLD = "fpu vmx popcnt pni sse4_1 sse4_2 ssse3"
NEW = f"{OLD} aes avx avx2 bmi1 bmi2 f16c fma abm movbe xsave"
NEWEST = f"{NEW} avx512f"
NOT_FOR_GUESTS = (
    "constant_tsc art nopl xtopology cpuid_fault monitor smx est sdbg dca x2apic epb invpcid_single"
    " pti ssbd ibrs ibpb stibp ibrs_enhanced tpr_shadow vnmi ept_ad sgx tme dtherm ida hwp ospke ht"
    " md_clear flush_l1d arch_capabilities ibpb_exit_to_user user_shstk sev sme avic x2avic cpb"
)
HOST = {"cpu": {"cputype": "host"}}
V2 = {"cpu": {"cputype": "x86-64-v2"}}
V3 = {"cpu": {"cputype": "x86-64-v3"}}
WEB = b.WEB_VMID


def vm(options=HOST, running=None, guest=None):
    guest = guest or ours()
    have = config_of(guest)
    have = replace(have, options={**have.options, **options})
    if running is not None:
        have = replace(have, pending=frozenset({"cpu"}), running=b.config(options=running))
    return replace(guest, config=Known(have))


def with_flags(source, *flags):
    """Give pve1, pve2 and pve3 these flags. None: the node has not answered."""
    cpus = {
        node: Cpu(flags=frozenset(text.split()), sockets=1, has_kvm=True)
        for node, text in zip((b.PVE1, b.PVE2, b.PVE3), flags, strict=True)
        if text is not None
    }
    return seen(source, offers=NodeOffers(site=Site(cpus=cpus)))


@pytest.mark.parametrize("reason", ["drain", "placement"])
@pytest.mark.parametrize(
    ("guest", "flags", "target"),
    [
        pytest.param(vm(), (NEW, OLD, NEW), b.PVE3, id="host"),
        pytest.param(vm({"cpu": {"cputype": "max"}}), (NEW, OLD, NEW), b.PVE3, id="max"),
        pytest.param(vm(V2, HOST), (NEW, OLD, NEW), b.PVE3, id="still-runs-as-host"),
        pytest.param(vm(V2, V3), (NEW, OLD, NEW), b.PVE3, id="still-runs-as-v3"),
        pytest.param(vm(HOST, V2), (NEW, OLD, NEW), b.PVE2, id="host-is-only-pending"),
        pytest.param(vm(HOST, {}), (NEW, OLD, NEW), b.PVE2, id="runs-with-the-default"),
        pytest.param(vm({**HOST, "kvm": "0"}), (NEW, OLD, NEW), b.PVE2, id="emulated"),
        pytest.param(vm(guest=ours(power=Power.STOPPED)), (NEW, OLD, NEW), b.PVE2, id="stopped"),
        pytest.param(
            vm({"cpu": {"cputype": "host", "flags": "-aes"}}),
            (f"{OLD} aes", OLD, OLD),
            b.PVE2,
            id="flag-is-turned-off",
        ),
        pytest.param(vm(), (f"{NEW} {NOT_FOR_GUESTS}", NEW, NEW), b.PVE2, id="other-firmware"),
        pytest.param(vm(), (None, OLD, OLD), b.PVE2, id="own-node-unread"),
        pytest.param(vm(), (NEW, OLD, None), b.PVE3, id="target-unread"),
        pytest.param(vm(), (NEW, OLD, ""), b.PVE3, id="target-without-flags"),
        pytest.param(vm(), (NEW, None, NEW), b.PVE3, id="known-before-unread"),
    ],
)
def test_vm_moves_without_a_question_to_a_node_that_suits_it(reason, guest, flags, target):
    plan = audited(with_flags(cluster(guest, **REASONS[reason]), *flags))

    assert (targets(plan), plan.awaiting_approval) == ({WEB: target}, ())


@pytest.mark.parametrize("reason", ["drain", "placement"])
@pytest.mark.parametrize("guest", [vm(), vm(V2, HOST)], ids=["host", "still-runs-as-host"])
def test_vm_is_shut_down_only_after_an_approval(reason, guest):
    source = with_flags(cluster(guest, **REASONS[reason]), NEW, OLD, OLD)
    plan = audited(source)
    (request,) = plan.awaiting_approval
    assert (plan.actions, "lacks abm, aes, avx" in request.reason) == ((), True)
    approval = Approve(id=OrderId("a"), action=request.id, **HEAD)
    orders = [*REASONS[reason]["orders"], approval]

    approved = cluster(guest, **{**REASONS[reason], "orders": orders})

    first = audited(with_flags(approved, NEW, OLD, OLD)).actions[0]
    assert isinstance(first.action, ShutdownGuest)


def test_container_asks_for_no_processor():
    assert not audited(cluster(ours(kind=GuestKind.CONTAINER))).questions.cpus


def test_larger_guest_leaves_the_only_suitable_node_to_the_vm():
    guests = (vm(guest=ours(gib=14)), ours("db", 10001, gib=16), theirs(node=b.PVE3))

    plan = audited(with_flags(cluster(*guests), NEW, NEW, OLD))

    assert [(move.target, move.mode) for move in plan.drains[0].guests] == [
        (b.PVE2, MigrationMode.ONLINE),
        (b.PVE3, MigrationMode.ONLINE),
    ]


def test_vm_restarts_if_the_suitable_node_is_full():
    source = cluster(vm(guest=ours(gib=14)), theirs(gib=24, node=b.PVE2))

    (move,) = audited(with_flags(source, NEW, NEW, OLD)).drains[0].guests

    assert (move.target, move.mode) == (b.PVE3, MigrationMode.RESTART)


def test_drain_prefers_the_node_from_which_the_vm_can_return_live():
    assert targets(audited(with_flags(cluster(vm()), NEW, NEWEST, NEW))) == {WEB: b.PVE3}


@pytest.mark.parametrize(
    ("flags", "moved"), [((NEW, OLD, NEW), {WEB: b.PVE3}), ((NEW, OLD, OLD), {})]
)
def test_rebalancing_restarts_no_vm(flags, moved):
    plan = audited(with_flags(asked(vm(guest=ours(gib=8)), BIG), *flags))

    assert (targets(plan), plan.awaiting_approval) == (moved, ())


def test_unmanaged_vm_gets_no_command_for_a_live_move():
    (move,) = audited(with_flags(cluster(vm(guest=theirs())), NEW, OLD, OLD)).drains[0].guests

    assert move.remedy == "Shut it down in PVE. Start it again when it has moved."


@pytest.mark.parametrize(
    ("allowed", "priorities", "is_held"),
    [(None, {}, True), ({b.PVE1, b.PVE3}, {}, False), (None, {b.PVE3: 0}, False)],
)
def test_pve_ha_gets_no_choice_of_a_lesser_processor(allowed, priorities, is_held):
    rule = StrictRule(name="r", nodes=frozenset(allowed)) if allowed else None
    source = seen(
        with_flags(cluster(vm(guest=ours(ha_state="started"))), NEW, OLD, NEW),
        migrations={WEB: Known(MigrationCheck(rule=rule))},
        node_limits=NodeLimits(priorities={WEB: priorities}),
    )

    plan = audited(source)

    assert bool(plan.on_objects) is not is_held
    assert (f"ha-manager migrate vm:{WEB} pve3" in plan.drains[0].guests[0].remedy) is is_held


@pytest.mark.parametrize(("others", "is_restarted"), [(NEW, False), (NEWEST, True), (OLD, False)])
def test_maintenance_shows_and_covers_a_restart_on_the_way_back(others, is_restarted):
    source = with_flags(cluster(vm(), orders=[DRAIN]), NEW, others, others)
    step = step_of(source, audited(source), b.PVE1)
    back = replace(step.guests[0], target=b.PVE1, mode=MigrationMode.RESTART)

    assert ("on the way back" in plain(step_lines([step]))) is is_restarted
    assert step.has_shown(back) is (others != NEW)
    assert not step.has_shown(replace(back, pending_digest="new"))
    assert step.has_shown(replace(back, target=b.PVE2)) is (others == OLD)


@pytest.mark.parametrize("has_node_ssh", [False, True])
@pytest.mark.parametrize(
    ("flags", "lock"),
    [((NEW, OLD, OLD), ""), ((NEW, OLD, NEW), ""), ((NEW, OLD, NEW), "backup")],
    ids=["no-node-suits", "one-node-suits", "held-for-another-reason"],
)
def test_other_guest_of_pve_ha_waits_for_the_vm_that_the_mode_could_crash(
    flags, lock, has_node_ssh
):
    guests = (vm(guest=ours(ha_state="started", lock=lock)), ours("db", 10001, ha_state="started"))

    plan = audited(replace(with_flags(cluster(*guests), *flags), has_node_ssh=has_node_ssh))

    endangered, other = plan.drains[0].guests
    assert not plan.on_objects
    assert "Do not enable the maintenance mode" in other.message
    assert other.remedy.startswith("First follow the steps for web.")
    assert "node-maintenance" not in endangered.remedy
    assert ("Do not enable" in endangered.message) is (flags[2] == OLD)


def test_locked_vm_that_its_rule_keeps_from_a_lesser_processor_does_not_forbid_the_mode():
    guests = (
        vm(guest=ours(ha_state="started", lock="backup")),
        ours("db", 10001, ha_state="started"),
    )
    limits = NodeLimits(strict={WEB: StrictRule(name="r", nodes=frozenset({b.PVE1, b.PVE3}))})

    plan = audited(seen(with_flags(cluster(*guests), NEW, OLD, NEW), node_limits=limits))

    assert "Do not enable" not in plan.drains[0].guests[1].message


@pytest.mark.parametrize(("others", "is_told"), [(NEW, False), (NEWEST, True), (OLD, False)])
def test_drain_tells_of_a_restart_on_the_way_back(others, is_told):
    (move,) = audited(with_flags(cluster(vm()), NEW, others, others)).drains[0].guests

    assert ("Its way back needs a restart" in move.message) is is_told
