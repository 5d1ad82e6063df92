"""Remember the commit that a command has chosen, until the command ends."""

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from qlop.model.desired.manifest_files import SourceTree  # Slow to import.


class ChosenCommit:
    """A command reads several times. It waits once for the git server, and gives each note once."""

    def __init__(self) -> None:
        self.forget()

    def forget(self) -> None:
        """Begin the next command."""
        self.without_daemon: SourceTree | None = None
        self.notes: set[str] = set()


CHOSEN_COMMIT = ChosenCommit()
