"""The audit refuses to remove a guest too early, or without a backup of this very guest."""

from dataclasses import replace
from datetime import timedelta

from qlop.model.action.action import (
    ConfigureGuest,
    DestroyGuest,
    ProtectBackup,
    ShutdownGuest,
    StartGuest,
)
from qlop.model.archives.archives import Verification
from qlop.model.desired.manifest_files import ManifestReads
from qlop.model.desired.site_policy import Prune, Pruning
from qlop.model.desired.state import DesiredDisk
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.impact import Impact
from qlop.model.history.uptime import Heartbeat, Run
from qlop.model.observed.state import BackupContent
from qlop.model.orders.orders import Undelete
from qlop.model.reading import Known
from tests import builders as b
from tests.cycle.safety.cases import (
    OFF,
    UNREAD,
    A,
    B,
    Case,
    assert_refusals,
    order,
    step,
    vm,
    want,
)

WEEK_AGO = b.NOW - timedelta(days=7)
TOMBSTONE = b.tombstone(at=WEEK_AGO, hardware_id=f"uuid:{A}")


def saved(backup, guest=None, *, is_protected=True):
    backup = replace(backup, is_protected=is_protected)
    content = Known(
        BackupContent(kind=GuestKind.VM, config=(guest or vm()).config.value, node=None)
    )
    return {
        "last": {"requires": {"power": OFF, "backup": backup}},
        "observed": {
            "backups": {A: Known((backup,))},
            "backup_contents": {backup.volume: content},
        },
    }


DESTROY = Case(
    steps=[step(DestroyGuest, impact=Impact.DATA_LOSS)],
    guests=[vm(A, OFF)],
    wants=[],
    policy={"prune": Pruning(mode=Prune.DESTROY)},
    history={"tombstones": {A: TOMBSTONE}},
).but(**saved(b.backup()))
JUST_REMOVED = {"reads": ManifestReads(last_at=b.NOW, changed_at=b.NOW, steady_since=b.NOW)}
CLOCK_JUMPED = Run(
    first=Heartbeat(at=b.NOW, uptime=timedelta()), last=Heartbeat(at=b.NOW, uptime=timedelta())
)


def test_guest_is_removed_only_when_nothing_is_in_doubt():
    assert_refusals(
        removed_guest=DESTROY,
        clocks_disagree=DESTROY.but("clock", source={"cluster_ahead": timedelta(hours=1)}),
        qlop_did_not_run_for_the_grace_period=DESTROY.but(
            "grace", history={**DESTROY.history, "runs": (CLOCK_JUMPED,)}
        ),
        tombstone_of_another_replica=DESTROY.but(
            "other-tombstone", history={"tombstones": {A: replace(TOMBSTONE, index=2)}}
        ),
        tombstone_of_other_hardware=DESTROY.but(
            "other-tombstone",
            history={"tombstones": {A: replace(TOMBSTONE, hardware_id="uuid:x")}},
        ),
        undelete_has_ended=DESTROY.but(orders=[order(Undelete, until=b.NOW)]),
        unread_guest=DESTROY.but("no-tombstone not-ours running", guests=[b.guest(config=UNREAD)]),
        no_precondition=DESTROY.but("no-backup not-ours running", last={"precondition": None}),
        verified_backup=DESTROY.but(**saved(b.backup(verification=Verification.GOOD))),
        backup_from_before_the_tombstone=DESTROY.but(
            "no-backup", **saved(b.backup(taken_at=WEEK_AGO))
        ),
        backup_of_another_guest=DESTROY.but("no-backup", **saved(b.backup(), vm(B))),
        backup_is_unread=DESTROY.but(
            "no-backup", observed={**DESTROY.observed, "backup_contents": {}}
        ),
        backup_is_gone=DESTROY.but("no-backup", observed={**DESTROY.observed, "backups": {}}),
        after_another_action=DESTROY.but(
            "prune", steps=[step(ConfigureGuest), *DESTROY.steps], policy={}
        ),
        removal_is_not_confirmed=DESTROY.but("removal", source=JUST_REMOVED),
        shutdown_before_it_is_confirmed=DESTROY.but(
            "removal", source=JUST_REMOVED, steps=[step(ShutdownGuest)]
        ),
        shutdown_of_a_wanted_guest=Case(steps=[step(ShutdownGuest)], source=JUST_REMOVED),
        other_action_before_it_is_confirmed=DESTROY.but(
            source=JUST_REMOVED, steps=[step(ConfigureGuest)]
        ),
        harmless_action_while_the_clocks_disagree=Case(
            steps=[step(StartGuest)], source={"cluster_ahead": timedelta(hours=1)}
        ),
    )


def test_last_backup_of_a_removed_guest_is_protected_first():
    unprotected = DESTROY.but("last-backup", **saved(b.backup(), is_protected=False))

    def after(volume, *, protected=True):
        protect = step(ProtectBackup, volume=volume, holder=b.PVE1, protected=protected)
        (first,) = DESTROY.but(steps=[protect]).built()[1].actions
        return {"steps": [protect, *unprotected.steps], "last": {"after": (first.id,)}}

    volume = b.backup().volume
    assert_refusals(
        unprotected=unprotected,
        protected_first=unprotected.but(**after(volume)),
        other_backup=unprotected.but("last-backup", **after("nas:other")),
        end_of_protection=unprotected.but("last-backup", **after(volume, protected=False)),
    )


THEN = f"0:{A},1:{B}"
DATA = DesiredDisk(slot="scsi1", storage=b.NAS, size_bytes=1, persistent=True)
WITH_DATA = (want(disks=(DATA,)),)


def pair(old=None, new=None):
    return [
        vm(A, OFF, **{"next_build": "x", "moved_disks": ("scsi1",)} | (old or {})),
        vm(B, **{"generation": 1, "disks": ["scsi1"]} | (new or {})),
    ]


def replaced(expected, guests, wants=WITH_DATA):
    return DESTROY.but(expected, guests=guests, wants=wants, **saved(b.backup(), guests[0]))


def test_guest_of_a_wanted_replica_is_destroyed_only_after_its_replacement():
    assert_refusals(
        replaced=replaced("", pair()),
        replaced_by_the_line=replaced("", pair({"generation": 2}, {"line": THEN})),
        not_marked=replaced("wanted", pair({"next_build": ""})),
        no_successor=replaced("wanted", pair({"moved_disks": ()})[:1]),
        successor_is_gone=replaced("wanted", pair({"moved_disks": (), "line": THEN})[:1]),
        still_in_use=replaced("wanted", pair({"moved_disks": (), "line": f"0:{A}"})),
        disk_has_not_left=replaced("wanted", pair({"disks": ["scsi1"]})),
        disk_has_not_arrived=replaced("wanted", pair(new={"disks": []})),
        disk_is_no_longer_wanted=replaced(
            "", pair(new={"disks": []}), [want(), want("db", disks=(DATA,))]
        ),
        not_ours=replaced("not-ours wanted", pair({"cluster": "lab"})),
    )


def test_line_for_surplus_replicas_needs_a_replica_that_stays():
    line = {"prune": Pruning(surplus_replicas={want().service: Prune.DESTROY})}
    kept = {"prune": Pruning(mode=Prune.STOP, surplus_replicas={want().service: Prune.STOP})}
    shutdown = Case(steps=[step(ShutdownGuest)], guests=[vm(A)], wants=[], policy=kept)

    assert_refusals(
        destruction_without_the_manifest=DESTROY.but("prune", policy=line),
        shutdown_by_the_general_mode=shutdown,
        shutdown_without_the_manifest=shutdown.but("prune", policy=line),
    )
