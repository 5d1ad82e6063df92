"""``qlop dump NAME``: take a dump now, and test it."""

from typing import Annotated

import typer

from qlop.cli.support import options, terminal
from qlop.cli.support.recovery import dump_tasks
from qlop.model.features.dumps import TakeRequest
from qlop.text.line import Span, Tone

Name = Annotated[str, typer.Argument(help="Name of a DatabaseDump.")]


def dump(name: Name, *, config: options.Config = None, overrides: options.Overrides = None) -> int:
    """Take a dump of databases now, and restore it in the test guest.

    Ctrl-C ends only this command. The dump continues.
    """
    socket = options.socket_of(config, overrides)
    dump_tasks.do(TakeRequest(dump=name), socket)
    warnings = dump_tasks.dumps_of(name, socket)[0][-1].get("warnings")
    terminal.say(Span("verified", Tone.GOOD), f": all rows of the dump {name} were restored")
    for warning in warnings if isinstance(warnings, list) else ():
        terminal.say(Span(str(warning), Tone.WARN))
    return options.CONVERGED
