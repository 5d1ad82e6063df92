"""The audit lets a backup take the place of a guest only as a person ordered it."""

from dataclasses import replace

from qlop.cycle.safety.identity.restores import is_just_restored
from qlop.model.action.action import (
    CreateGuest,
    MarkForReplacement,
    RebootGuest,
    RestoreGuest,
    ShutdownGuest,
)
from qlop.model.action.verb import Verb
from qlop.model.desired.change_policy import ChangeMode
from qlop.model.desired.state import DesiredDisk
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.impact import Impact
from qlop.model.history.records import InterruptedCreation
from qlop.model.observed.vmid_uses import VmidUses
from qlop.model.orders.orders import Restore, UndoRestore
from tests import builders as b
from tests.cycle.safety.cases import (
    EARLIER,
    OFF,
    ON,
    SECOND,
    UNREAD,
    VOLUME,
    A,
    B,
    C,
    Case,
    D,
    assert_refusals,
    known,
    mark,
    marked,
    order,
    reserved,
    step,
    vanished,
    vm,
    want,
)


def restore(**more):
    return [order(Restore, **{"volume": VOLUME} | more)]


MISSING = Case(
    steps=[step(RestoreGuest)],
    guests=[],
    history=vanished(),
    orders=restore(missing_since=EARLIER),
)
UNDO = order(UndoRestore, vmid=A, previous=B, hardware_id=f"uuid:{A}", generation=2)
# An ordered restore needs no list of the storages, so the finding shows whether it is one.
BESIDE = Case(
    steps=[step(RestoreGuest, B, params=marked(B, generation=1))],
    guests=[vm(next_build=f"backup:{VOLUME}"), vm(C, service="db")],
    orders=restore(replaces=A),
    observed={"vmid_uses": None},
)


def test_restore_matches_its_order():
    assert_refusals(
        missing_guest=MISSING,
        no_order=MISSING.but("recreated", orders=[]),
        order_to_undo=MISSING.but("recreated", orders=[UNDO]),
        empty_guest=MISSING.but("recreated", steps=[step(CreateGuest)]),
        other_backup=MISSING.but("recreated", last={"volume": "nas:backup/other.zst"}),
        other_vmid=MISSING.but("recreated", last={"vmid": B}),
        other_vmid_because_its_own_is_taken=MISSING.but(
            steps=BESIDE.steps, guests=[vm(A, owner=None, name="shop")]
        ),
        order_for_an_earlier_loss=MISSING.but(
            "recreated", orders=restore(missing_since=EARLIER - SECOND)
        ),
        guest_is_not_noted_as_missing=MISSING.but(
            "recreated", history={"last_known": {A: known()}}
        ),
        beside_the_guest=BESIDE,
        beside_a_guest_that_is_gone=BESIDE.but("vmid-unchecked", orders=restore(replaces=D)),
        beside_a_guest_of_another_service=BESIDE.but("vmid-unchecked", orders=restore(replaces=C)),
    )


def marking(build):
    return [
        step(
            MarkForReplacement,
            build=build,
            moved_disks=(),
            writes=marked(build="empty", next_build=build),
            impact=Impact.DATA_LOSS,
        )
    ]


SWAP = Case(
    steps=marking(f"backup:{VOLUME}"),
    guests=[vm(build="empty")],
    wants=[want(modes={"downtime": ChangeMode.ASK})],
    orders=restore(replaces=A, hardware_id=f"uuid:{A}"),
)
SHUTDOWN = SWAP.but(
    steps=[step(ShutdownGuest)],
    guests=[vm(next_build=f"backup:{VOLUME}")],
    wants=[want(modes={"hot": ChangeMode.WINDOW})],
)


def test_order_to_swap_approves_only_its_own_steps():
    assert_refusals(
        ordered=SWAP,
        no_order=SWAP.but("consent", orders=[]),
        other_backup=SWAP.but("consent", steps=marking("backup:nas:backup/other.zst")),
        other_guest=SWAP.but("consent", orders=restore(replaces=B, hardware_id=f"uuid:{A}")),
        other_hardware=SWAP.but("consent", orders=restore(replaces=A, hardware_id="uuid:x")),
        guest_is_not_ours=SWAP.but("not-ours replaced", guests=[vm(owner=None)]),
        loss_is_not_stated=SWAP.but("data-loss", last={"impact": Impact.DOWNTIME}),
        disks_are_moved=SWAP.but("data-loss", last={"moved_disks": ("scsi1",)}),
        persistent_disk_stays=SWAP.but(
            guests=[vm(build="empty", disks=["scsi1"])],
            wants=[
                want(
                    disks=(
                        DesiredDisk(slot="scsi1", storage=b.NAS, size_bytes=1, persistent=True),
                    )
                )
            ],
        ),
        undo=SWAP.but(steps=marking(f"guest:{B}"), orders=[UNDO]),
        undo_to_another_guest=SWAP.but("consent", steps=marking(f"guest:{C}"), orders=[UNDO]),
        shutdown=SHUTDOWN,
        shutdown_before_the_mark=SHUTDOWN.but("consent", guests=[vm()]),
        reboot=SHUTDOWN.but("consent", steps=[step(RebootGuest, applies=("cores=4",))]),
    )


EMPTY = vm(A, OFF, name="", owner=None)
INTERRUPTED = InterruptedCreation(
    at=EARLIER,
    service=b.WEB,
    index=1,
    name="web",
    vmid=A,
    kind=GuestKind.VM,
    node=b.PVE1,
    verb=Verb.RESTORE,
    is_certain=True,
)
AGAIN = Case(
    steps=[step(RestoreGuest, over_remains=True)],
    guests=[EMPTY],
    history={"interrupted_creations": {A: INTERRUPTED}},
    observed={"vmid_uses": VmidUses(checked=frozenset())},
)


def having(**more):
    return AGAIN.but("vmid-taken", guests=[vm(A, OFF, name="", **{"owner": None} | more)])


def test_restore_overwrites_only_the_empty_vm_of_a_failed_restore():
    assert_refusals(
        remains=AGAIN,
        action_does_not_say_so=AGAIN.but("vmid-taken", last={"over_remains": False}),
        no_failed_restore=AGAIN.but("vmid-taken", history={}),
        running=AGAIN.but("vmid-taken", guests=[replace(EMPTY, power=ON)]),
        container=AGAIN.but("vmid-taken", guests=[replace(EMPTY, kind=GuestKind.CONTAINER)]),
        unread=AGAIN.but("vmid-taken", guests=[replace(EMPTY, config=UNREAD)]),
        disk=having(disks=["scsi0"]),
        unused_disk=having(unused={"unused0": "nas:vm-10000-disk-0"}),
        network=having(nics=[b.nic()]),
        owner=having(owner=mark(service="db")),
    )


def test_guest_is_just_restored_only_if_the_order_has_made_it():
    def is_restored(**changes):
        source, plan = MISSING.but(**changes).built()
        return is_just_restored(source, plan.actions[0])

    made = reserved(by=b.Verb.RESTORE)

    assert is_restored(history=made)
    assert not is_restored(history=made, orders=[])
    assert not is_restored(history=made, orders=restore(replaces=B))
    assert not is_restored(history=reserved(B, by=b.Verb.RESTORE))
    assert not is_restored(history=reserved(by=b.Verb.CLONE))
    assert not is_restored(history={})
