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
        from qlop.adapters.pve.reads import failed_reads
        from qlop.ports import ErrorKind

        with failed_reads.noted() as failed:
            try:
                return command(**values)
            finally:
                # The command itself names a missing privilege, if it needs that.
                texts = [
                    f"  {read}: {error}"
                    for read, error in failed.items()
                    if error.kind is not ErrorKind.DENIED
                ]
                if texts:
                    title = f"The result may be incomplete. Failed reads from PVE ({len(texts)}):"
                    shown = (title, *texts[:SHOWN_MAX])
                    terminal.show_on_stderr(line(Span(text, Tone.WARN)) for text in shown)

    return call
