"""Keep the last turn of each guest for an interruption."""

from dataclasses import replace

from qlop.model.action import expect
from qlop.model.action.traits import TRAITS, Aim
from qlop.model.action.verb import Verb
from qlop.model.history.records import Finished, GuestsSeen, Intended, Outcome
from qlop.model.history.turn import Turn, TurnStop
from qlop.model.ids import GuestName


class InterruptionFold:
    """The turns and their stop, updated with each new record."""

    def __init__(self) -> None:
        self.turns: dict[GuestName, Turn] = {}
        self.stop: TurnStop | None = None

    def intend(self, intended: Intended) -> None:
        """Begin a turn with its first action."""
        if expect.TURN.is_in(intended) and self._open_turn(intended) is None:
            self.turns[intended.subject] = Turn(
                guest=intended.subject,
                service=intended.service,
                vmid=intended.vmid,
                began_at=intended.at,
                acted_at=intended.at,
                worked_before=expect.TURN.read(intended),
            )

    def end(self, intended: Intended, finished: Finished) -> None:
        """Note the progress of a turn. A start is none, because a guest may crash after each."""
        turn = self._open_turn(intended)
        if turn is None or finished.outcome is not Outcome.SUCCEEDED:
            return
        if TRAITS[intended.verb].aim is Aim.MANIFEST and intended.verb is not Verb.START:
            self.turns[turn.guest] = replace(turn, acted_at=finished.at)

    def see(self, seen: GuestsSeen) -> None:
        """Note what a plan has found out."""
        self.turns |= {turn.guest: turn for turn in seen.turns}
        if seen.turn_stop is not None:
            self.stop = seen.turn_stop if seen.turn_stop.waiting else None

    def _open_turn(self, intended: Intended) -> Turn | None:
        turn = self.turns.get(intended.subject)
        return turn if turn is not None and turn.ended_at is None else None
