"""A guest with another source is replaced by a new guest, which gets its persistent disks."""

from dataclasses import replace

import pytest

from qlop.cycle.planner import planner
from qlop.cycle.safety.audit import audit
from qlop.model.action.action import ConfigureGuest
from qlop.model.action.verb import Verb
from qlop.model.desired.change_policy import REPLACE, ChangeMode, ChangePolicy, ReplacementOrder
from qlop.model.desired.state import (
    CloneSource,
    DesiredDisk,
    DesiredGuest,
    ExistingSource,
    IsoSource,
    Placement,
)
from qlop.model.guest.guest import Disk, GuestKind, OptionValue, Power
from qlop.model.guest.impact import Impact
from qlop.model.history.folds.fold import fold
from qlop.model.ids import GuestName, NodeName
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import Plan
from qlop.model.reading import Known
from qlop.model.units import GIB
from qlop.model.verdict import Converged, Hold
from tests import builders as b
from tests.cycle.planner import planning

OLD, NEW = "template:debian-12", "template:debian-13"
SOURCE = CloneSource(template="debian-13")
DO = ChangePolicy(fields={REPLACE: ChangeMode.DO})
DATA = DesiredDisk(slot="scsi1", size_bytes=40 * GIB, storage=b.LOCAL, persistent=True)
SYSTEM = DesiredDisk(slot="scsi0", size_bytes=8 * GIB)
SCSI0 = b.disk("scsi0", volume="local-lvm:vm-10000-disk-0", size_gib=8)
SCSI1 = b.disk("scsi1", volume="local-lvm:vm-10000-disk-1", size_gib=40)
SCSI2 = b.disk("scsi2", volume="local-lvm:vm-10000-disk-2", size_gib=1)
SUCCESSOR = 10001
BEGUN, ENDED = "0:10000", "0:10000,1:10001@20260101T000000Z"
"""The line in the owner marks, before and after the handover."""


def want(change_policy: ChangePolicy = b.DEFAULT_CHANGE_POLICY, **more: object) -> DesiredGuest:
    guest = b.desired_guest(source=SOURCE, disks=(SYSTEM, DATA), change_policy=change_policy)
    return replace(guest, **more)  # type: ignore[arg-type]  # fields of the guest


def old(
    *disks: Disk,
    next_build: str = "",
    moved_disks: tuple[str, ...] = (),
    power: Power = Power.RUNNING,
    line: str = BEGUN,
    **options: OptionValue,
) -> ObservedGuest:
    owner = b.mark(
        build=OLD, next_build=next_build, moved_disks=moved_disks, line=line if next_build else ""
    )
    held = disks or (SCSI0, SCSI1)
    return b.guest(power=power, config=b.config(owner, disks=held, options=options))


def successor(*disks: Disk, power: Power = Power.STOPPED, line: str = BEGUN) -> ObservedGuest:
    owner = b.mark(vmid=SUCCESSOR, generation=1, build=NEW, line=line)
    existing = disks or (b.disk("scsi0", volume="local-lvm:vm-10001-disk-0", size_gib=8),)
    return b.guest(SUCCESSOR, power=power, config=b.config(owner, disks=existing))


TEMPLATE = b.template(9100, name="debian-13", storage=b.LOCAL, size_bytes=8 * GIB)
MARKED = {"next_build": NEW, "moved_disks": ("scsi1",)}
MOVED = b.disk("scsi1", volume="local-lvm:vm-10001-disk-1", size_gib=40)
SYSTEM_1 = b.disk("scsi0", volume="local-lvm:vm-10001-disk-0", size_gib=8)
REPLACED = old(SCSI0, power=Power.STOPPED, next_build=NEW, moved_disks=("scsi1",), line=ENDED)
IN_USE = successor(SYSTEM_1, MOVED, power=Power.RUNNING, line=ENDED)


def planned(
    wanted: DesiredGuest,
    *existing: ObservedGuest,
    order: ReplacementOrder = ReplacementOrder.STOP_FIRST,
) -> Plan:
    desired = b.desired(wanted)
    services = {
        name: replace(service, update=replace(service.update, order=order))
        for name, service in desired.services.items()
    }
    return planning.plan_of(replace(desired, services=services), b.observed(*existing, TEMPLATE))


STEPS = ("replace", "clone", "shutdown", "hand-over", "configure", "start")


@pytest.mark.parametrize(
    ("existing", "verbs"),
    [
        pytest.param([old()], STEPS, id="not-begun"),
        pytest.param([old(**MARKED)], STEPS[1:], id="old-guest-is-marked"),  # type: ignore[arg-type]
        pytest.param([old(**MARKED), successor()], STEPS[2:], id="successor-exists"),  # type: ignore[arg-type]
        pytest.param([old(power=Power.STOPPED, **MARKED), successor()], STEPS[3:],  # type: ignore[arg-type]
                     id="old-guest-is-stopped"),
        pytest.param([old(SCSI0, power=Power.STOPPED, **MARKED), successor(SYSTEM_1, MOVED)],  # type: ignore[arg-type]
                     STEPS[4:], id="disk-has-moved"),
        pytest.param([REPLACED, successor(SYSTEM_1, MOVED)], ("configure",), id="turn-has-ended"),
        pytest.param([REPLACED, successor(SYSTEM_1, MOVED, line=ENDED)], STEPS[5:], id="successor-is-in-use"),
        pytest.param([REPLACED, IN_USE], (), id="complete"),
    ],
)  # fmt: skip
def test_replacement_continues_from_its_present_step(
    existing: list[ObservedGuest], verbs: tuple[str, ...]
) -> None:
    plan = planned(want(DO), *existing)

    assert planning.verbs(plan) == verbs


def test_replacement_needs_an_approval_that_lists_all_disks() -> None:
    plan = planned(want(), old())

    assert planning.verbs(plan) == ()
    assert planning.held(plan).reason is Hold.APPROVAL
    assert planning.held(plan).message == (
        "Waiting for an approval to replace the guest (impact: downtime), because the change"
        " (template debian-12 -> template debian-13) requires a new guest. The new guest does"
        " not get the present data of scsi0 (8GiB). That data stays with guest 10000, which is"
        " stopped and kept. The data of scsi1 (40GiB) moves to the new guest."
    )


@pytest.mark.parametrize(
    ("disks", "wanted", "impact"),
    [
        pytest.param((SCSI0, SCSI1), want(DO), Impact.DOWNTIME, id="only-the-system-disk-stays"),
        pytest.param((SCSI0, SCSI1, SCSI2), want(DO), Impact.DATA_LOSS, id="data-disk-stays"),
        pytest.param((SCSI0,), want(DO), Impact.DATA_LOSS, id="no-disk-moves"),
        pytest.param((SCSI0, SCSI1), want(DO, disks=(SYSTEM, replace(DATA, persistent=False))),
                     Impact.DATA_LOSS, id="no-persistent-disk"),
        pytest.param((SCSI0, SCSI1, b.disk("tpmstate0", volume="local-lvm:vm-10000-disk-9")),
                     want(DO), Impact.DATA_LOSS, id="tpm-state-counts-as-data"),
        pytest.param((SCSI0, SCSI1, b.disk("efidisk0", volume="local-lvm:vm-10000-disk-9")),
                     want(DO), Impact.DOWNTIME, id="efi-disk-does-not-count-as-data"),
    ],
)  # fmt: skip
def test_impact_is_data_loss_if_data_stays_behind(
    disks: tuple[Disk, ...], wanted: DesiredGuest, impact: Impact
) -> None:
    plan = planned(wanted, old(*disks))

    assert plan.on_guests[0].impact is impact


@pytest.mark.parametrize(
    "wanted",
    [
        pytest.param(want(source=ExistingSource()), id="existing-source"),
        pytest.param(want(source=CloneSource(template="debian-12")), id="same-source"),
        pytest.param(
            want(ChangePolicy(fields={REPLACE: ChangeMode.IGNORE})), id="replacement-is-ignored"
        ),
    ],
)
def test_guest_is_not_replaced_without_a_reason(wanted: DesiredGuest) -> None:
    plan = planned(wanted, old())

    assert planning.verdict(plan) == Converged()


def test_guest_with_an_unknown_source_is_never_replaced() -> None:
    guest = b.guest(config=b.config(b.mark(), disks=(SCSI0, SCSI1)))

    plan = planned(want(DO), guest)

    assert planning.verdict(plan) == Converged()


def test_guest_is_not_replaced_for_another_iso() -> None:
    guest = b.guest(config=b.config(b.mark(build="empty"), disks=(SCSI0, SCSI1)))

    plan = planned(want(DO, source=IsoSource(volume="nas:iso/x.iso")), guest)

    assert planning.verdict(plan) == Converged()


def test_replacement_can_be_a_warning_only() -> None:
    plan = planned(want(ChangePolicy(fields={REPLACE: ChangeMode.WARN})), old())

    assert planning.verdict(plan) == Converged()
    (warnings,) = {verdict.warnings for verdict in plan.verdicts.values()}
    assert "requires a new guest" in warnings[0]


@pytest.mark.parametrize(
    ("key", "value", "asked"),
    [
        pytest.param("machine", {"type": "q35"}, True, id="other-machine-family"),
        pytest.param("machine", {"type": "pc-i440fx-9.0"}, False, id="other-machine-version"),
        pytest.param("bios", "ovmf", True, id="other-firmware"),
    ],
)
def test_other_machine_family_or_firmware_requires_a_replacement(
    key: str,
    value: OptionValue,
    asked: bool,  # noqa: FBT001  # a column
) -> None:
    wanted = want(source=CloneSource(template="debian-12"), options={key: value})

    plan = planned(wanted, old())

    assert ("requires a new guest" in planning.held(plan).message) is asked


def test_manifest_can_allow_another_machine_type_without_a_replacement() -> None:
    wanted = want(
        ChangePolicy(fields={"machine": ChangeMode.DO}),
        source=CloneSource(template="debian-12"),
        options={"machine": {"type": "q35"}},
    )

    plan = planned(wanted, old())

    assert planning.verbs(plan) == ("configure", "reboot")


@pytest.mark.parametrize(
    ("wanted", "existing", "reason", "text"),
    [
        pytest.param(want(DO, vmid=b.WEB_VMID), old(), Hold.REPLACEMENT, "its manifest has vmid: 10000",
                     id="fixed-vmid"),
        pytest.param(want(DO), old(protection="1"), Hold.PROTECTED, "protection", id="protected"),
        pytest.param(want(DO), old(parent="base"), Hold.REPLACEMENT, "has snapshots",
                     id="snapshots"),
        pytest.param(want(DO), replace(old(), ha_state="started"), Hold.HA_MANAGED, "PVE HA controls its power",
                     id="managed-by-ha"),
        pytest.param(want(DO), old(power=Power.PAUSED), Hold.POWER_UNKNOWN, "paused", id="paused"),
        pytest.param(want(DO, kind=GuestKind.CONTAINER, options={}, disks=()), old(),
                     Hold.NO_TEMPLATE, "lacks template debian-13", id="container-template-missing"),
    ],
)  # fmt: skip
def test_replacement_that_can_not_begin_is_held(
    wanted: DesiredGuest, existing: ObservedGuest, reason: Hold, text: str
) -> None:
    plan = planned(wanted, existing)

    assert "replace" not in planning.verbs(plan)
    assert planning.held(plan).reason is reason
    assert text in planning.held(plan).message


def test_restored_manifest_cancels_the_replacement() -> None:
    plan = planned(want(source=CloneSource(template="debian-12")), old(**MARKED))  # type: ignore[arg-type]

    (action,) = planning.actions(plan)
    assert planning.verbs(plan) == ("configure",)
    assert "yields" not in str(action)


def test_old_guest_is_started_again_if_the_manifest_has_a_third_source() -> None:
    wanted = want(source=CloneSource(template="debian-11"))

    plan = planned(wanted, old(power=Power.STOPPED, **MARKED), successor())  # type: ignore[arg-type]

    assert planning.verbs(plan) == ("start",)
    assert plan.on_guests[0].action.vmid == b.WEB_VMID
    assert planning.held(plan).reason is Hold.REPLACEMENT


@pytest.mark.parametrize(
    ("new", "text"),
    [
        pytest.param(
            replace(successor(), node=b.PVE2),
            "only between guests on the same node",
            id="successor-on-another-node",
        ),
        pytest.param(
            successor(power=Power.RUNNING),
            "is running before it has its disks",
            id="successor-runs",
        ),
        pytest.param(
            successor(SYSTEM_1, MOVED), "already has scsi1", id="successor-has-a-disk-in-the-slot"
        ),
    ],
)
def test_old_guest_keeps_running_if_the_successor_can_not_get_the_disk(
    new: ObservedGuest, text: str
) -> None:
    plan = planned(want(DO), old(next_build=NEW, moved_disks=("scsi1",)), new)

    assert "shutdown" not in planning.verbs(plan)
    assert "hand-over" not in planning.verbs(plan)
    assert planning.held(plan).reason is Hold.REPLACEMENT
    assert text in planning.held(plan).message


@pytest.mark.parametrize(
    ("new", "reason", "text"),
    [
        pytest.param(
            replace(successor(), lock="backup"),
            Hold.LOCKED,
            "has to wait. The guest is locked (backup)",
            id="locked",
        ),
        pytest.param(
            replace(successor(), lock="suspended", power=Power.SUSPENDED),
            Hold.LOCKED,
            "is hibernated",
            id="hibernated",
        ),
        pytest.param(
            replace(successor(), node=NodeName("pve9")),
            Hold.NODE_OFFLINE,
            "has to wait. Node pve9 is offline",
            id="node-is-offline",
        ),
        pytest.param(
            replace(successor(), template=True),
            Hold.IS_TEMPLATE,
            "was converted to a template",
            id="converted-to-a-template",
        ),
    ],
)
def test_replacement_waits_for_an_unavailable_successor(
    new: ObservedGuest, reason: Hold, text: str
) -> None:
    plan = planned(want(DO), old(next_build=NEW, moved_disks=("scsi1",)), new)

    assert plan.actions == ()
    assert planning.held(plan).reason is reason
    assert planning.held(plan).message.startswith("Guest 10001 (the replacement for 10000) ")
    assert text in planning.held(plan).message


def test_disk_in_neither_guest_is_held_as_data_loss() -> None:
    plan = planned(want(DO), old(SCSI0, power=Power.STOPPED, **MARKED), successor())  # type: ignore[arg-type]

    assert planning.verbs(plan) == ()
    assert planning.held(plan).reason is Hold.DATA_LOSS
    assert "scsi1 should have been moved from guest 10000" in planning.held(plan).message


@pytest.mark.parametrize(
    ("existing", "verbs"),
    [
        pytest.param([old(SCSI0)], ("replace", "clone", "start"), id="not-begun"),
        pytest.param([old(SCSI0, next_build=NEW), successor()], ("start",), id="successor-starts-beside-the-old-guest"),
        pytest.param([old(SCSI0, next_build=NEW), successor(power=Power.RUNNING)], ("configure",),
                     id="successor-gets-the-line-first"),
        pytest.param([old(SCSI0, next_build=NEW, line=ENDED), successor(power=Power.RUNNING, line=ENDED)], ("shutdown",),
                     id="old-guest-is-shut-down"),
    ],
)  # fmt: skip
def test_start_first_starts_the_successor_before_the_shutdown(
    existing: list[ObservedGuest], verbs: tuple[str, ...]
) -> None:
    plan = planned(want(DO, disks=(SYSTEM,)), *existing, order=ReplacementOrder.START_FIRST)

    assert planning.verbs(plan) == verbs


@pytest.mark.parametrize(
    ("power", "required"),
    [(Power.RUNNING, Power.RUNNING), (Power.STOPPED, Power.STOPPED), (Power.UNKNOWN, None)],
)
def test_write_to_the_successor_requires_an_unchanged_old_guest(
    power: Power, required: Power | None
) -> None:
    """The list of guests is late, so the successor may be active by now."""
    guest = old(next_build=NEW, moved_disks=("scsi1",), power=power)
    wanted = want(DO, options={"cpuunits": "200"})

    plan = planned(wanted, guest, successor())

    write = plan.on_guests[0]
    assert (planning.verbs(plan)[0], write.action.vmid) == ("configure", SUCCESSOR)
    assert write.precondition is not None
    assert write.precondition.other_guest is not None
    assert (write.precondition.other_guest.vmid, write.precondition.other_guest.power) == (
        b.WEB_VMID,
        required,
    )


def test_replaced_guest_that_a_person_started_is_shut_down() -> None:
    plan = planned(want(DO), replace(REPLACED, power=Power.RUNNING), IN_USE)

    assert planning.verbs(plan) == ("shutdown",)
    assert plan.on_guests[0].action.vmid == b.WEB_VMID


def test_budget_limits_how_many_guests_are_replaced_at_once() -> None:
    guests = [replace(want(DO), name=GuestName(f"web-{index}"), index=index) for index in (1, 2)]
    existing = [
        b.guest(
            10000 + index,
            config=b.config(
                b.mark(index=index, vmid=10000 + index, build=OLD), disks=(SCSI0, SCSI1)
            ),
        )
        for index in (1, 2)
    ]
    source = b.plan_input(b.desired(*guests), b.observed(*existing, TEMPLATE))

    plan = planner.plan(source)

    assert audit(source, plan) == ()
    assert [planned.action.subject for planned in plan.on_guests][:1] == ["web-1"]
    assert planning.held(plan, "web-2").reason is Hold.BUDGET


@pytest.mark.parametrize(
    ("onboot", "written"),
    [
        pytest.param("1", "0", id="onboot-of-its-template"),
        pytest.param(None, None, id="no-onboot"),
    ],
)
def test_successor_does_not_start_with_its_node_during_the_replacement(
    onboot: str | None, written: str | None
) -> None:
    marked = old(next_build=NEW, moved_disks=("scsi1",))
    created = successor()
    assert isinstance(created.config, Known)
    options: dict[str, OptionValue] = {} if onboot is None else {"onboot": onboot}
    seen = replace(created, config=Known(replace(created.config.value, options=options)))

    plan = planned(want(DO), marked, seen)

    writes = [action for action in planning.actions(plan) if isinstance(action, ConfigureGuest)]
    found = [write.set.get("onboot") for write in writes if write.vmid == SUCCESSOR]
    assert found == ([] if written is None else [written])


@pytest.mark.parametrize(
    ("boots", "written"), [(True, "1"), (False, None)], ids=["did", "did-not"]
)
def test_new_guest_starts_with_its_node_if_the_old_one_did(
    boots: bool,  # noqa: FBT001  # a column
    written: str | None,
) -> None:
    owner = b.mark(build=OLD, next_build=NEW, moved_disks=("scsi1",), boots=boots, line=ENDED)
    down = b.guest(power=Power.STOPPED, config=b.config(owner, disks=(SCSI0,)))
    new = successor(SYSTEM_1, MOVED)
    intended = b.intended(Verb.CLONE, vmid=SUCCESSOR)
    history = fold([intended, b.finished(verb=Verb.CLONE)])

    plan = planner.plan(
        b.plan_input(b.desired(want(DO)), b.observed(down, new, TEMPLATE), history)
    )

    writes = [action for action in planning.actions(plan) if isinstance(action, ConfigureGuest)]
    assert [(write.vmid, write.set.get("onboot")) for write in writes] == [(SUCCESSOR, written)]


@pytest.mark.parametrize("order", list(ReplacementOrder))
def test_successor_stays_on_the_node_of_the_old_guest(order: ReplacementOrder) -> None:
    plan = planned(want(DO, disks=(SYSTEM,)), replace(old(SCSI0), node=b.PVE2), order=order)

    assert planning.actions(plan)[-1].node == b.PVE2
    assert "can't stay" not in plan.on_guests[0].reason


def test_question_names_the_node_of_a_successor_that_cannot_stay() -> None:
    elsewhere = Placement(allowed=frozenset({b.PVE2}))

    plan = planned(want(disks=(SYSTEM,), placement=elsewhere), old(SCSI0))

    asked = next(one for one in plan.awaiting_approval if "requires a new guest" in one.reason)
    assert "The new guest can't stay on pve1, and is created on pve2" in asked.reason
