"""Describe what a planning rule proposes, and turn it into planned actions."""

from collections.abc import Iterable
from dataclasses import replace
from typing import TypedDict

from qlop.model.action.action import ConfigureGuest, CreateGuest
from qlop.model.action.action_id import action_id
from qlop.model.action.traits import queues_of
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.device import CLOUD_INIT_VOLUME
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.ids import GuestName, NodeName, ServiceName, VmId
from qlop.model.observed.state import GuestConfig, Observed, ObservedBackup, ObservedGuest
from qlop.model.plan.plan import OtherGuest, PlannedAction, Precondition, ProposedAction
from qlop.model.value_class import value_class
from qlop.model.verdict import Held, Hold
from qlop.rules.ownership.marks import config_of


@value_class
class Proposal:
    """The actions that a rule proposes for a guest, in order, and why others are held."""

    steps: tuple[ProposedAction, ...] = ()
    held: Held | None = None
    note: str = ""
    warnings: tuple[str, ...] = ()
    """Differences that the manifest only reports (``changes: report``)."""
    waiting: ProposedAction | None = None
    """The action for which ``held`` awaits a window or an approval. Without it, nobody is asked."""

    @staticmethod
    def hold(reason: Hold, message: str, remedy: str = "") -> Proposal:
        """Return a proposal without actions, and why it has none."""
        return Proposal(held=Held(reason=reason, message=message, remedy=remedy))


class OnGuest(TypedDict):
    """The fields that all actions on guests have."""

    subject: GuestName
    vmid: VmId
    kind: GuestKind
    node: NodeName


def on_guest(name: GuestName, guest: ObservedGuest) -> OnGuest:
    """Return the fields that direct an action at an existing guest."""
    return OnGuest(subject=name, vmid=guest.vmid, kind=guest.kind, node=guest.node)


def on_vmid(want: DesiredGuest, vmid: VmId, node: NodeName) -> OnGuest:
    """Return the fields that direct an action at a guest that may not exist yet."""
    return OnGuest(subject=want.name, vmid=vmid, kind=want.kind, node=node)


def precondition_of(
    config: GuestConfig, power: Power | None = None, backup: ObservedBackup | None = None
) -> Precondition:
    """Return what must still be true of a managed guest when an action is sent."""
    assert config.mark is not None, "only managed guests are changed"
    return Precondition(
        mark=config.mark,
        hardware_id=config.hardware_id,
        power=power,
        backup=backup,
        digest=config.digest,
    )


def unchanged_guest(guest: ObservedGuest, power: Power | None = Power.STOPPED) -> OtherGuest:
    """Return the state of another managed guest that an action requires."""
    config = config_of(guest)
    assert config.mark is not None, "an action can only require a managed guest"
    return OtherGuest(
        vmid=guest.vmid,
        kind=guest.kind,
        node=guest.node,
        mark=config.mark,
        hardware_id=config.hardware_id,
        power=power,
    )


def relying_on(guest: ObservedGuest, step: ProposedAction) -> ProposedAction:
    """Return an action that is only sent if another guest has not changed.

    The list of guests is up to ten seconds old, so that guest may have changed since.
    """
    assert step.precondition is not None, "the action is on an existing guest"
    power = guest.power if guest.power is not Power.UNKNOWN else None
    return replace(
        step, precondition=replace(step.precondition, other_guest=unchanged_guest(guest, power))
    )


def in_sequence(
    steps: Iterable[ProposedAction], service: ServiceName, index: int, fingerprint: str = ""
) -> tuple[PlannedAction, ...]:
    """Return planned actions for one guest. Each action waits for the previous one."""
    chain: list[PlannedAction] = []
    for step in steps:
        chain.append(
            PlannedAction(
                id=action_id(step.action),
                action=step.action,
                reason=step.reason,
                impact=step.impact,
                service=service,
                index=index,
                precondition=step.precondition,
                queues=(*queues_of(step.action), *step.queues),
                hardware_id=step.hardware_id,
                expects=step.expects,
                changes=step.changes,
                after=(chain[-1].id,) if chain else (),
                fingerprint=fingerprint,
                role=step.role,
                before=step.before,
                prepares=step.prepares,
                awaits_checks=step.awaits_checks,
                hints=step.hints,
                notes=step.notes,
                upgrade=step.upgrade,
                confirmed=step.confirmed,
                is_by_hand=step.is_by_hand,
                endangers_others=step.endangers_others,
                leaves_disk=step.leaves_disk,
                needs_force=step.needs_force,
                shown=step.shown,
                devices=step.devices,
            )
        )
    return tuple(chain)


def removed_guest_name(service: ServiceName, index: int) -> GuestName:
    """Return the name of a managed guest that was removed from the manifests."""
    return GuestName(f"{service}-{index}")


def with_movable_drive(step: ProposedAction, observed: Observed) -> ProposedAction:
    """Return a step that asks for the format raw if it creates a cloud-init drive on Btrfs.

    PVE would choose qcow2, and can't migrate that from Btrfs (``volume_export_formats``).
    """
    action = step.action
    if not isinstance(action, CreateGuest | ConfigureGuest):
        return step
    drives = {
        f"{one.storage}:{CLOUD_INIT_VOLUME}"
        for one in observed.storages.values()
        if one.plugin == "btrfs"
    }
    options = action.params if isinstance(action, CreateGuest) else action.set
    raw = {key: f"{value},format=raw" for key, value in options.items() if value in drives}
    if not raw:
        return step
    if isinstance(action, CreateGuest):
        return replace(step, action=replace(action, params={**options, **raw}))
    return replace(step, action=replace(action, set={**options, **raw}))
