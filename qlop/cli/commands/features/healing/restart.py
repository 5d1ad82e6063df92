"""``qlop restart NAME…``: restart guests."""

from collections.abc import Collection, Mapping
from dataclasses import replace
from datetime import timedelta
from typing import Annotated

import typer

from qlop.cli import by_tag, options, order_options
from qlop.cli.client import fresh_manifests
from qlop.cli.client.daemon_poll import DaemonPoll
from qlop.cli.order_options import OrderOptions, State
from qlop.cli.printing import summary, terminal
from qlop.cli.printing.terminal import CommandError
from qlop.cli.recovery import follow_order, running_copy
from qlop.cli.setup.dialog import Dialog
from qlop.cycle.command_rules import order_check, tag_choice
from qlop.cycle.command_rules.tally import Result, Tally
from qlop.model.guest.impact import Impact
from qlop.model.ids import GuestName, ServiceName, VmId
from qlop.model.orders.orders import RESTART_WITHIN, Restart
from qlop.model.status.agent_wait import AGENT_PATIENCE
from qlop.model.status.checked import BootProof
from qlop.model.text.duration import duration_text

BOOT_PAUSE = timedelta(minutes=2)
"""The time that a guest gets before the next restart, if nothing shows its boot."""

Chosen = dict[str, tuple[str, int, int]]
"""The service, the index and the VMID of guests, by name."""

Names = Annotated[
    list[str] | None,
    typer.Argument(
        metavar="NAME", help="Running guests, or services for all their running guests."
    ),
]
Waiting = Annotated[
    bool,
    typer.Option("--waiting", help="Restart all running guests with keys that wait for a boot."),
]
Yes = Annotated[
    bool, typer.Option("--yes", "-y", help="Do not ask about several guests or pending values.")
]
AllChecks = Annotated[
    bool,
    typer.Option(
        "--all-checks/--no-all-checks",
        help="Stop if a check with reportOnly does not pass after the restart.",
    ),
]
Reset = Annotated[
    bool,
    typer.Option(
        "--reset",
        help="Reset the VM without a shutdown. Data that it has not written yet is lost.",
    ),
]


def restart(
    names: Names = None,
    *,
    tags: by_tag.Tags = None,
    waiting: Waiting = False,
    reset: Reset = False,
    yes: Yes = False,
    all_checks: AllChecks = True,
    wait: follow_order.Wait = True,
    given: OrderOptions,
    as_json: options.Json = False,
) -> int:
    """Restart a guest: shut it down and start it again.

    The guests of a service restart in turn, so that no more than its `maxUnavailable` are down at
    once. The order is valid for one restart, and expires after ten minutes for each guest.

    With several names, `--tag` or `--waiting`, the command asks once, and restarts one guest after
    the other. A guest is back when all its health checks pass, its disks are mounted, and its
    guest agent answers again.
    The command stops at the first guest that does not come back. After a guest with neither
    checks nor an agent, it pauses for two minutes. Each of these orders is valid for 20 minutes.

    `--tag` begins with the guests that are down, and never restarts the last working guest of a
    service with replicas.

    To go on past a check with `reportOnly` that you know to be broken, use `--no-all-checks`.

    `--waiting` also takes the guests whose change waits for the approval of a reboot. The command
    shows these changes before its question. With `--yes` or without a terminal, it applies none of
    them, prints how to approve them, and exits with 3.

    Without `--waiting`, the guest starts as it is, and a change of its manifest goes on waiting.
    But any start applies the values that are pending in PVE, so the command asks about them first.
    It refuses a suspended guest.

    The daemon carries out `--reset` within two minutes or never, also for a suspended VM.

    If a guest is off because it waits for a service in `dependsOn`, this command starts it anyway.
    """
    names = names or []
    if [bool(names), bool(tags), waiting].count(True) != 1:
        raise typer.BadParameter("give either NAME, --tag or --waiting")
    if len(names) != 1 and (reset or as_json or not wait):
        raise typer.BadParameter("--reset, --no-wait and --json take only one name")
    if reset and not all_checks:
        raise typer.BadParameter("--no-all-checks can't be combined with --reset")
    if not reset:
        fresh_manifests.refresh(options.socket_of(given.config, given.overrides))
    state = order_options.read_state(given)
    if waiting or not state.known:
        order_options.require_plan(given)
    if waiting:
        return _restart_waiting(state, given, yes=yes, all_checks=all_checks)
    if tags:
        return _restart_by_tag(tags, state, given, yes=yes, all_checks=all_checks)
    if len(names) > 1:
        return _restart_in_turn(names, state, given, yes=yes, all_checks=all_checks)
    name = state.one_guest(names[0]) if reset else state.name_of(names[0])
    if reset and name not in state.waiting:
        stored = order_options.request("reset", {"name": name}, given)
        if stored is not None:
            return follow_order.follow(stored, given, wait=wait, as_json=as_json)
    chosen = _chosen(name, state)
    if not reset:
        _show_effects(chosen, state, given)
        if chosen.keys() & state.pending:
            _confirm(f"Restart {', '.join(chosen)} with these pending values?", yes=yes)
    orders = _orders(chosen, state, given, reset=reset, all_checks=all_checks)
    tally = Tally(chosen, Result.NOT_RESTARTED)
    with summary.at_end(tally):
        return follow_order.give(orders, given, wait=wait, as_json=as_json, tally=tally)


def _restart_by_tag(
    tags: list[str], state: State, given: OrderOptions, *, yes: bool, all_checks: bool
) -> int:
    choice = by_tag.managed_guests(tags, given, retired=state.orphans, with_health=True)
    restarts = tag_choice.to_restart(choice)
    if restarts.off:
        terminal.show_note(f"Not running, so not restarted: {tag_choice.labels_of(restarts.off)}.")
    doubts = {
        guest.subject: doubt
        for guest in restarts.running
        if (doubt := tag_choice.doubt_about(guest))
    }
    return _restart_in_turn(
        [guest.subject for guest in restarts.running],
        replace(state, name_of=str),  # These are the names in the manifests already.
        given,
        yes=yes,
        all_checks=all_checks,
        doubts=doubts,
        staying_down=[guest.subject for guest in restarts.staying_down],
    )


def _restart_waiting(
    state: State, given: OrderOptions, *, yes: bool, all_checks: bool = True
) -> int:
    if not state.known or state.awaiting_boot is None:
        raise CommandError("qlop does not know which guests wait for a boot.", "see `qlop status`")
    asking = _asking_for_reboot(state)
    can_ask = Dialog(says_yes=yes).can_ask
    names = [*state.awaiting_boot, *(asking if can_ask else ())]
    code = options.CONVERGED
    if names:
        code = _restart_in_turn(
            names, state, given, yes=yes, all_checks=all_checks, only_as_shown=True
        )
        state = order_options.read_state(given)
    else:
        terminal.show_note("No running guest waits only for a boot.")
    for guest in state.running:
        if _requests(guest, state):
            approve = options.command_text(f"approve {guest}", given.config)
            terminal.show_note(f"A change of {guest} still waits for an approval: {approve}")
    return options.HELD if code == options.CONVERGED and asking and not can_ask else code


def _asking_for_reboot(state: State) -> list[str]:
    """Return the guests with a request for a reboot whose changes a restart would apply."""
    asks = (one for one in state.awaiting_approval if one.has_impact(Impact.REBOOT))
    return sorted({one.subject for one in asks} & state.with_restart.keys())


def _requests(guest: str, state: State) -> list[str]:
    return [one.id for one in state.awaiting_approval if one.subject == guest]


def _has_other_changes(guest: str, shown: State, now: State) -> bool:
    """Return whether a restart would apply something that was not part of the question."""
    if guest not in now.with_restart:
        return guest in shown.with_restart
    is_same_text = now.with_restart[guest] == shown.with_restart.get(guest)
    return not is_same_text or _requests(guest, now) != _requests(guest, shown)


def _restart_in_turn(
    names: list[str],
    state: State,
    given: OrderOptions,
    *,
    yes: bool,
    all_checks: bool,
    only_as_shown: bool = False,
    doubts: Mapping[str, str] | None = None,
    staying_down: Collection[str] = (),
) -> int:
    """Order each restart only after the guest before it is back, so that no order stays behind."""
    chosen: Chosen = {}
    for name in names:
        chosen |= _chosen(state.name_of(name), state)
    stored = order_options.active_orders(given)
    for guest, (service, _, _) in chosen.items():  # Refuse a later guest before the first restart.
        node = state.nodes_of[guest]
        order_check.refuse_suspended(stored, GuestName(guest), ServiceName(service), node)
    # A script has seen no change, so its --yes approves none.
    changes = state.with_restart if only_as_shown and Dialog(says_yes=yes).can_ask else {}
    _show_effects(chosen, state, given, changes)
    left, poll = [*chosen], DaemonPoll.of(given.config, given.overrides)
    proofs = [one.value for one in BootProof if one is BootProof.CHECKS or poll.has_daemon()]
    unseen = [guest for guest in left if state.boot_proofs.get(guest) not in proofs]
    if unseen:
        terminal.show_note(
            f"qlop can't see the boot of {', '.join(unseen)}: it watches no health check and"
            f" no guest agent there. It pauses for {duration_text(BOOT_PAUSE)} before the next"
            " guest, and then goes on even if the boot has failed."
        )
    question = _question(left, doubts or {}, staying_down)
    if yes and (doubts or staying_down):
        terminal.show_note(f"{question} Yes, by --yes.")
    _confirm(question, yes=yes)
    tally = Tally(left, Result.NOT_RESTARTED)
    code = options.CONVERGED
    try:
        while left and code == options.CONVERGED:
            guest = left[0]
            if changes and _has_other_changes(guest, state, order_options.read_state(given)):
                terminal.show_note(f"The waiting changes of {guest} are no longer the ones shown.")
                return options.HELD
            [order] = _orders(
                {guest: chosen[guest]}, state, given, reset=False, all_checks=all_checks
            )
            assert order.until is not None, "a restart has an end"
            order = replace(order, until=order.until + AGENT_PATIENCE, changes=changes.get(guest))
            code = follow_order.give([order], given, wait=True, as_json=False, tally=tally)
            left.pop(0)
            if left and code == options.CONVERGED and guest in unseen:
                code = _pause(guest, poll)
    finally:
        _sum_up(tally, given, all_checks=all_checks, only_as_shown=only_as_shown)
    return code


def _confirm(question: str, *, yes: bool) -> None:
    if not Dialog(says_yes=yes).confirm(question, default=False):
        raise CommandError("Nothing was restarted.")


def _question(guests: list[str], doubts: Mapping[str, str], staying_down: Collection[str]) -> str:
    names = ", ".join(
        f"{guest} ({doubts[guest]})" if guest in doubts else guest for guest in guests
    )
    question = f"Restart {names}, one after the other"
    if not staying_down:
        return f"{question}?"
    stay = "stays" if len(staying_down) == 1 else "stay"
    return f"{question}, although {', '.join(staying_down)} {stay} down?"


def _sum_up(
    tally: Tally,
    given: OrderOptions,
    *,
    all_checks: bool,
    only_as_shown: bool,
) -> None:
    """Show the summary, with the command for the guests that were not restarted."""
    left = tally.guests_with(Result.NOT_RESTARTED)
    if not left:
        summary.show(tally)
        return
    again = "--waiting" if only_as_shown else " ".join(left)
    if not all_checks:
        again = f"{again} --no-all-checks"
    rest = options.command_text(f"restart {again}", given.config)
    if not tally.has_several:
        terminal.show_note(f"Not restarted: {tally.names(left)}. To go on: {rest}")
    elif failed := tally.guests_with(Result.FAILED):
        summary.show(tally, f"To go on although {tally.names(failed)} may be down: {rest}")
    else:
        summary.show(tally, f"To go on: {rest}")


def _pause(guest: str, poll: DaemonPoll) -> int:
    """Give a guest time for its boot, and return the exit code."""
    terminal.show_note(f"Waiting {duration_text(BOOT_PAUSE)} for the boot of {guest}.")
    try:
        poll.pause(BOOT_PAUSE.total_seconds())
    except KeyboardInterrupt:
        return follow_order.INTERRUPTED
    return options.CONVERGED


def _chosen(name: str, state: State) -> Chosen:
    """Return the guests that a name means."""
    named = [name] if name in state.guests else state.guests_of(name)
    running_copy.warn(state, named)
    running = {one: state.running[one] for one in named if one in state.running}
    waiting = {guest: state.waiting[guest] for guest in named if guest in state.waiting}
    chosen = running or waiting
    if not chosen:
        raise CommandError(
            f"{name} is not a running guest that qlop manages",
            "`qlop status --all` lists all guests. qlop starts a managed guest by itself. If it"
            f" stays off, `qlop explain {name}` says why.",
        )
    if stopped := [one for one in named if one not in chosen]:
        terminal.show_note(f"Not running, so not restarted: {', '.join(stopped)}.")
    return chosen


def _show_effects(
    chosen: Chosen, state: State, given: OrderOptions, with_changes: Collection[str] = ()
) -> None:
    """Say what each restart applies, and give the command for a change that goes on waiting."""
    for guest in chosen:
        if pending := "; ".join(state.pending.get(guest, ())):
            terminal.show_note(f"Any start of {guest} applies pending values of PVE: {pending}.")
        change = "; ".join(state.with_restart.get(guest, ()))
        if guest in with_changes:
            terminal.show_note(f"The restart of {guest} also applies a waiting change: {change}.")
        elif change or _requests(guest, state):
            words = f"approve {guest}"
            if not _requests(guest, state):  # The change waits for a window.
                words += " --emergency --for 1h -r REASON"
            terminal.show_note(
                f"The restart of {guest} does not apply its waiting change"
                f"{change and f' ({change})'}. To apply it: {options.command_text(words, given.config)}"
            )


def _orders(
    chosen: Chosen, state: State, given: OrderOptions, *, reset: bool, all_checks: bool
) -> list[Restart]:
    return [
        Restart(
            **order_options.head(given, default=RESTART_WITHIN * len(chosen)),
            service=ServiceName(service),
            index=index,
            name=GuestName(guest),
            vmid=VmId(vmid),
            reset=reset,
            awaits_all_checks=None if all_checks else False,
            pending=None if reset else state.pending.get(guest),
        )
        for guest, (service, index, vmid) in chosen.items()
    ]
