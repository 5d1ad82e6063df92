"""Keep the sentences of a reason apart, so that values can be shown after the first one."""

from collections.abc import Sequence
from typing import Self


class Reason(str):  # noqa: SLOT000 - a subclass of str can't have slots
    """A text that knows its parts. ``reboot_keys`` are the keys that its lead names for a reboot."""

    lead: str
    rest: str
    reboot_keys: tuple[str, ...]

    def __new__(cls, lead: str, rest: str = "", reboot_keys: Sequence[str] = ()) -> Self:
        """Join the parts. ``rest`` begins with its punctuation, and ``lead`` may be a reason."""
        reason = super().__new__(cls, lead + rest)
        if isinstance(lead, Reason):
            rest, reboot_keys, lead = lead.rest + rest, lead.reboot_keys, lead.lead
        reason.lead, reason.rest, reason.reboot_keys = lead, rest, tuple(reboot_keys)
        return reason
