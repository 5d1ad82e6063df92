"""A guest is migrated only if its manifest forbids its node, and if the migration is possible."""

from dataclasses import replace

import pytest

from qlop.cycle.planner import planner
from qlop.model.action.action import MigrateGuest
from qlop.model.action.verb import Verb
from qlop.model.desired.change_policy import ChangePolicy
from qlop.model.desired.state import DesiredGuest, Placement
from qlop.model.guest.guest import Disk, GuestKind, MigrationMode, Power
from qlop.model.guest.impact import Impact
from qlop.model.history.records import History, Inflight
from qlop.model.ids import GuestName, NodeName, ServiceName, StorageId
from qlop.model.observed.node import ObservedNode, ObservedStorage
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import Plan
from qlop.model.reading import Unknown
from qlop.model.units import GIB
from qlop.model.verdict import Hold
from tests import builders as b
from tests.adapters.journal.records import intended
from tests.cycle.planner import planning

CT = GuestKind.CONTAINER
DB = ServiceName("db")
NOT_ON_PVE1 = Placement(allowed=frozenset({b.PVE2, b.PVE3}))
ONLY_PVE2 = Placement(allowed=frozenset({b.PVE2}))
ISO_STORE = StorageId("local")
SHARED_DISK = b.disk()
LOCAL_DISK = b.disk(volume="local-lvm:vm-10000-disk-0", size_gib=32)


def want_on(
    placement: Placement = NOT_ON_PVE1, change_policy: ChangePolicy = b.DEFAULT_CHANGE_POLICY
) -> DesiredGuest:
    return b.desired_guest(placement=placement, change_policy=change_policy)


def guest_on_pve1(*disks: Disk, power: Power = Power.RUNNING, ha_state: str = "") -> ObservedGuest:
    config = b.config(b.mark(), disks=disks)
    return b.guest(power=power, ha_state=ha_state, config=config)


def container(*disks: Disk, power: Power = Power.RUNNING) -> ObservedGuest:
    config = b.config(b.container_mark(), nics=[b.container_nic()], disks=disks)
    return b.guest(kind=CT, power=power, config=config)


def migrate_action(
    mode: MigrationMode,
    *,
    kind: GuestKind = GuestKind.VM,
    local: bool = False,
    target: NodeName = b.PVE2,
) -> MigrateGuest:
    return MigrateGuest(
        subject=GuestName("web"),
        vmid=b.WEB_VMID,
        kind=kind,
        node=b.PVE1,
        target=target,
        mode=mode,
        with_local_disks=local,
        grace_s=120,
    )


@pytest.mark.parametrize(
    ("want", "have", "actions"),
    [
        pytest.param(want_on(Placement()), guest_on_pve1(), (), id="all-nodes-allowed"),
        pytest.param(want_on(Placement(allowed=frozenset({b.PVE1}))), guest_on_pve1(), (), id="node-allowed"),
        pytest.param(want_on(Placement(preferred=(b.PVE3,))), guest_on_pve1(), (), id="other-node-preferred"),
        pytest.param(want_on(), guest_on_pve1(SHARED_DISK), (migrate_action(MigrationMode.ONLINE),), id="live"),
        pytest.param(want_on(), guest_on_pve1(LOCAL_DISK), (migrate_action(MigrationMode.ONLINE, local=True),),
                     id="live-with-local-disks"),
        pytest.param(
            replace(want_on(), power=Power.STOPPED),
            guest_on_pve1(power=Power.STOPPED),
            (migrate_action(MigrationMode.OFFLINE),),
            id="stopped",
        ),
        pytest.param(want_on(), guest_on_pve1(power=Power.PAUSED),
                     (migrate_action(MigrationMode.ONLINE), planning.RESUME), id="paused"),
        pytest.param(
            replace(want_on(change_policy=b.ALLOW_ALL_CHANGES), kind=CT),
            container(),
            (migrate_action(MigrationMode.RESTART, kind=CT),),
            id="container-restarts-if-allowed",
        ),
    ],
)  # fmt: skip
def test_guest_on_a_forbidden_node_is_migrated(
    want: DesiredGuest, have: ObservedGuest, actions: tuple[object, ...]
) -> None:
    assert planning.actions(planning.plan_one(want, have)) == actions


def iso(volume: str = "local:iso/debian.iso") -> Disk:
    return b.disk("ide2", volume=volume, size_gib=None, media="cdrom")


@pytest.mark.parametrize(
    ("want", "have", "hold", "message"),
    [
        pytest.param(want_on(), guest_on_pve1(ha_state="started"), Hold.HA_MANAGED,
                     "but PVE HA controls its placement", id="ha"),
        pytest.param(want_on(), guest_on_pve1(power=Power.UNKNOWN), Hold.POWER_UNKNOWN,
                     "it is unknown whether it is running", id="power-unknown"),
        pytest.param(replace(want_on(), kind=CT), container(), Hold.APPROVAL,
                     "Waiting for an approval to migrate the guest (impact: downtime)", id="container"),
        pytest.param(want_on(), guest_on_pve1(iso()), Hold.UNSUPPORTED_CHANGE,
                     "The guest can't be moved: ide2 contains local:iso/debian.iso, which exists on pve1 only",
                     id="iso-on-local-storage"),
        pytest.param(replace(want_on(), kind=CT), container(b.disk("mp0", volume="/srv/x")),
                     Hold.UNSUPPORTED_CHANGE, "The guest can't be moved: mp0 is a directory or device of pve1 (/srv/x)",
                     id="bind-mount"),
        pytest.param(want_on(ONLY_PVE2), guest_on_pve1(b.disk(volume="zfs:vm-10000-disk-0")),
                     Hold.NO_STORAGE, "pve2 has no active storage zfs", id="storage-missing-on-target"),
        pytest.param(want_on(ONLY_PVE2), guest_on_pve1(replace(LOCAL_DISK, size_bytes=2000 * GIB)),
                     Hold.NO_CAPACITY, "pve2 does not have enough space on local-lvm",
                     id="storage-full-on-target"),
    ],
)  # fmt: skip
def test_guest_that_can_not_be_migrated_is_held(
    want: DesiredGuest, have: ObservedGuest, hold: Hold, message: str
) -> None:
    plan = planning.plan_one(want, have)

    assert plan.on_guests == ()
    assert planning.held(plan).reason is hold
    assert message in planning.held(plan).message


@pytest.mark.parametrize(
    "disk",
    [
        pytest.param(iso("nas:iso/debian.iso"), id="iso-on-shared-storage"),
        pytest.param(iso("none"), id="empty-drive"),
        pytest.param(b.disk("mp0", volume="/srv/x", shared="1"), id="path-on-all-nodes"),
        pytest.param(
            b.disk("ide2", volume="local-lvm:vm-10000-cloudinit", media="cdrom"),
            id="cloud-init-drive",
        ),
    ],
)
def test_disk_does_not_prevent_a_migration(disk: Disk) -> None:
    assert planning.verbs(planning.plan_one(want_on(), guest_on_pve1(disk))) == ("migrate",)


def test_migration_of_a_container_counts_as_downtime() -> None:
    want = replace(want_on(change_policy=b.ALLOW_ALL_CHANGES), kind=CT)

    plan = planning.plan_of(b.desired(want, max_unavailable=0), b.observed(container()))

    assert planning.held(plan).reason is Hold.BUDGET
    (planned,) = planning.plan_one(want, container()).actions
    assert planned.impact is Impact.DOWNTIME


def test_live_migration_uses_the_queues_of_both_nodes() -> None:
    (planned,) = planning.plan_one(want_on(), guest_on_pve1()).on_guests

    assert planned.queues == ("node:pve1", "node:pve2", "migration:pve1", "migration:pve2")
    assert planned.precondition == planning.precondition(b.mark(), Power.RUNNING)
    assert planned.reason == "the guest is on pve1, which is not an allowed node (pve2, pve3)"


def db_here(node: NodeName = b.PVE1, vmid: int = 10001) -> ObservedGuest:
    return b.guest(vmid, name="db", node=node, config=b.config(b.mark("db", 1, vmid)))


APART_FROM_WEB = Placement(apart_from=frozenset({b.WEB}))
APART_FROM_DB = Placement(apart_from=frozenset({DB}))


@pytest.mark.parametrize(
    ("web", "db"),
    [
        pytest.param(Placement(), APART_FROM_WEB, id="declared-by-db"),
        pytest.param(APART_FROM_DB, Placement(), id="declared-by-web"),
        pytest.param(APART_FROM_DB, APART_FROM_WEB, id="declared-by-both"),
    ],
)
def test_one_of_two_services_that_must_be_apart_is_migrated(web: Placement, db: Placement) -> None:
    want = b.desired(
        b.desired_guest(placement=web), b.desired_guest("db", placement=db, memory_bytes=GIB)
    )

    plan = planning.plan_of(want, b.observed(b.guest(), db_here()))

    assert planning.actions(plan) == (migrate_action(MigrationMode.ONLINE, target=b.PVE2),)
    assert plan.on_guests[0].reason == "the guest is on pve1 together with db (apartFrom)"


STOPPED = Power.STOPPED


@pytest.mark.parametrize(
    ("wanted", "present", "expected"),
    [
        pytest.param({}, {}, ["web"], id="later-name"),
        pytest.param({"power": STOPPED}, {"power": STOPPED}, ["db"], id="stopped"),
        pytest.param({}, {"power": STOPPED}, ["web"], id="only-off-for-a-moment"),
        pytest.param({"power": STOPPED}, {}, ["web"], id="not-stopped-yet"),
        pytest.param({}, {"lock": "backup"}, ["web"], id="in-a-backup"),
        pytest.param({}, {"lock": "migrate"}, [], id="is-moving"),
        pytest.param({"placement": NOT_ON_PVE1}, {"lock": "backup"}, [], id="has-to-leave"),
    ],
)
def test_state_of_the_other_guest_decides_who_moves(wanted, present, expected) -> None:
    want = b.desired(b.desired_guest(placement=APART_FROM_DB), b.desired_guest("db", **wanted))

    plan = planning.plan_of(want, b.observed(b.guest(), replace(db_here(), **present)))

    assert moved(plan) == expected


@pytest.mark.parametrize(
    ("present", "expected"),
    [
        pytest.param({"power": Power.SUSPENDED}, ["db"], id="hibernated"),
        pytest.param({"ha_state": "started"}, ["db"], id="placed-by-ha"),
        pytest.param({"power": Power.UNKNOWN}, [], id="unknown-for-a-moment"),
        pytest.param({"lock": "backup"}, [], id="in-a-backup"),
    ],
)
def test_other_guest_moves_only_for_a_lasting_obstacle(present, expected) -> None:
    want = b.desired(b.desired_guest(placement=APART_FROM_DB), b.desired_guest("db"))

    plan = planning.plan_of(want, b.observed(replace(b.guest(), **present), db_here()))

    assert moved(plan) == expected


@pytest.mark.parametrize(("verb", "expected"), [(Verb.MIGRATE, []), (Verb.REBOOT, ["web"])])
def test_running_move_of_the_other_guest_is_enough(verb: Verb, expected: list[str]) -> None:
    want = b.desired(b.desired_guest(placement=APART_FROM_DB), b.desired_guest("db"))
    running = replace(intended(0, verb), subject="db", service=DB, index=1, vmid=10001)
    history = History(inflight={GuestName("db"): Inflight(intended=running)})

    plan = planner.plan(b.plan_input(want, b.observed(b.guest(), db_here()), history))

    assert moved(plan) == expected


def moved(plan: Plan) -> list[str]:
    actions = (planned.action for planned in plan.on_guests)
    return [action.subject for action in actions if isinstance(action, MigrateGuest)]


def test_guest_is_migrated_to_a_node_without_the_other_service() -> None:
    want = b.desired(
        b.desired_guest(placement=APART_FROM_DB),
        b.desired_guest("db", 1, name="db-1"),
        b.desired_guest("db", 2, name="db-2"),
    )
    second = b.guest(10002, name="db-2", node=b.PVE2, config=b.config(b.mark("db", 2, 10002)))

    plan = planning.plan_of(want, b.observed(b.guest(), db_here(), second))

    assert planning.actions(plan) == (migrate_action(MigrationMode.ONLINE, target=b.PVE3),)


def test_services_on_different_nodes_are_not_migrated() -> None:
    want = b.desired(b.desired_guest(placement=APART_FROM_DB), b.desired_guest("db"))

    plan = planning.plan_of(want, b.observed(b.guest(), db_here(b.PVE2)))

    assert plan.on_guests == ()


def nodes(**memory_gib: int) -> list[ObservedNode]:
    return [b.node(NodeName(name), memory_bytes=gib * GIB) for name, gib in memory_gib.items()]


def test_memory_of_a_migrating_guest_stays_reserved_on_its_old_node() -> None:
    """Node pve1 has memory for one guest. The guest on it is about to leave."""
    want = b.desired(
        b.desired_guest(placement=ONLY_PVE2, memory_bytes=8 * GIB),
        b.desired_guest(
            "db", placement=Placement(allowed=frozenset({b.PVE1})), memory_bytes=8 * GIB
        ),
    )
    have = b.observed(b.guest(), nodes=nodes(pve1=10, pve2=10))

    plan = planning.plan_of(want, have)

    assert planning.answer(plan, "web") == ("migrate",)
    assert planning.answer(plan, "db") is Hold.NO_CAPACITY


def test_migration_reserves_memory_on_the_target_node() -> None:
    want = b.desired(
        b.desired_guest(placement=ONLY_PVE2, memory_bytes=8 * GIB),
        b.desired_guest("db", placement=ONLY_PVE2, memory_bytes=8 * GIB),
    )
    have = b.observed(b.guest(), db_here(), nodes=nodes(pve1=20, pve2=10))

    plan = planning.plan_of(want, have)

    assert planning.answer(plan, "db") == ("migrate",)
    assert planning.answer(plan, "web") is Hold.NO_CAPACITY


def test_migration_reserves_space_on_the_target_storage() -> None:
    want = b.desired(want_on(ONLY_PVE2), b.desired_guest("db", placement=ONLY_PVE2))
    big = replace(LOCAL_DISK, size_bytes=500 * GIB)
    other = b.guest(10001, name="db", config=b.config(b.mark("db", 1, 10001), disks=[big]))

    plan = planning.plan_of(want, b.observed(guest_on_pve1(big), other))

    assert planning.answer(plan, "db") == ("migrate",)
    assert planning.answer(plan, "web") is Hold.NO_CAPACITY


def test_stopped_guest_is_migrated_to_a_node_without_free_memory() -> None:
    want = b.desired_guest(placement=ONLY_PVE2, power=Power.STOPPED, memory_bytes=64 * GIB)

    plan = planning.plan_one(want, guest_on_pve1(power=Power.STOPPED))

    assert planning.verbs(plan) == ("migrate",)


def iso_store(*, shared: bool) -> tuple[ObservedStorage, ...]:
    return tuple(
        ObservedStorage(
            storage=ISO_STORE,
            node=node,
            shared=shared,
            active=True,
            content=frozenset({"iso"}),
            plugin="dir",
        )
        for node in b.NODES
    )


@pytest.mark.parametrize(("shared", "verbs"), [(True, ("migrate",)), (False, ())])
def test_iso_prevents_a_migration_only_on_local_storage(
    verbs: tuple[str, ...], *, shared: bool
) -> None:
    have = b.observed(guest_on_pve1(iso()), stores=[*b.storages(), *iso_store(shared=shared)])

    assert planning.verbs(planning.plan_of(b.desired(want_on()), have)) == verbs


def test_no_guest_is_migrated_while_another_is_unreadable() -> None:
    unread = b.guest(555, config=Unknown("no answer"))

    plan = planning.plan_of(b.desired(want_on()), b.observed(guest_on_pve1(), unread))

    assert plan.on_guests == ()
    assert planning.held(plan).reason is Hold.CONFIG_UNREAD
