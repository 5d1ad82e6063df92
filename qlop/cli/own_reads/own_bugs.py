"""Let a command go on after a bug. Only the commands that help with a bug do this."""

from datetime import UTC, datetime
from typing import override

from qlop.model.bugs import Part
from qlop.model.messages.command_error import CommandError
from qlop.ports import PortError
from qlop.reporting.telemetry.bug_log import BugLog


class OwnBugs(BugLog):
    """The bugs of a command. It logs none, because the text of an error may contain a secret."""

    def __init__(self) -> None:
        super().__init__(lambda: datetime.now(UTC), lambda _: None, is_logged=False)

    @override
    def failed(self, part: Part, error: Exception) -> bool:
        """Note a bug. An error with a message for users ends the command as usual."""
        if isinstance(error, PortError | CommandError):
            return False
        return super().failed(part, error)
