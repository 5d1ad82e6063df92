"""Guests are started, shut down and rebooted as their manifests say."""

import pytest

from qlop.model.action.action import RebootGuest, ShutdownGuest
from qlop.model.desired.change_policy import ChangeMode, ChangePolicy
from qlop.model.desired.state import DesiredGuest, DesiredNic
from qlop.model.guest.guest import GuestKind, Nic, Power
from qlop.model.guest.impact import Impact
from qlop.model.ids import GuestName
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import Precondition
from qlop.model.verdict import Hold
from qlop.rules.changes.power import ha_error_remedy
from tests import builders as b
from tests.cycle.planner import planning

ON = b.desired_guest()
OFF = b.desired_guest(change_policy=b.ALLOW_ALL_CHANGES, power=Power.STOPPED)
OFF_BY_FORCE = b.desired_guest(
    change_policy=b.ALLOW_ALL_CHANGES, power=Power.STOPPED, may_stop=True
)
START = planning.START
RESUME = planning.RESUME
REBOOT = RebootGuest(
    subject=GuestName("web"),
    vmid=b.WEB_VMID,
    kind=GuestKind.VM,
    node=b.PVE1,
    grace_s=120,
    applies=("cores=2",),
)


def shutdown(*, force_stop: bool = False) -> ShutdownGuest:
    return ShutdownGuest(
        subject=GuestName("web"),
        vmid=b.WEB_VMID,
        kind=GuestKind.VM,
        node=b.PVE1,
        grace_s=120,
        force_stop=force_stop,
    )


def guest_with(power: Power, **more: str) -> ObservedGuest:
    return b.guest(power=power, **more)  # type: ignore[arg-type]  # texts only


@pytest.mark.parametrize(
    ("want", "have", "actions"),
    [
        pytest.param(ON, guest_with(Power.RUNNING), (), id="running-guest"),
        pytest.param(ON, guest_with(Power.STOPPED), (START,), id="stopped-guest-is-started"),
        pytest.param(ON, guest_with(Power.PAUSED), (RESUME,), id="paused-guest-is-resumed"),
        pytest.param(
            ON,
            guest_with(Power.SUSPENDED, lock="suspended"),
            (START,),
            id="hibernated-guest-is-started",
        ),
        pytest.param(OFF, guest_with(Power.STOPPED), (), id="stopped-guest"),
        pytest.param(
            OFF, guest_with(Power.RUNNING), (shutdown(),), id="running-guest-is-shut-down"
        ),
        pytest.param(
            OFF_BY_FORCE,
            guest_with(Power.RUNNING),
            (shutdown(force_stop=True),),
            id="running-guest-is-stopped-by-force",
        ),
        pytest.param(
            OFF_BY_FORCE,
            guest_with(Power.PAUSED),
            (shutdown(force_stop=True),),
            id="paused-guest-is-stopped-by-force",
        ),
        pytest.param(
            OFF,
            guest_with(Power.SUSPENDED, lock="suspended"),
            (),
            id="hibernated-guest-counts-as-stopped",
        ),
        pytest.param(
            ON, guest_with(Power.RUNNING, ha_state="started"), (), id="running-guest-in-ha"
        ),
        pytest.param(
            ON,
            guest_with(Power.STOPPED, ha_state="ignored"),
            (START,),
            id="guest-ignored-by-ha-is-started",
        ),
    ],
)
def test_guest_gets_the_power_state_of_its_manifest(
    want: DesiredGuest, have: ObservedGuest, actions: tuple[object, ...]
) -> None:
    assert planning.actions(planning.plan_one(want, have)) == actions


@pytest.mark.parametrize(
    ("want", "have", "hold"),
    [
        pytest.param(ON, guest_with(Power.UNKNOWN), Hold.POWER_UNKNOWN, id="power-unknown"),
        pytest.param(ON, guest_with(Power.STOPPED, lock="backup"), Hold.LOCKED, id="locked"),
        pytest.param(
            ON,
            guest_with(Power.UNKNOWN, lock="suspended"),
            Hold.LOCKED,
            id="hibernated-and-power-unknown",
        ),
        pytest.param(
            ON, guest_with(Power.STOPPED, ha_state="stopped"), Hold.HA_MANAGED, id="stopped-by-ha"
        ),
        pytest.param(
            OFF, guest_with(Power.RUNNING, ha_state="started"), Hold.HA_MANAGED, id="started-by-ha"
        ),
        pytest.param(
            OFF,
            guest_with(Power.PAUSED),
            Hold.APPROVAL,
            id="paused-guest-can-not-shut-down",
        ),
    ],
)
def test_guest_is_not_started_or_stopped(
    want: DesiredGuest, have: ObservedGuest, hold: Hold
) -> None:
    plan = planning.plan_one(want, have)

    assert plan.on_guests == ()
    assert planning.held(plan).reason is hold


def test_start_requires_the_observed_guest() -> None:
    (start,) = planning.plan_one(ON, guest_with(Power.STOPPED)).on_guests

    assert start.precondition == Precondition(
        mark=b.mark(), hardware_id=b.mark().hardware_id, power=Power.STOPPED, digest="d1"
    )
    assert (start.impact, start.queues, start.after) == (Impact.HOT, ("node:pve1",), ())


def pending(*keys: str, power: Power = Power.RUNNING) -> ObservedGuest:
    options = {"cores": "2"}
    return b.guest(power=power, config=b.config(b.mark(), options=options, pending=keys))


CORES = {"cores": "2"}
REBOOT_ALLOWED = b.desired_guest(options=CORES, change_policy=b.ALLOW_ALL_CHANGES)
REBOOT_NEEDS_APPROVAL = b.desired_guest(options=CORES)


@pytest.mark.parametrize(
    ("want", "have", "answer"),
    [
        pytest.param(REBOOT_ALLOWED, pending("cores"), ("reboot",), id="reboot-is-allowed"),
        pytest.param(
            REBOOT_NEEDS_APPROVAL, pending("cores"), Hold.APPROVAL, id="reboot-needs-an-approval"
        ),
        pytest.param(REBOOT_ALLOWED, pending("vga"), None, id="undeclared-option-is-pending"),
        pytest.param(REBOOT_ALLOWED, pending(), None, id="nothing-pending"),
        pytest.param(
            b.desired_guest(options=CORES, change_policy=b.ALLOW_ALL_CHANGES, power=Power.STOPPED),
            pending("cores", power=Power.STOPPED),
            None,
            id="stopped-guest",
        ),
    ],
)
def test_guest_with_pending_options_is_rebooted(
    want: DesiredGuest, have: ObservedGuest, answer: planning.Answer
) -> None:
    assert planning.answer(planning.plan_one(want, have)) == answer


def changed_by_hand(now: Nic, later: Nic | None) -> ObservedGuest:
    """Return a guest that needs a reboot, and whose network interface was changed by hand."""
    options = {"cores": "2", "vga": "std"}
    config = b.config(
        b.mark(),
        options=options,
        nics=[later] if later is not None else [],
        pending=("cores", "vga", "net0"),
        running_nics=[now],
    )
    return b.guest(config=config)


REBOOTS = ChangePolicy(reboot=ChangeMode.DO, downtime=ChangeMode.DO)
TAGGED = DesiredNic(slot="net0", mac=None, properties={"tag": "30"})


@pytest.mark.parametrize(
    ("later", "wanted", "disconnects"),
    [
        pytest.param(b.nic(tag="30"), (), True, id="another-vlan"),
        pytest.param(b.nic(mac="BC:24:11:00:00:02"), (), True, id="another-mac"),
        pytest.param(b.nic(link_down="1"), (), True, id="link-down"),
        pytest.param(None, (), True, id="removed"),
        pytest.param(b.nic(rate="10"), (), False, id="rate"),
        pytest.param(b.nic(tag="30"), (TAGGED,), False, id="vlan-of-the-manifest"),
        pytest.param(
            b.nic(tag="30", link_down="1"),
            (TAGGED,),
            True,
            id="vlan-of-the-manifest-and-link-down",
        ),
    ],
)
def test_reboot_that_applies_a_manual_network_change_needs_an_approval(
    later: Nic | None, wanted: tuple[DesiredNic, ...], *, disconnects: bool
) -> None:
    want = b.desired_guest(options=CORES, nics=wanted, change_policy=REBOOTS)
    plan = planning.plan_one(want, changed_by_hand(b.nic(), later))

    (reboot,) = plan.awaiting_approval if disconnects else plan.actions
    assert isinstance(reboot.action, RebootGuest)
    assert [text.partition("=")[0] for text in reboot.action.applies] == ["cores", "net0", "vga"]
    assert reboot.impact is (Impact.DISCONNECT if disconnects else Impact.REBOOT)
    assert [change.field for change in reboot.changes] == ["net0"] * disconnects
    assert "display" in reboot.reason


def test_all_options_that_a_reboot_applies_must_allow_it() -> None:
    policy = ChangePolicy(fields={"cores": ChangeMode.DO})
    want = b.desired_guest(options=CORES, change_policy=policy)

    assert planning.answer(planning.plan_one(want, pending("cores"))) == ("reboot",)
    assert planning.answer(planning.plan_one(want, pending("cores", "vga"))) is Hold.APPROVAL


def test_reboot_follows_the_write_that_requires_it() -> None:
    have = b.guest(config=b.config(b.mark(), options={"cores": "1"}))

    plan = planning.plan_one(REBOOT_ALLOWED, have)

    assert planning.verbs(plan) == ("configure", "reboot")
    assert planning.actions(plan)[1] == REBOOT
    assert plan.on_guests[1].after == (plan.on_guests[0].id,)
    assert plan.on_guests[1].reason == "cpu.cores will take effect with a reboot"


@pytest.mark.parametrize(
    ("want", "hold"),
    [
        pytest.param(
            b.desired_guest(power=Power.STOPPED, options=CORES), Hold.LOCKED, id="guest-differs"
        ),
        pytest.param(b.desired_guest(power=Power.STOPPED), None, id="guest-matches"),
    ],
)
def test_hibernated_guest_is_not_changed(want: DesiredGuest, hold: Hold | None) -> None:
    plan = planning.plan_one(want, guest_with(Power.SUSPENDED, lock="suspended"))

    assert planning.answer(plan) == hold


@pytest.mark.parametrize(
    ("kind", "power", "is_offered"),
    [
        (GuestKind.CONTAINER, Power.RUNNING, True),
        (GuestKind.CONTAINER, Power.STOPPED, False),
        (GuestKind.VM, Power.RUNNING, False),
    ],
)
def test_only_a_running_container_in_the_ha_state_error_is_to_be_killed(kind, power, is_offered):
    remedy = ha_error_remedy(b.guest(kind=kind, power=power), "")

    assert ("lxc-stop" in remedy) is is_offered
