"""``qlop plan``: show the changes that qlop would make now.

A running daemon answers from its last observation, in a fraction of a second. So modules that
only read the cluster are imported only for that.
"""

from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from qlop.cli.support import daemon_client, options, terminal
from qlop.cli.support.daemon_client import DaemonReply, Refusal
from qlop.sources import transfer, tree_process
from qlop.text.duration import age_text
from qlop.text.json_value import Document, Plain

if TYPE_CHECKING:
    from qlop.model.desired.manifest_files import SourceTree
    from qlop.settings.settings import Settings

Out = Annotated[
    Path | None,
    typer.Option(
        "--out",
        "-o",
        help="Write the plan to this file, for `qlop apply --plan`. This reads the"
        " cluster instead of asking the daemon.",
    ),
]
Revision = Annotated[
    str,
    typer.Option(
        "--revision",
        "-r",
        help="Plan the manifests of this branch, tag or commit, for example of a pull request."
        " It comes from the git repository in the settings, or from the clone in DIRECTORY.",
        show_default=False,
    ),
]
FETCH_S = 120.0
"""How long the daemon may take to fetch a revision and plan it."""


def plan(
    directory: options.Directory = None,
    *,
    revision: Revision = "",
    markdown: options.Markdown = False,
    out: Out = None,
    fresh: options.Fresh = False,
    config: options.Config = None,
    overrides: options.Overrides = None,
    as_json: options.Json = False,
) -> int:
    """Show the planned changes and their impact. Changes nothing.

    The manifests are read now. If a daemon is running, the state of the cluster comes from it.
    Exit codes: 0 nothing to do, 2 changes, 1 error.
    """
    reply = None
    if out is None and not fresh:
        reply = _plan_of_daemon(directory, revision, config, overrides)
    if reply is None:
        reply = _new_plan(directory, revision, out, config, overrides)
    document = reply.document if isinstance(reply.document, dict) else {}
    text = document.pop("markdown", "")
    if as_json:
        terminal.show_json(document)
    elif markdown:
        terminal.show_text(str(text))
    else:
        terminal.show(reply.lines)
        errors = document.get("errors")
        for error in errors if isinstance(errors, list) else ():
            terminal.show_error(str(error))
    return exit_code(document)


def exit_code(document: Document) -> int:
    """Return 1 for a plan with errors, 2 for a plan with changes, else 0."""
    if document.get("error"):
        return options.ERROR
    return options.CHANGES if document.get("actions") else 0


def _plan_of_daemon(
    directory: Path | None, revision: str, config: Path | None, overrides: list[str] | None
) -> DaemonReply | None:
    """Return the daemon's plan for the manifests; None if no daemon can make one."""
    socket = options.socket_of(config, overrides)
    if not socket.exists():
        return None
    request: Plain = {"revision": revision}  # Only the daemon may have access to the repository.
    if directory is not None or options.git_url_of(config, overrides) is None:
        root = options.manifests_of(directory, config, overrides)
        tree = _commit_in(root, revision) if revision else tree_process.load(root)
        request = transfer.tree_document(tree)
    reply = daemon_client.send(socket, request, "plan", timeout_s=FETCH_S)
    if isinstance(reply, DaemonReply):
        terminal.show_note(_source_text(reply.document))
        return reply
    if isinstance(reply, Refusal):
        terminal.show_note(f"{reply.message}; reading the cluster instead")
    return None


def manifests_at(settings: "Settings", revision: str) -> "SourceTree":
    """Return the manifests of a branch, tag or commit, from the repository or directory in use."""
    import asyncio

    from qlop.wiring import manifest_sources

    if settings.git is None:
        return _commit_in(settings.desired_state, revision)
    return asyncio.run(manifest_sources.fetched_manifests(settings.git, revision))


def _commit_in(clone: Path, revision: str) -> "SourceTree":
    """Return the manifests of a commit. ``clone`` is a directory in a clone of the repository."""
    from qlop.sources import git_tree

    return git_tree.load(
        git_tree.GitSource(repository=clone, path="./", revision=revision, is_of_user=True)
    )


def _source_text(document: Plain) -> str:
    seen_at = document.get("seen_at") if isinstance(document, dict) else None
    if not isinstance(seen_at, str):
        return "The daemon has not read the cluster yet."
    age = age_text(datetime.now(UTC) - datetime.fromisoformat(seen_at))
    return (
        f"Planned from the state that the daemon read {age} ago. To read the cluster now: --fresh"
    )


def _new_plan(
    directory: Path | None,
    revision: str,
    out: Path | None,
    config: Path | None,
    overrides: list[str] | None,
) -> DaemonReply:
    """Read the cluster, and return a plan. Also write it to the file ``out``."""
    from qlop.cli.support import read_cluster
    from qlop.cli.support.applying import plan_file
    from qlop.controller.prediction.lookahead import Lookahead, look_ahead
    from qlop.controller.prediction.preview import preview_of, problem_of
    from qlop.render.preview import preview_document, preview_lines

    settings = options.settings_of(config, overrides).with_directory(directory)
    tree = manifests_at(settings, revision) if revision else None
    is_proposal = tree is not None or directory is not None
    result, records = read_cluster.read_with_journal(settings, tree, is_proposal=is_proposal)
    later = Lookahead()
    if result.plan is not None and result.source is not None and not problem_of(result):
        later = look_ahead(result.source, result.plan, records)
    if out is not None and result.plan is not None:
        plan_file.write(out, result.plan, later.actions, now=result.status.at)
    preview = preview_of(result, later, records)
    return DaemonReply(document=preview_document(preview), lines=tuple(preview_lines(preview)))
