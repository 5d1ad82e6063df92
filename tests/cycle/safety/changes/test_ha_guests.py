"""No action works against PVE HA, or on a guest in the HA of somebody else."""

from dataclasses import replace

from qlop.cycle.safety.changes.ha_guests import check_ha_guests
from qlop.model.action.action import (
    ConfigureGuest,
    MigrateGuest,
    RebootGuest,
    RollbackSnapshot,
    ShutdownGuest,
    StartGuest,
)
from qlop.model.cluster.cluster_object import ObservedObject, ObservedObjects, mark_text
from qlop.model.guest.guest import GuestKind, MigrationMode, Power
from qlop.model.guest.owner_mark import signed_description
from qlop.model.observed.ha_objects import resource_of
from qlop.model.observed.ha_services import HaServices
from qlop.model.observed.replication import ReplicationJob
from qlop.model.plan.plan import Plan
from qlop.model.reading import Known
from qlop.model.subject import SubjectKind
from tests import builders as b
from tests.cycle.safety.backups import listed
from tests.cycle.safety.one_action import on_guest, seen, table


def in_ha(state, now=Power.RUNNING, *, is_own=True, requested="started", **declared):
    """Return an input whose guest has the state ``state`` in PVE HA, and the power ``now``."""
    guest = replace(b.guest(power=now), ha_state=state)
    want = b.desired_guest(change_policy=b.ALLOW_ALL_CHANGES, **declared)
    source, subject = b.plan_input(b.desired(want), b.observed(guest)), resource_of(guest)
    comment = mark_text(source.desired.cluster.name, subject) if is_own else ""
    found = ObservedObject(subject=subject, options={"comment": comment, "state": requested})
    listing = ObservedObjects(read_at=b.NOW, found=Known({subject.object_id: found}))
    return seen(source, objects={**source.observed.objects, subject.kind: listing})


def replicated(target, synced_at, **more):
    job = ReplicationJob(
        id="10000-0", vmid=b.WEB_VMID, target=target, schedule="*/1", synced_at=synced_at, **more
    )
    return seen(in_ha("started"), replication=Known({b.WEB_VMID: (job,)}))


def disarmed(source):
    services = HaServices(
        is_armed=False, has_manager=True, working=frozenset(), ignores_guests=True
    )
    return seen(source, ha_services=Known(services))


START = on_guest(StartGuest)
FORCED = on_guest(ShutdownGuest, grace_s=60, force_stop=True)
GENTLE = on_guest(ShutdownGuest, grace_s=60, force_stop=False)
REBOOT = on_guest(RebootGuest, grace_s=60, applies=())
ROLLBACK = on_guest(RollbackSnapshot, snapshot="old", start=True)
MOVE = on_guest(
    MigrateGuest, target=b.PVE2, mode=MigrationMode.ONLINE, with_local_disks=True, grace_s=60
)
OF_CONTAINER = replace(FORCED, action=replace(FORCED.action, kind=GuestKind.CONTAINER))
RESTARTING_MOVE = replace(MOVE, action=replace(MOVE.action, mode=MigrationMode.RESTART))


@table(
    {
        "start": (in_ha("stopped", Power.STOPPED), START, False),
        "start in unmanaged HA": (in_ha("stopped", Power.STOPPED, is_own=False), START, True),
        "start after a crash": (in_ha("started", Power.STOPPED), START, True),
        "start in a recovery": (in_ha("recovery", Power.STOPPED), START, True),
        "start in error": (in_ha("error", Power.STOPPED), START, True),
        "forced shutdown": (in_ha("started"), FORCED, False),
        "forced shutdown of a container": (in_ha("started"), OF_CONTAINER, True),
        "move with a restart": (in_ha("started"), RESTARTING_MOVE, False),
        "shutdown in unmanaged HA": (in_ha("started", is_own=False), FORCED, True),
        "shutdown without force": (in_ha("started"), GENTLE, True),
        "the same while ignored": (in_ha("ignored"), GENTLE, False),
        "the same while disarmed": (disarmed(in_ha("started")), GENTLE, False),
        "move while disarmed": (disarmed(in_ha("freeze")), MOVE, True),
        "reboot": (in_ha("started"), REBOOT, False),
        "reboot while fenced": (in_ha("fence"), REBOOT, True),
        "rollback": (in_ha("started"), ROLLBACK, True),
        "rollback while ignored": (in_ha("ignored"), ROLLBACK, False),
        "move to a copy": (replicated(b.PVE2, b.NOW), MOVE, False),
        "move before the first copy": (replicated(b.PVE2, None), MOVE, True),
        "move after a failover": (replicated(b.PVE1, b.NOW, source=b.PVE2), MOVE, False),
        "move with a disabled job": (replicated(b.PVE2, b.NOW, is_enabled=False), MOVE, True),
        "move without jobs": (seen(in_ha("started"), replication=Known({})), MOVE, False),
        "move while jobs were not read": (in_ha("started"), MOVE, False),
        "resource is not listed": (
            listed(in_ha("started"), kind=SubjectKind.HA_RESOURCE),
            FORCED,
            True,
        ),
        "move to another node": (replicated(b.PVE3, b.NOW), MOVE, True),
    }
)
def test_action_against_pve_ha_is_refused(source, planned, expected):
    plan = Plan(revision="r1", actions=(planned,), verdicts={})
    assert any(check_ha_guests(source, plan)) is expected


def writing_line(line, power):
    """Return a write of a lineage that requires this power."""
    notes = signed_description("", b.mark(line=line))
    write = on_guest(ConfigureGuest, set={"description": notes}, digest="d1")
    return replace(write, precondition=replace(write.precondition, power=power))


OFF_IN_HA = in_ha("stopped", Power.STOPPED)


@table(
    {
        "another guest": (OFF_IN_HA, writing_line("0:10000,1:10001", Power.STOPPED), True),
        "the same guest": (OFF_IN_HA, writing_line("0:10001,1:10000", Power.STOPPED), False),
        "no lineage": (OFF_IN_HA, writing_line("", Power.STOPPED), False),
        "power is not required": (OFF_IN_HA, writing_line("0:10000,1:10001", None), False),
    }
)
def test_no_guest_takes_over_from_one_that_pve_ha_could_start(source, planned, expected):
    plan = Plan(revision="r1", actions=(planned,), verdicts={})

    assert any(check_ha_guests(source, plan)) is expected


def test_only_the_first_action_on_a_guest_is_checked():
    def refused(*actions):
        plan = Plan(revision="r1", actions=actions, verdicts={})
        return [finding.action for finding in check_ha_guests(in_ha("started"), plan)]

    assert refused(ROLLBACK, REBOOT) == [ROLLBACK.id]
    assert refused(REBOOT, ROLLBACK) == []
