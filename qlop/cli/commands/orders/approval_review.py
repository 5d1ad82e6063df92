"""Show what an approval allows, and ask if the person can't have seen it."""

from collections.abc import Iterable, Sequence
from dataclasses import replace
from pathlib import Path

from qlop.cli import options, order_options
from qlop.cli.client import daemon_client, fresh_manifests
from qlop.cli.client.daemon_client import DaemonReply
from qlop.cli.order_options import OrderOptions, State
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.cli.setup.dialog import Dialog
from qlop.cycle.command_rules import approving
from qlop.cycle.command_rules.waiting import Request
from qlop.model.action.action_id import action_name
from qlop.model.action.verb import Verb
from qlop.model.messages.shared_cause import guest_of, shared_causes
from qlop.model.text.line import line
from qlop.model.value_class import value_class
from qlop.sources import user_clone

_HINT = "  hint: "


@value_class
class Review:
    """The state before and after the daemon has loaded the newest manifests."""

    before: State
    state: State
    is_newest: bool = True

    def confirm(
        self,
        chosen: Sequence[Request],
        names: Sequence[str],
        *,
        yes: bool,
        as_json: bool,
        passes_fuse: bool,
    ) -> None:
        """Ask at most one question about the requests that ``names`` have chosen. None choose all.

        Raises:
            CommandError: if they need a confirmation, and do not get it.
        """
        question = approving.question(
            chosen,
            names,
            with_undoing_offers(self.before).awaiting_approval,
            has_foreign_commit=self._has_foreign_commit(),
            may_be_old=not self.is_newest,
            passes_fuse=passes_fuse,
        )
        if not question:
            return
        if as_json and not yes:
            raise CommandError(f"--json allows no question: {question}", "add --yes")
        if not Dialog(says_yes=yes).confirm(question, default=False):
            raise CommandError("nothing was approved")

    def _has_foreign_commit(self) -> bool:
        commit = self.state.commit
        return commit != self.before.commit and user_clone.head(Path()) != commit


def read(given: OrderOptions) -> Review:
    """Return what waits with the newest manifests."""
    socket = options.socket_of(given.config, given.overrides)
    answer = daemon_client.ask(socket, "status")
    daemon_client.require_plan(answer)
    if not isinstance(answer, DaemonReply):
        state = order_options.state_of_cluster(given)
        return Review(before=state, state=state)
    before, is_newest = order_options.parse_state(answer.document), fresh_manifests.refresh(socket)
    return Review(before=before, state=order_options.read_state(given), is_newest=is_newest)


def with_offers(state: State, names: Sequence[str]) -> State:
    """Add the offers whose ids are named. Most delete data, so the name of a guest is not enough."""
    named = [offer for offer in state.offers if offer.id in names or offer.action in names]
    return replace(state, awaiting_approval=[*state.awaiting_approval, *named])


def with_undoing_offers(state: State) -> State:
    """Add the undoing of each change in PVE that qlop is about to commit."""
    new = [offer for offer in state.offers if offer not in state.awaiting_approval]
    undoing = [offer for offer in new if offer.undoes]
    return replace(state, awaiting_approval=[*state.awaiting_approval, *undoing])


def with_only_offers(state: State, names: Sequence[str]) -> State:
    """Add the offer of each named guest for which nothing else waits.

    That is a refused disk move, or else a reboot for a value that the guest does not use.
    """
    guests = {*names, *(guest for name in names for guest in state.guests_of(name))}
    waiting = [*state.awaiting_approval]
    for verb in (Verb.MOVE_DISK, Verb.REBOOT):
        guests -= {request.subject for request in waiting}
        for offer in state.offers:
            is_meant = offer.subject in guests and not offer.undoes
            if is_meant and action_name(offer.action).verb is verb:
                waiting.append(offer)
    return replace(state, awaiting_approval=waiting)


def with_coming(state: State, names: Sequence[str], *, has_times: bool = False) -> State:
    """Add the requests and fuses with these names that a plan prints before the daemon has them."""
    unknown = approving.unknown_names(state, names)
    if not unknown:
        return state
    requests, fuses = approving.coming(state.foresee(()), unknown, has_times=has_times)
    known = {request.action for request in state.awaiting_approval}
    new = [request for request in requests if request.action not in known]
    return replace(
        state, awaiting_approval=[*state.awaiting_approval, *new], fuses=[*state.fuses, *fuses]
    )


def also_approved(left_out: Iterable[Request], *, may_ask: bool) -> list[Request]:
    """Ask about each request that a name does not cover. Print the command for the others."""
    approved = []
    for request in left_out:
        if may_ask and approving.is_routine(request):
            show([request], as_json=False)
            if Dialog(says_yes=False).confirm("Approve this too?", default=False):
                approved.append(request)
                continue
        terminal.show_note(approving.left_out_text(request))
    return approved


def show(requests: Sequence[Request], *, as_json: bool) -> None:
    """Print the requests with their changes, and equal ones once."""
    write = terminal.show_on_stderr if as_json else terminal.show
    causes = shared_causes(
        requests,
        subject=lambda request: request.guest,
        texts=_without_hints,
        remarks=_hints,
        alone={guest_of(request.guest) for request in requests if request.needs_own_answer},
    )
    for cause in causes:
        hints = (_HINT + hint for hint in cause.remarks)
        write(map(line, [cause.headline, *cause.texts[1:], *hints]))


def _without_hints(request: Request) -> list[str]:
    return [text for text in request.lines if not text.startswith(_HINT)]


def _hints(request: Request) -> list[str]:
    return [text.removeprefix(_HINT) for text in request.lines if text.startswith(_HINT)]
