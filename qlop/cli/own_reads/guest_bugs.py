"""Let a command go on for all other guests if a bug ends the planning of one guest."""

from qlop.model.bugs import Part, PartKind


class GuestBugs:
    """The handler of a command. It contains no other part, because nobody would be told."""

    def __init__(self) -> None:
        self.errors: dict[str, Exception] = {}
        """The first error of each guest."""

    def failed(self, part: Part, error: Exception) -> bool:
        """Note the error of a guest. Return False for each other part."""
        if part.kind is not PartKind.GUEST:
            return False
        self.errors.setdefault(part.name, error)
        return True

    def passed(self, part: Part) -> None:
        """Keep the error, because the command has met a bug."""
