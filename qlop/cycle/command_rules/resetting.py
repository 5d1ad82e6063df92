"""Decide whether ``qlop restart --reset`` and the button Reset give an order."""

from datetime import datetime

from qlop.cycle.command_rules.managed_guest import Target
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.messages.command_error import CommandError
from qlop.model.orders.active_orders import Orders
from qlop.model.orders.orders import Head, Restart
from qlop.model.plan import urgent_reset
from qlop.model.status.guest_record import GuestRecords
from qlop.model.status.outage import Cause
from qlop.model.status.status import Status
from qlop.model.verdict import Held, Hold
from qlop.rules.preconditions import availability, suspend

IN_PVE = "Reset the VM in PVE, in the menu beside Shutdown."


def reset(target: Target, status: Status, stored: Orders, head: Head) -> Restart:
    """Return the order that resets a VM at once. ``stored`` may be newer than the last cycle.

    Raises:
        CommandError: if that is not possible now.
    """
    want, guest = target.want, target.guest
    check(target, stored, head["at"])
    record = GuestRecords(status).with_vmid(guest.vmid)
    outage = record.outage if record is not None else None
    return Restart(
        **head,
        service=want.service,
        index=want.index,
        name=want.name,
        vmid=guest.vmid,
        reset=True,
        hardware_id=target.hardware_id,
        was_down=outage is not None,
        was_silent=outage is not None and outage.cause is Cause.HUNG,
    )


def check(target: Target, stored: Orders, at: datetime) -> None:
    """Raise ``CommandError`` if a VM can't be reset at once."""
    want = target.want
    guest = target.guest
    if guest.kind is GuestKind.CONTAINER:
        raise CommandError(
            f"{want.name} is a container, and PVE can't reset a container.",
            "Restart it. If it does not shut down, use Stop and then Start in PVE.",
        )
    last = stored.restarts.get(want.replica)
    is_recent = last is not None and last.reset and at < last.at + urgent_reset.RESET_WITHIN
    if last and is_recent and not urgent_reset.has_failed(last, target.builder.inputs):
        # After a lost answer, or a colleague's click, a second reset would interrupt the boot.
        raise CommandError(
            f"{last.by} has just ordered a reset of {want.name}.",
            "Look at its console. Another reset is possible after two minutes.",
        )
    if held := _obstacle(target):
        remedy = held.remedy
        if held.reason is Hold.TASK_RUNNING or guest.vmid in target.builder.tasks:
            remedy = "Wait for that task, or stop it in the task list of PVE. Then try again."
        raise CommandError(f"{want.name} can't be reset now. {held.message}", remedy)
    if guest.power is not Power.RUNNING:
        raise CommandError(
            f"Guest {want.name} is not running.",
            target.builder.start_remedy(guest, "Start or resume it in PVE."),
        )


def _obstacle(target: Target) -> Held | None:
    builder, guest = target.builder, target.guest
    if held := suspend.freeze_hold(builder.orders):
        return held
    if urgent_reset.running_restart(guest.vmid, builder.inputs):
        return None  # qlop stops that task.
    if guest.vmid in builder.tasks and not builder.is_busy(guest) and not guest.lock:
        return None  # A backup only waits for its turn.
    return availability.why_unavailable(builder, target.want.name, guest)
