"""A guest is adopted or released if a person orders it and nothing else would change."""

from collections.abc import Mapping
from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.adapters.pve.parsers.parse_config import parse_config
from qlop.cycle.planner import adopt_guest, planner
from qlop.cycle.safety.audit import audit
from qlop.model.action.action import ConfigureGuest
from qlop.model.action.verb import Verb
from qlop.model.desired.change_policy import ChangeMode, ChangePolicy
from qlop.model.desired.state import (
    CloneSource,
    DesiredGuest,
    DesiredNic,
    ExistingSource,
    Snapshots,
    Source,
)
from qlop.model.guest.guest import GuestKind, OptionValue, Power
from qlop.model.guest.option import canonical, merged
from qlop.model.guest.owner_mark import signed_description
from qlop.model.history.folds.fold import fold
from qlop.model.history.records import History
from qlop.model.ids import ClusterName, NodeName, OrderId, ServiceName, Upid, VmId
from qlop.model.observed.state import ObservedGuest, ObservedTask
from qlop.model.orders.orders import Adopt, Order, Release
from qlop.model.plan.plan import Plan, PlanInput, PlannedAction, Precondition
from qlop.model.reading import Unknown
from qlop.model.verdict import Converged, Hold
from tests import builders as b
from tests.cycle.planner import planning

UUID = "uuid:1111"
UNTIL = b.NOW + timedelta(hours=1)
MARK = b.mark(vmid=100, hardware_id=UUID)
SHOP_MARK = replace(MARK, service=ServiceName("shop"))
ADOPT = Adopt(
    id=OrderId("o1"),
    at=b.NOW,
    by="ani",
    reason="",
    until=UNTIL,
    vmid=VmId(100),
    service=b.WEB,
    index=1,
)
RELEASE = Release(
    id=OrderId("o2"),
    at=b.NOW,
    by="budi",
    reason="",
    until=UNTIL,
    vmid=VmId(100),
    service=b.WEB,
    index=1,
)
EXISTING = ExistingSource()
CLONE = CloneSource(template=b.TEMPLATE)


def wanted(
    source: Source = EXISTING, options: Mapping[str, OptionValue] | None = None
) -> DesiredGuest:
    return b.desired_guest(source=source, vmid=100, options={"cores": "2", **(options or {})})


def unmanaged(
    options: Mapping[str, OptionValue] | None = None, *, hardware_id: str = UUID
) -> ObservedGuest:
    config = b.config(options={"cores": "2", **(options or {})}, hardware_id=hardware_id)
    return b.guest(100, name="old", config=config)


def source_of(
    want: DesiredGuest,
    *guests: ObservedGuest,
    orders: tuple[Order, ...] = (ADOPT,),
    history: History | None = None,
) -> PlanInput:
    observed = b.observed(*guests)
    return b.plan_input(b.desired(want), observed, history or fold(()), orders=orders)


def planned(source: PlanInput) -> Plan:
    plan = planner.plan(source)
    assert audit(source, plan) == ()
    return plan


def only_step(plan: Plan) -> tuple[PlannedAction, ConfigureGuest]:
    (step,) = plan.on_guests
    assert isinstance(step.action, ConfigureGuest)
    return step, step.action


@pytest.mark.parametrize("source", [EXISTING, CLONE], ids=["source-existing", "source-clone"])
def test_matching_guest_gets_an_owner_mark_if_ordered(source: Source) -> None:
    plan = planned(source_of(wanted(source), unmanaged({"description": "Notes.", "tags": "a"})))

    step, action = only_step(plan)
    assert action.set == {"description": signed_description("Notes.", MARK)}
    assert action.digest == "d1"
    assert step.precondition == Precondition(mark=None, hardware_id=UUID)
    assert step.reason == "ani ordered it, and the guest matches its manifest"
    assert [change.field for change in step.changes] == ["owner mark"]
    assert adopt_guest.changes_owner(step)


def test_adopted_guest_gets_the_tag_of_qlop_if_its_manifest_has_tags() -> None:
    want = wanted(options={"tags": "a;qlop"})

    _, action = only_step(planned(source_of(want, unmanaged({"tags": "a"}))))

    assert action.set["tags"] == "a;qlop"


@pytest.mark.parametrize("notes", ["    sudo erp-start\nAsk first.", "\n\tcode"])
def test_adoption_and_release_keep_the_white_space_of_notes(notes: str) -> None:
    _, adopt = only_step(planned(source_of(wanted(), unmanaged({"description": notes}))))
    config = b.config(MARK, options={"cores": "2"})
    config = replace(config, options={**config.options, **adopt.set})
    _, release = only_step(
        planned(source_of(wanted(), b.guest(100, config=config), orders=(RELEASE,)))
    )

    assert adopt.set["description"].startswith(f"{notes}\n\nqlop/v1 ")
    assert release.set["description"] == notes


@pytest.mark.parametrize("tags", ["DMZ;Finance", "zone;Finance;DMZ"])
def test_adoption_keeps_the_letter_case_and_order_of_tags(tags: str) -> None:
    config = parse_config(GuestKind.VM, {"cores": 2, "tags": tags, "smbios1": "uuid=1111"})
    want = wanted(options={"tags": canonical(GuestKind.VM, "tags", f"qlop;{tags.lower()}")})

    _, action = only_step(planned(source_of(want, replace(unmanaged(), config=config))))

    assert action.set["tags"] == f"{tags};qlop"


def test_new_tag_leaves_the_letter_case_of_the_others() -> None:
    adopted = b.guest(100, config=b.config(MARK, options={"cores": "2", "tags": "DMZ;qlop"}))

    _, action = only_step(planned(source_of(wanted(options={"tags": "dmz;Lab;qlop"}), adopted)))

    assert action.set == {"tags": "DMZ;Lab;qlop"}


def test_change_of_a_nic_leaves_a_gateway_whose_address_is_not_in_the_manifest() -> None:
    nic = b.container_nic(ip="dhcp", gw="10.0.0.1").properties

    assert merged(GuestKind.CONTAINER, "net0", {"firewall": "1"}, nic)["gw"] == "10.0.0.1"
    assert "gw" not in merged(GuestKind.CONTAINER, "net0", {"ip": "dhcp"}, nic)


def test_adopted_guest_needs_no_further_action() -> None:
    adopted = b.guest(100, config=b.config(MARK, options={"cores": "2"}))

    plan = planned(source_of(wanted(), adopted))

    assert plan.on_guests == ()
    assert isinstance(planning.verdict(plan), Converged)


@pytest.mark.parametrize(
    ("want", "have", "hold", "text"),
    [
        pytest.param(
            wanted(options={"cores": "4"}),
            unmanaged(),
            Hold.ADOPTION,
            "cpu.cores is 2, should be 4",
            id="other-number-of-cores",
        ),
        pytest.param(
            wanted(options={"tags": "b;qlop"}),
            unmanaged({"tags": "a"}),
            Hold.ADOPTION,
            "tags is [a], should be [b]",
            id="other-tags",
        ),
        pytest.param(
            replace(wanted(), power=Power.STOPPED),
            unmanaged(),
            Hold.ADOPTION,
            "the manifest says power: stopped",
            id="other-power-state",
        ),
        pytest.param(
            replace(wanted(), kind=GuestKind.CONTAINER),
            unmanaged(),
            Hold.ADOPTION,
            "The guest is a vm, should be a container. PVE can't convert it.",
            id="vm-instead-of-container",
        ),
        pytest.param(
            replace(wanted(), snapshots=Snapshots(keep=("a",))),
            unmanaged(),
            Hold.ADOPTION,
            "its manifest has snapshots",
            id="snapshots-in-the-manifest",
        ),
        pytest.param(
            wanted(),
            unmanaged(hardware_id=""),
            Hold.ADOPTION,
            "no SMBIOS UUID",
            id="no-smbios-uuid",
        ),
        pytest.param(
            wanted(),
            unmanaged({"description": "y" * 7900}),
            Hold.ADOPTION,
            "notes have 7900 characters",
            id="notes-are-too-long",
        ),
        pytest.param(
            wanted(),
            b.guest(100, config=Unknown("x")),
            Hold.CONFIG_UNREAD,
            "could not be read",
            id="unreadable-configuration",
        ),
        pytest.param(
            wanted(),
            replace(unmanaged(), power=Power.UNKNOWN),
            Hold.POWER_UNKNOWN,
            "does not report whether it is running",
            id="power-unknown",
        ),
        pytest.param(
            wanted(),
            replace(unmanaged(), power=Power.SUSPENDED),
            Hold.LOCKED,
            "hibernated",
            id="hibernated",
        ),
        pytest.param(
            wanted(), replace(unmanaged(), lock="backup"), Hold.LOCKED, "(backup)", id="locked"
        ),
        pytest.param(
            wanted(),
            replace(unmanaged(), node=NodeName("pve9")),
            Hold.NODE_OFFLINE,
            "pve9 is offline",
            id="node-is-offline",
        ),
        pytest.param(
            wanted(),
            b.guest(100, config=b.config(replace(SHOP_MARK, cluster=ClusterName("else")))),
            Hold.ADOPTION,
            "managed by the qlop of cluster else",
            id="managed-by-another-qlop",
        ),
        pytest.param(
            wanted(),
            b.guest(100, config=b.config(replace(MARK, service=ServiceName("old")))),
            Hold.ADOPTION,
            "old-1 was probably renamed to web",
            id="already-managed",
        ),
    ],
)
def test_guest_that_does_not_match_is_held_although_its_adoption_was_ordered(
    want: DesiredGuest, have: ObservedGuest, hold: Hold, text: str
) -> None:
    plan = planned(source_of(want, have))

    assert [one for one in plan.on_guests if one.action.vmid == 100] == []
    held = planning.held(plan)
    assert (held.reason, text in held.message) == (hold, True), held


def test_difference_that_needs_an_approval_prevents_an_adoption() -> None:
    want = replace(wanted(options={"cores": "4"}), change_policy=ChangePolicy(none=ChangeMode.ASK))

    plan = planned(source_of(want, unmanaged()))

    assert (plan.on_guests, plan.awaiting_approval) == ((), ())
    assert "cpu.cores is 2, should be 4" in planning.held(plan).message


def test_difference_that_would_disconnect_users_is_named() -> None:
    nic = DesiredNic(slot="net0", mac=None, properties={"model": "virtio", "bridge": "vmbr9"})
    want = replace(wanted(), nics=(nic,))
    have = b.guest(100, config=b.config(options={"cores": "2"}, nics=[b.nic()], hardware_id=UUID))

    plan = planned(source_of(want, have))

    assert "net0 bridge is vmbr0, should be vmbr9" in planning.held(plan).message


def test_ignored_difference_does_not_prevent_an_adoption() -> None:
    want = replace(
        wanted(options={"cores": "4"}),
        change_policy=ChangePolicy(fields={"cores": ChangeMode.IGNORE}),
    )

    assert len(planned(source_of(want, unmanaged())).actions) == 1


@pytest.mark.parametrize(
    "orders",
    [
        pytest.param((), id="no-order"),
        pytest.param((replace(ADOPT, until=b.NOW),), id="order-has-ended"),
        pytest.param((replace(ADOPT, vmid=VmId(101)),), id="order-for-another-guest"),
        pytest.param((replace(ADOPT, index=2),), id="order-for-another-replica"),
        pytest.param((ADOPT, RELEASE), id="released-since"),
    ],
)
def test_guest_is_not_adopted_without_a_valid_order(orders: tuple[Order, ...]) -> None:
    existing = planned(source_of(wanted(), unmanaged(), orders=orders))
    clone = planned(source_of(wanted(CLONE), unmanaged(), orders=orders))

    assert (existing.actions, clone.actions) == ((), ())
    assert planning.held(existing).reason is Hold.ADOPTION
    assert planning.held(existing).remedy == "Run `qlop adopt NAME`, or `qlop adopt --all`."
    assert planning.held(clone).reason is Hold.NOT_OURS


def test_missing_guest_with_source_existing_is_not_created() -> None:
    plan = planned(source_of(wanted()))

    assert plan.on_guests == ()
    assert planning.held(plan).reason is Hold.ADOPTION
    assert "Guest 100 does not exist" in planning.held(plan).message


def test_copy_of_a_managed_guest_can_be_adopted_as_another_service() -> None:
    original = b.guest(config=b.config(b.mark()))
    copy = b.guest(100, config=b.config(b.mark(), options={"cores": "2"}, hardware_id=UUID))
    want = b.desired_guest("copy", source=EXISTING, vmid=100, options={"cores": "2"})
    order = replace(ADOPT, service=ServiceName("copy"))
    desired = b.desired(want, b.desired_guest())

    source = b.plan_input(desired, b.observed(original, copy), fold(()), orders=(order,))
    _, action = only_step(planned(source))

    assert action.vmid == 100
    assert "service=copy index=1 vmid=100 witness=uuid:1111" in action.set["description"]
    assert action.set["description"].count("qlop/v1") == 1


def test_guest_is_not_adopted_while_an_action_is_running_on_it() -> None:
    in_flight = fold([b.intended(Verb.CONFIGURE, service="old", vmid=100)])

    plan = planned(source_of(wanted(), unmanaged(), history=in_flight))

    assert plan.on_guests == ()


MANAGED = b.guest(
    100, config=b.config(MARK, options={"cores": "2", "description": "Notes.", "tags": "a;qlop"})
)


def test_released_guest_loses_only_the_owner_mark_and_the_tag_of_qlop() -> None:
    step, action = only_step(planned(source_of(wanted(), MANAGED, orders=(RELEASE,))))

    assert action.set == {"description": "Notes.", "tags": "a"}
    assert action.delete == ()
    assert step.reason == "budi ordered the release"
    assert adopt_guest.changes_owner(step)


def test_empty_notes_and_tags_are_deleted_with_the_release() -> None:
    guest = b.guest(100, config=b.config(MARK, options={"cores": "2", "tags": "qlop"}))

    _, action = only_step(planned(source_of(wanted(), guest, orders=(RELEASE,))))

    assert (action.set, action.delete) == ({}, ("description", "tags"))


def test_guest_without_a_manifest_is_released() -> None:
    source = b.plan_input(b.desired(), b.observed(MANAGED), fold(()), orders=(RELEASE,))

    _, action = only_step(planned(source))

    assert action.vmid == 100


def test_guest_is_not_released_if_qlop_would_create_it_again() -> None:
    want = replace(wanted(CLONE), vmid=None)

    plan = planned(source_of(want, MANAGED, orders=(RELEASE,)))

    assert plan.on_guests == ()
    assert "does not say vmid: 100" in planning.held(plan).message


def test_hibernated_guest_is_not_released() -> None:
    """PVE refuses every change of its configuration."""
    hibernated = replace(MANAGED, power=Power.SUSPENDED, lock="suspended")

    plan = planned(source_of(wanted(), hibernated, orders=(RELEASE,)))

    assert plan.on_guests == ()
    assert planning.held(plan).message == (
        "Guest 100 will be released when the guest is no longer locked (suspended)."
    )


def test_guest_is_not_released_while_a_task_is_running_on_it() -> None:
    task = ObservedTask(
        upid=Upid("UPID:pve1:1"),
        node=b.PVE1,
        verb="vzdump",
        vmid=VmId(100),
        user="root@pam",
        started_at=b.NOW,
    )
    source = source_of(wanted(), MANAGED, orders=(RELEASE,))
    busy = replace(source, observed=replace(source.observed, tasks=(task,)))

    plan = planned(busy)

    assert plan.on_guests == ()
    assert planning.held(plan).reason is Hold.TASK_RUNNING


@pytest.mark.parametrize("lock", [None, "backup"])
def test_adoption_that_meets_a_task_continues_by_itself_only_with_an_order(lock) -> None:
    task = ObservedTask(
        upid=Upid("UPID:pve1:1"),
        node=b.PVE1,
        verb="vzdump",
        vmid=VmId(100),
        user="root@pam",
        started_at=b.NOW,
    )
    source = source_of(wanted(), replace(unmanaged(), lock=lock), orders=(ADOPT,))
    busy = replace(source, observed=replace(source.observed, tasks=(task,)))

    (preview,) = adopt_guest.adoption_previews(busy).values()

    assert preview.held.remedy == f"When the task has finished, run `qlop adopt {preview.name}`."
    assert "continues by itself" in planning.held(planned(busy)).remedy


def test_guest_that_is_adopted_again_is_not_released() -> None:
    again = replace(ADOPT, id=OrderId("o3"))

    plan = planned(source_of(wanted(), MANAGED, orders=(ADOPT, RELEASE, again)))

    assert plan.on_guests == ()


@pytest.mark.parametrize(
    "edit",
    [
        pytest.param(lambda options: {**options, "cores": "4"}, id="another-option"),
        pytest.param(
            lambda options: {"description": options["description"].replace("Notes.", "")},
            id="notes-lost",
        ),
        pytest.param(lambda options: {**options, "tags": "b;qlop"}, id="other-tags"),
        pytest.param(
            lambda options: {"description": options["description"].replace(UUID, "uuid:2")},
            id="another-hardware-id",
        ),
    ],
)
def test_audit_refuses_an_adoption_that_writes_anything_else(edit: object) -> None:
    source = source_of(wanted(), unmanaged({"description": "Notes.", "tags": "a"}))
    plan = planned(source)
    step, action = only_step(plan)
    assert callable(edit)
    unsafe = replace(step, action=replace(action, set=edit(action.set)))

    assert audit(source, replace(plan, actions=(unsafe,)))
    assert audit(replace(source, orders=type(source.orders)()), plan)


@pytest.mark.parametrize(
    ("guest", "why"),
    [
        pytest.param(
            unmanaged(), "it has the VMID of web, but is not adopted", id="vmid-in-a-manifest"
        ),
        pytest.param(
            b.guest(101, config=b.config(hardware_id="uuid:3")),
            "it has no owner mark",
            id="no-owner-mark",
        ),
        pytest.param(
            b.guest(101, config=b.config(b.mark(), hardware_id="uuid:3")),
            "it is a copy of guest 10000, web (guest 1)",
            id="copy",
        ),
        pytest.param(
            b.guest(config=b.config(b.mark(), hardware_id="uuid:3")),
            "it has the owner mark of web (guest 1), but another UUID or MAC address",
            id="another-hardware-id",
        ),
        pytest.param(
            b.guest(config=b.config(replace(b.mark(), cluster=ClusterName("else")))),
            "it is managed by the qlop of cluster else",
            id="managed-by-another-qlop",
        ),
    ],
)
def test_unmanaged_guest_is_listed_with_the_reason(guest: ObservedGuest, why: str) -> None:
    plan = planned(source_of(wanted(), guest, orders=()))

    (found,) = plan.unmanaged
    assert (found.vmid, found.node, found.why) == (guest.vmid, guest.node, why)


@pytest.mark.parametrize(("only", "names"), [(None, ["web"]), (100, ["web"]), (101, [])])
def test_previews_leave_out_managed_and_missing_guests(only, names):
    desired = b.desired(
        wanted(), b.desired_guest("shop", vmid=101), b.desired_guest("new", vmid=102)
    )
    shop = b.guest(101, name="shop", config=b.config(b.mark("shop", vmid=101)))
    source = b.plan_input(desired, b.observed(unmanaged(), shop))

    assert list(adopt_guest.adoption_previews(source, only)) == names


@pytest.mark.parametrize(
    ("vmid", "text"), [(100, "whose manifest has the same vmid"), (None, "is already managed")]
)
def test_guest_of_another_manifest_is_not_adopted(vmid, text):
    desired = b.desired(wanted(), b.desired_guest("shop", vmid=vmid))
    shop = b.guest(100, name="shop", config=b.config(SHOP_MARK))

    plan = planning.plan_of(desired, b.observed(shop), orders=[ADOPT])

    assert planning.verbs(plan, "web") == ()
    assert text in planning.held(plan).message
