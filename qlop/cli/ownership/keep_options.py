"""The options of ``qlop keep`` for changes that were made in PVE."""

from pathlib import Path
from typing import Annotated

import typer

from qlop.cli import options
from qlop.model.value_class import value_class

DryRun = Annotated[bool, typer.Option("--dry-run", help="Only show the edits.")]
Checkout = Annotated[
    Path | None,
    typer.Option(
        "--checkout", metavar="DIR", help="Edit this clone of the manifests, and commit nothing."
    ),
]


@value_class
class KeepOptions:
    """What is written, and where."""

    dry_run: DryRun = False
    undone: Annotated[
        bool, typer.Option("--undone", help="Bring back the last change that qlop undid.")
    ] = False
    force: Annotated[
        bool,
        typer.Option(
            "--force",
            help="Write all values that the guest has in PVE, even if they overwrite a commit"
            " that still waits.",
        ),
    ] = False
    all_replicas: Annotated[
        bool,
        typer.Option("--all-replicas", help="Give the other replicas these values too."),
    ] = False
    notes: options.Notes = False
    checkout: Checkout = None
    yes: options.Yes = False
