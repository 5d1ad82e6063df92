"""``qlop handbook``: write the handbook of the site."""

from pathlib import Path
from typing import Annotated

import typer

from qlop.cli import options
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.model.text.line import line

Out = Annotated[Path, typer.Option("--out", metavar="DIR", help="Directory for the files.")]
Check = Annotated[
    bool, typer.Option("--check", help="Write nothing. The exit code is 2 if a file is outdated.")
]
Month = Annotated[
    str | None,
    typer.Option(
        "--month", metavar="YYYY-MM", help="The month of the report. By default the month before."
    ),
]
Incomplete = Annotated[
    bool,
    typer.Option("--incomplete", help="Write the handbook even if some guests can't be read."),
]


def handbook(
    *,
    out: Out = Path("handbook"),
    month: Month = None,
    check: Check = False,
    incomplete: Incomplete = False,
    config: options.Config = None,
    overrides: options.Overrides = None,
) -> int:
    """Write the handbook of the site as Markdown and HTML.

    The first page is the monthly report, with the uptime, the backups and the restore tests.
    The handbook describes the hardware, the network and the dependencies. It has the recovery
    objectives with their proofs, a runbook for each service, and a page on patient data. A file
    changes only if its facts have changed.
    """
    from qlop.cli.handbook import directory, read_facts, read_month
    from qlop.model.messages.text import names_text
    from qlop.model.reading import Known
    from qlop.reporting.render.handbook import book

    # A check keeps the days of the written report, so that time alone makes nothing outdated.
    written = directory.reported_period(out) if check else None
    asked = written if month is None else read_month.first_day(month)
    facts = read_facts.read(options.settings_of(config, overrides), asked)
    guests = sorted(facts.observed.guests.items())
    unread = [
        f"{vmid} on {have.node}" for vmid, have in guests if not isinstance(have.config, Known)
    ]
    if unread and not incomplete:
        raise CommandError(
            f"the handbook was not written, because guests could not be read: {names_text(unread)}",
            "keep the old handbook for the repair, or add --incomplete",
        )
    texts = book.files(facts)
    names = directory.outdated(out, texts)
    if check and names:
        terminal.show(line(f"outdated: {out / name}") for name in names)
        return options.CHANGES
    for name in names:
        directory.update(out, name, texts.get(name))
        terminal.say(f"{'wrote' if name in texts else 'removed'} {out / name}")
    terminal.say(f"The handbook is up to date: {out / book.HTML}")
    return 0
