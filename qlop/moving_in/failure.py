"""The error that stops a copy."""


class CopyError(Exception):
    """A copy can't begin or continue. The message says why, and what a person can do."""
