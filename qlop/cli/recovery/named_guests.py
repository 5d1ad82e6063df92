"""Find the guests that the options of ``qlop restore --all`` and ``--node`` name."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace

from qlop.cli.printing.terminal import CommandError
from qlop.cli.recovery import chosen_backup
from qlop.cycle.controller.cycle import CycleResult
from qlop.model.ids import GuestName, NodeName
from qlop.recovery.site_restore.node_plan import NodePlan, plan_for
from qlop.recovery.site_restore.site_plan import Wishes
from qlop.recovery.site_restore.stranded import Stranded


def added_to(
    wishes: Wishes, seen: CycleResult, *, from_replica: Sequence[str], **options: Sequence[str]
) -> Wishes:
    """Return the wishes with the guests of each option.

    Raises:
        CommandError: if a name is unknown, or two options contradict each other.
    """
    if not from_replica and not any(options.values()):
        return wishes
    plan = plan_for(seen, wishes)
    stranded = [*plan.stranded.values()] if isinstance(plan, NodePlan) else []

    def guests(option: str) -> frozenset[GuestName]:
        return frozenset().union(*(_named(seen, stranded, typed) for typed in options[option]))

    replicas: dict[GuestName, NodeName | None] = {}
    for typed in from_replica:
        name, _, node = typed.partition("@")
        replicas |= dict.fromkeys(_named(seen, stranded, name), NodeName(node) or None)
    wishes = replace(
        wishes,
        empty=guests("empty"),
        skip=guests("skip"),
        from_backup=guests("from_backup"),
        from_replica=replicas,
        keep_disks=guests("keep_disks"),
        not_replaced=guests("not_replaced"),
    )
    choices = Counter([*replicas, *wishes.keep_disks, *(wishes.from_backup | wishes.empty)])
    for name, count in sorted(choices.items()):
        if count > 1:
            raise CommandError(f"Two options choose a copy of {name}.", "give only one of them")
    return wishes


def _named(seen: CycleResult, stranded: Sequence[Stranded], typed: str) -> list[GuestName]:
    """Return the guests of the dead node with this name or VMID, or else those of the manifests."""
    assert seen.inputs is not None, "the cluster was read"
    matches = [guest for guest in stranded if typed in {guest.title, str(guest.guest.vmid)}]
    if len(matches) == 1:
        return [matches[0].name]
    if matches and all(guest.want is None for guest in matches):
        vmids = ", ".join(guest.name for guest in matches)
        raise CommandError(f"Several guests are called {typed}.", f"use a VMID: {vmids}")
    for order in seen.inputs.orders.relocations.values():
        if order.is_unmanaged and typed in {order.name, str(order.vmid)}:
            return []  # The same command is repeated, and this guest is back.
    if seen.status.only_watches:
        names = ", ".join(guest.title for guest in stranded) or "none"
        raise CommandError(f"The node has no guest {typed}.", f"its guests are: {names}")
    return [want.name for want in chosen_backup.guests_in(seen, typed)]
