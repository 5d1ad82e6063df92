"""``qlop discover``: find the applications of guests, and write health checks for them."""

from typing import Annotated

import typer

from qlop.cli.ownership.find_checks import DiscoverOptions, Run
from qlop.cli.printing import terminal

Names = Annotated[
    list[str] | None,
    typer.Argument(metavar="NAME", help="Names or VMIDs of guests. [default: all]"),
]


def discover(names: Names = None, *, how: DiscoverOptions) -> int:
    """Find the applications of guests, and write health checks for them.

    The command shows the addresses and ports, and asks before it connects. Then it proposes the
    checks that pass now. They only report: they hold no start, and cause no healing or rollback.

    A managed guest gets them in its manifest, like a change of `qlop keep`. Other guests get them
    in checks.yaml. The exit code is 3 if a running guest or an open port has got no check.
    """
    run = Run(how)
    code = run.run(names or [])
    if how.as_json:
        terminal.show_json(run.result)
    return code
