"""End each recovery command with what it could not read."""

import functools
from collections.abc import Callable

from qlop.cli.printing import terminal
from qlop.model.text.line import Span, Tone, line

SHOWN_MAX = 5


def with_failed_reads(command: Callable[..., int]) -> Callable[..., int]:
    """Return a command that lists its failed reads, also if it ends with an error."""

    @functools.wraps(command)
    def call(**values: object) -> int:
        from qlop.adapters.pve.reads.failed_reads import FAILED

        failed: dict[str, str] = {}
        before = FAILED.set(failed)
        try:
            return command(**values)
        finally:
            FAILED.reset(before)
            if failed:
                title = f"The result may be incomplete. Failed reads from PVE ({len(failed)}):"
                shown = [f"  {text}" for text in failed.values()][:SHOWN_MAX]
                terminal.show_on_stderr(line(Span(text, Tone.WARN)) for text in (title, *shown))

    return call
