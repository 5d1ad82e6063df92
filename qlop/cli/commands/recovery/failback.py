"""``qlop failback``: give a repaired node its guests back, and free their old disks."""

import sys
from collections.abc import Iterator
from dataclasses import replace
from typing import Annotated

import typer

from qlop.cli import options, order_options
from qlop.cli.client.daemon_poll import DaemonPoll
from qlop.cli.commands.features.drain.drain import STAY_FOR
from qlop.cli.commands.features.drain.progress import Consent
from qlop.cli.commands.recovery import follow_failback
from qlop.cli.order_options import OrderOptions
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.cli.recovery import node_reading
from qlop.cli.recovery.follow_order import INTERRUPTED
from qlop.cycle.controller.cycle import CycleResult
from qlop.model.guest.guest import Power
from qlop.model.ids import NodeName, VmId
from qlop.model.messages.labels import Labels
from qlop.model.plan.failback import Failback, GuestReturn
from qlop.model.plan.plan import PlanInput
from qlop.model.plan.questions import Questions
from qlop.model.plan.relocation import BLOCK_LASTS
from qlop.model.text.json_value import Plain
from qlop.model.text.line import Span, Tone, line
from qlop.model.value_class import value_class
from qlop.prediction.preview import problem_of
from qlop.recovery.failback import failback_plan, progress
from qlop.recovery.failback.failback_plan import Wishes
from qlop.recovery.failback.progress import Progress
from qlop.reporting import tty
from qlop.reporting.render import failback_block
from qlop.reporting.render.failback import guest_document, plan_lines
from qlop.watch.oversight.run import known_agents


@value_class
class FailbackOptions:
    """What is done, and what a script confirms."""

    skip: Annotated[
        list[str] | None,
        typer.Option(
            "--skip",
            metavar="NAME",
            help="Leave this guest or service for later. May be given several times.",
        ),
    ] = None
    rescue: Annotated[
        list[str] | None,
        typer.Option(
            "--rescue",
            metavar="NAME",
            help="Only join the old guest with its disks, so that you can copy its data or undo"
            " the restore. Nothing is freed. May be given several times.",
        ),
    ] = None
    not_replaced: Annotated[
        list[str] | None,
        typer.Option(
            "--not-replaced",
            metavar="NAME",
            help="Confirm that no restored guest has taken the place of this one."
            " May be given several times.",
        ),
    ] = None
    works: Annotated[
        list[str] | None,
        typer.Option(
            "--works",
            metavar="NAME",
            help="You have seen that nothing is wrong with this guest, although it gives qlop no answer."
            " May be given several times.",
        ),
    ] = None
    stay: Annotated[
        bool, typer.Option("--stay", help="Leave all working guests where they are, for good.")
    ] = False
    dry_run: Annotated[
        bool, typer.Option("--dry-run", help="Show what would be done, and change nothing.")
    ] = False
    no_wait: Annotated[
        bool,
        typer.Option(
            "--no-wait",
            help="Print the block, and do not wait. Moves that need an approval then wait until"
            " you run this command again.",
        ),
    ] = False
    yes: Annotated[
        bool,
        typer.Option(
            "--yes", "-y", help="Do not ask. No data is freed, and no guest is restarted."
        ),
    ] = False
    frees: Annotated[
        bool,
        typer.Option(
            "--free-old-disks",
            help="With --yes: delete or overwrite the last data from before the failure.",
        ),
    ] = False
    restarts: Annotated[
        bool,
        typer.Option("--allow-restarts", help="With --yes: restart guests that can't move live."),
    ] = False


def failback(
    node: Annotated[str, typer.Argument(help="The node that had failed, and is online again.")],
    *,
    chosen: FailbackOptions,
    given: OrderOptions,
    as_json: options.Json = False,
) -> int:
    """Give a repaired node its guests back, and free their old disks.

    The command shows its plan, asks, and prints at most one block for root. The old disks have the
    last data from before the failure. They are freed only if you confirm that, and if the guest in
    use is not down and has a sound backup. After an interruption, run the same command again.

    Exit codes: 0 all is done, 2 a dry run has steps, 3 guests are left for later, 1 error.
    """
    wishes = Wishes(
        node=NodeName(node),
        skip=frozenset(chosen.skip or ()),
        rescue=frozenset(chosen.rescue or ()),
        not_replaced=frozenset(chosen.not_replaced or ()),
        works=frozenset(chosen.works or ()),
        stays=chosen.stay,
        frees=chosen.frees or not chosen.yes,
        restarts=chosen.restarts or not chosen.yes,
    )
    seen = _read(wishes, given)
    inputs = _inputs_of(seen)
    labels = node_reading.labels(seen, given)
    if refusal := failback_plan.refusal(inputs, wishes):
        raise CommandError(*refusal)
    plan = failback_plan.plan(inputs, wishes)
    if plan.guests:
        (terminal.show_on_stderr if as_json else terminal.show)(plan_lines(plan, labels))
    if chosen.dry_run:
        return _end_dry_run(plan, as_json=as_json)
    if plan.ready and not chosen.yes:
        wishes = _confirmed(plan, wishes)
        plan = failback_plan.plan(inputs, wishes)

    afterwards = f"The orders stay. To continue, run `qlop failback {node}` again."
    poll = DaemonPoll.of(given.config, given.overrides, afterwards=afterwards)
    orders = failback_plan.orders(
        inputs, wishes, lambda: order_options.head(given, default=STAY_FOR)
    )
    if orders:
        order_options.deliver(orders, given)
    # The hour begins with the reading, because the answer may have taken long.
    block = failback_block.block(plan, inputs.cluster_now + BLOCK_LASTS)
    _show_block(node, block, waits=not chosen.no_wait and tty.can_ask(), as_json=as_json)
    document: dict[str, Plain] = {**_document(plan), "block": block}
    if chosen.no_wait and plan.ready:
        if as_json:
            terminal.show_json(document)
        else:
            terminal.say(f"To finish, and to see the result, run `qlop failback {node}` again.")
        return options.CONVERGED

    may_ask = not (chosen.yes or as_json)
    try:
        if block and not tty.can_ask():
            left = {row.name: row.obstacle or "Paste the block first." for row in plan.guests}
        else:
            plan = replace(plan, guests=(*plan.guests, *_starting(seen, plan)))
            left = _follow(inputs, plan, wishes, given, poll, labels=labels, may_ask=may_ask)
    except KeyboardInterrupt:
        terminal.show_note("Stopped waiting. To continue, run the same command again.")
        return INTERRUPTED
    if as_json:
        document["left"] = [{"name": name, "message": why} for name, why in left.items()]
        terminal.show_json(document)
    else:
        _show_result(plan, wishes, left, labels)
    return options.HELD if left else options.CONVERGED


def _inputs_of(seen: CycleResult) -> PlanInput:
    assert seen.inputs is not None, "the cluster was read"
    return seen.inputs


def _read(wishes: Wishes, given: OrderOptions, agreed: Failback | None = None) -> CycleResult:
    """Read the cluster. With ``agreed``, also find out whether the guests of that plan work."""
    settings = options.settings_of(given.config, given.overrides)

    def check(seen: CycleResult) -> None:
        if not seen.status.only_watches and (problem := problem_of(seen)):
            raise CommandError(problem)
        if seen.inputs is None or not seen.inputs.observed.complete:
            raise CommandError("The cluster can't be read completely.", "see `qlop status`")

    def with_agents(seen: CycleResult) -> CycleResult:
        inputs = _inputs_of(seen)
        agents = known_agents.read(settings.journal.parent, inputs)
        return replace(seen, inputs=replace(inputs, known_agents=agents))

    def ask(seen: CycleResult) -> Questions:
        inputs = _inputs_of(with_agents(seen))
        asked = failback_plan.questions(inputs, wishes)
        return asked if agreed is None else asked.joined(progress.questions(inputs, agreed))

    def must_work(seen: CycleResult) -> set[VmId]:
        vmids = failback_plan.guests_with_old_data(_inputs_of(seen), wishes.node)
        if agreed is not None:
            vmids |= {guest.vmid for guest in progress.started(_inputs_of(seen), agreed).values()}
        return vmids

    return with_agents(node_reading.read(settings, ask, check, must_work))


def _starting(seen: CycleResult, plan: Failback) -> Iterator[GuestReturn]:
    """Yield the guests that the block of an earlier run has brought home, and that qlop starts."""
    moved = _inputs_of(seen).orders.relocations.keys() - {row.vmid for row in plan.guests}
    for guest in seen.status.subjects:
        is_off_at_home = guest.node == plan.node and guest.power is Power.STOPPED
        if guest.vmid in moved and is_off_at_home and not (guest.is_ready or guest.orphan):
            yield GuestReturn(name=guest.name, vmid=guest.vmid, starts=True)


def _document(plan: Failback) -> dict[str, Plain]:
    return {"node": plan.node, "plan": [guest_document(guest) for guest in plan.guests]}


def _end_dry_run(plan: Failback, *, as_json: bool) -> int:
    if as_json:
        terminal.show_json(_document(plan))
    elif not plan.guests:
        terminal.say(f"Nothing is left to do for {plan.node}.")
    if plan.ready != plan.guests:
        return options.HELD
    return options.CHANGES if plan.guests else options.CONVERGED


def _confirmed(plan: Failback, wishes: Wishes) -> Wishes:
    """Ask once, and return what the answer allows. Only its own word frees data.

    Raises:
        CommandError: if the person allows nothing.
    """
    if not any(guest.frees for guest in plan.guests):
        if not terminal.is_confirmed("yes", 'Type "yes" to continue', flag="--yes"):
            raise CommandError("Nothing was changed.")
        return replace(wishes, frees=False)
    word = "free old disks"
    question = f'Type "{word}" to do all this, or "keep" to do only what deletes nothing'
    answer = terminal.chosen_word([word, "keep"], question, flag="--yes --free-old-disks")
    if answer is None:
        raise CommandError("Nothing was changed.")
    return replace(wishes, frees=answer == word)


def _show_block(node: str, block: str, *, waits: bool, as_json: bool) -> None:
    """Show the commands for root. No line is wrapped, so that they can be copied."""
    if not block:
        return
    then = "qlop waits, and then does the rest." if waits else "It is valid for an hour."
    stream = sys.stderr if as_json else sys.stdout
    stream.write(f"Paste this as root on {node}. {then}\n\n{block}\n\n")
    stream.flush()


def _follow(
    inputs: PlanInput,
    plan: Failback,
    wishes: Wishes,
    given: OrderOptions,
    poll: DaemonPoll,
    *,
    labels: Labels,
    may_ask: bool,
) -> dict[str, str]:
    def look() -> Progress:
        now = _inputs_of(_read(wishes, given, plan))
        if not now.observed.is_online(plan.node):
            raise CommandError(f"Node {plan.node} is offline again.", "see `qlop status`")
        return Progress(agreed=plan, rest=failback_plan.plan(now, wishes), inputs=now)

    confirmed = set()
    for guest in plan.ready:
        if guest.vmid is not None and guest.migration is not None:
            confirmed.add((guest.vmid, guest.migration.value))
    consent = Consent(given=given, may_ask=may_ask, confirmed=frozenset(confirmed))
    first = Progress(agreed=plan, rest=plan, inputs=inputs)
    return follow_failback.follow(first, look, consent, poll, labels)


def _show_result(plan: Failback, wishes: Wishes, left: dict[str, str], labels: Labels) -> None:
    if done := [labels.of(guest.name) for guest in plan.ready if guest.name not in left]:
        terminal.say(Span(f"Done: {', '.join(done)}.", Tone.GOOD))
    if left and plan.ready:
        terminal.say(Span("Left for later:", Tone.WARN))
        terminal.show(
            line(f"  {labels.of(name)}: {labels.text(why)}") for name, why in left.items()
        )
    if left or wishes.rescue:
        terminal.say(f"To do the rest later, run `qlop failback {plan.node}`.")
    else:
        terminal.say(f"Nothing is left to do for {plan.node}.")
