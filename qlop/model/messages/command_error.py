"""The error that a command shows to a person."""


class CommandError(Exception):
    """A command failed. ``remedy`` says what a person can do."""

    def __init__(self, message: str, remedy: str = "") -> None:
        super().__init__(message)
        self.remedy = remedy
