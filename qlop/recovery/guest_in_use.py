"""Find the guest that a command means. If there is none, say why, and what to do next."""

from qlop.model.desired.state import DesiredGuest
from qlop.model.messages.command_error import CommandError
from qlop.model.observed.state import ObservedGuest
from qlop.model.status.cycle_result import CycleResult, problem_of
from qlop.model.status.outage import offline_remedy
from qlop.model.verdict import Hold, held_in
from qlop.rules.builder.plan_builder import PlanBuilder


def check_cluster(seen: CycleResult, name: str) -> None:
    """Check that the manifests are valid, and that the whole cluster was read.

    Raises:
        CommandError: if not.
    """
    if problem := problem_of(seen):
        raise CommandError(
            f"{name} can't be restored now: {problem}",
            "`qlop status` shows the cause, and what to do. Then run this command again",
        )


def existing(seen: CycleResult, want: DesiredGuest) -> ObservedGuest:
    """Return the managed guest of a manifest, on a node that is online.

    Raises:
        CommandError: with the reason why there is none, and the next command.
    """
    assert seen.inputs is not None, "the cluster was read"
    assert seen.plan is not None, "the cluster was read"
    builder, name, is_online = PlanBuilder(seen.inputs), want.name, seen.inputs.observed.is_online
    guest = builder.ownership.owned.get(want.replica)
    if guest is not None and is_online(guest.node):
        return guest
    held = held_in(seen.plan.verdicts[name].verdict)
    if held is None:
        raise CommandError(
            f"{name} has no guest yet. qlop plans to create or adopt one.",
            "if it had a guest, add the storage with its backups in PVE before that, and run this"
            " command again. To see the plan: `qlop plan`",
        )
    steps = [held.remedy]
    if held.reason is Hold.CONFIG_UNREAD:  # Without a journal, the node of the guest is unknown.
        nodes = {one.node for one in builder.ownership.unread if not is_online(one.node)}
        steps = [offline_remedy(node) for node in sorted(nodes)] or steps
    raise CommandError(
        f"{name} has no guest that qlop can use now. {held.message}",
        "\n".join(filter(None, [*steps, f"For details: `qlop explain {name}`."])),
    )
