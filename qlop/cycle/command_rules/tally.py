"""Keep the result for each guest of a command, and sum the results up."""

from collections.abc import Iterable
from enum import Enum

from qlop.model.messages.labels import NO_LABELS


class Result(Enum):
    """How a command has ended for a guest, in the order of the summary."""

    DONE = "Done"
    ORDERED = "Ordered"
    """The command has not waited for the result."""
    UNFINISHED = "Not done yet"
    FAILED = "Failed"
    REFUSED = "Refused"
    LEFT_OUT = "Left out"
    NOT_REACHED = "Not reached"
    NOT_RESTARTED = "Not restarted"


_GOOD = frozenset({Result.DONE, Result.ORDERED})


class Tally:
    """The guests of a command by their unique names, each with its result so far."""

    def __init__(self, guests: Iterable[str] = (), result: Result = Result.NOT_REACHED) -> None:
        self.results = dict.fromkeys(guests, result)
        self.labels = NO_LABELS
        self.has_orders = False
        """The command has given an order, so it has said how its orders are carried out."""

    @property
    def has_several(self) -> bool:
        """Return whether the output must say which guest it means."""
        return len(self.results) > 1

    @property
    def is_whole(self) -> bool:
        """Return whether no guest was refused or missed."""
        return not self.guests_with(Result.REFUSED, Result.NOT_REACHED)

    def guests_with(self, *results: Result) -> list[str]:
        """Return the guests with one of these results."""
        return [guest for guest, result in self.results.items() if result in results]

    def record(self, guests: Iterable[str], result: Result) -> None:
        """Set the result of guests."""
        self.results.update(dict.fromkeys(guests, result))

    def names(self, guests: Iterable[str]) -> str:
        """Return guests as people read them, each once."""
        return ", ".join(map(self.labels.of, dict.fromkeys(guests)))

    def summary(self) -> str:
        """Return the last line of the command. Empty if the lines before it have said all."""
        ordered = self.guests_with(Result.ORDERED)
        if not self.has_several or len(ordered) == len(self.results):
            return ""
        good = Result.ORDERED if ordered else Result.DONE
        sentences = [f"{good.value}: {len(self.guests_with(good))} of {len(self.results)} guests."]
        for result in Result:
            if result not in _GOOD and (guests := self.guests_with(result)):
                sentences.append(f"{result.value}: {self.names(guests)}.")
        return " ".join(sentences)
