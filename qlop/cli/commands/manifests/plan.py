"""``qlop plan``: show the changes that qlop would make now.

A running daemon answers from its last observation, in a fraction of a second. So modules that
only read the cluster are imported only for that.
"""

from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from qlop.cli import options
from qlop.cli.client import daemon_plan, find_daemon, outdated_clone, plan_source
from qlop.cli.client.daemon_client import DaemonReply
from qlop.sources import tree_process

if TYPE_CHECKING:
    from qlop.adapters.settings.settings import Settings
    from qlop.model.desired.manifest_files import SourceTree
    from qlop.model.desired.state import Desired
    from qlop.model.reading import Reading

Out = Annotated[
    Path | None,
    typer.Option(
        "--out",
        "-o",
        help="Write the plan to this file, for `qlop apply --plan`. The command then"
        " reads the cluster itself, and does not ask the daemon.",
    ),
]
Revision = Annotated[
    str,
    typer.Option(
        "--revision",
        help="Plan the manifests of this branch, tag or commit, for example of a pull"
        " request. qlop reads them from the git repository in the settings, or from the clone"
        " in DIRECTORY.",
        show_default=False,
    ),
]
Strict = Annotated[
    bool,
    typer.Option(
        "--strict",
        help="Exit with 3 if the commit removes guests, or adds a change that waits until somebody"
        " corrects something. Without a commit to compare with, judge all waiting changes.",
    ),
]
FailOnRemoval = Annotated[
    bool | None,
    typer.Option(
        "--fail-on-removal/--no-fail-on-removal",
        help="Exit with 3 if the manifests remove a service or a replica, and with 1 if"
        " qlop can't find that out. [default: on, if --strict compares with a commit]",
        show_default=False,
    ),
]


def plan(
    directory: options.Directory = None,
    *,
    revision: Revision = "",
    strict: Strict = False,
    fail_on_removal: FailOnRemoval = None,
    markdown: options.Markdown = False,
    out: Out = None,
    fresh: options.Fresh = False,
    remote: find_daemon.Remote,
    config: options.Config = None,
    overrides: options.Overrides = None,
    as_json: options.Json = False,
) -> int:
    """Show the planned changes and their impact. Changes nothing.

    Without DIRECTORY, the command plans the repository or directory in the settings, and not your
    clone. It always reads the manifests again. If a daemon is running, the command gets the
    state of the cluster from that daemon. With --url, the daemon fetches the --revision itself.

    Exit codes: 0 nothing to do, 2 changes, 1 error, 3 refused by --strict or --fail-on-removal.
    """
    show = partial(daemon_plan.show, as_json=as_json, markdown=markdown, strict=strict)
    if remote.url is not None:
        find_daemon.refuse_with_url({"DIRECTORY": directory, "--out": out})
        if not revision:
            raise typer.BadParameter("with --url or QLOP_URL, name a commit with --revision")
    daemon = find_daemon.find(remote, config, overrides, fresh=fresh)
    if not isinstance(daemon, Path):
        reply = daemon_plan.ask(daemon, None, revision, "compare")
        assert reply is not None, "only a local daemon may give no plan"
        return show(reply, fail_on_removal=fail_on_removal)

    reply = None
    review = ""
    if revision or strict or markdown or fail_on_removal:
        review = "compare" if _is_proposal(directory, revision, config, overrides) else "check"
    if out is None and not fresh and daemon.exists():
        follows_git = options.git_url_of(config, overrides) is not None
        tree = None
        if directory is not None or not follows_git:
            read = tree_process.as_commit if follows_git else tree_process.as_folder
            root = options.manifests_of(directory, config, overrides)
            base = "HEAD" if directory is None else ""
            tree = (
                daemon_plan.commit_in(root, revision, base)
                if revision
                else tree_process.load(root, read=read)
            )
        reply = daemon_plan.ask(daemon, tree, revision, review)
    if reply is not None and directory is not None and not revision:
        outdated_clone.warn(reply, directory)
    if reply is None:
        reply = _new_plan(options.settings_of(config, overrides), directory, revision, out, review)
    if directory is None and not (revision or as_json):
        plan_source.show(reply, config, overrides)
    return show(reply, fail_on_removal=fail_on_removal)


def _is_proposal(
    directory: Path | None, revision: str, config: Path | None, overrides: list[str] | None
) -> bool:
    """Return whether other manifests are planned than those in the settings."""
    if options.git_url_of(config, overrides) is not None:
        return bool(directory or revision)
    own = options.manifests_of(None, config, overrides)
    if directory is not None and directory.resolve() != own.resolve():
        return True
    commits = {daemon_plan.commit_in(own, name).commit for name in (revision, "HEAD") if revision}
    return len(commits) > 1


def manifests_at(settings: Settings, revision: str) -> SourceTree:
    """Return the manifests of a branch, tag or commit, from the repository or directory in use."""
    import asyncio

    from qlop.daemon.wiring import manifest_sources

    if settings.git is None:
        return daemon_plan.commit_in(settings.desired_state, revision, "HEAD")
    return asyncio.run(manifest_sources.fetched_manifests(settings.git, revision))


def _new_plan(
    own: Settings, directory: Path | None, revision: str, out: Path | None, review: str
) -> DaemonReply:
    """Read the cluster, and return a plan. Also write it to the file ``out``."""
    import asyncio

    from qlop.cli.applying import plan_file
    from qlop.cli.own_reads import read_cluster
    from qlop.model.reading import Absent, Unknown
    from qlop.reporting.render.preview import preview_document, preview_lines

    settings = own.with_directory(directory)
    tree = manifests_at(settings, revision) if revision else None
    if tree is None and directory is not None and own.git is not None:
        tree = tree_process.load(directory, read=tree_process.as_commit)
    base: Reading[Desired] | None = Absent() if review else None
    if review == "compare":
        base = asyncio.run(read_cluster.read_base(own, tree.commit if tree else None))
    result, preview = read_cluster.read_preview(own, directory, tree, base)
    if out is not None and result.plan is not None:
        plan_file.write(out, result.plan, preview.later, now=result.status.at)
    document = preview_document(preview)
    if own.git is not None and isinstance(base, Unknown):
        document["is_compared"] = True  # A failed read of the repository must not pass a removal.
    return DaemonReply(document=document, lines=tuple(preview_lines(preview)))
