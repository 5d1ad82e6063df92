"""Ask a running daemon for a plan, and show a plan."""

from datetime import UTC, datetime
from pathlib import Path

from qlop.cli.client import daemon_client
from qlop.cli.client.daemon_client import Daemon, DaemonReply, Refusal
from qlop.cli.printing import terminal
from qlop.model.desired.commit import BEHIND
from qlop.model.desired.manifest_files import SourceTree
from qlop.model.text.duration import age_text
from qlop.model.text.json_value import Document, Plain, documents_in, texts_in
from qlop.model.value_class import value_class
from qlop.sources import transfer

FETCH_S = 120.0
"""How long the daemon may take to fetch a revision and plan it."""


@value_class
class _Failure:
    """Why a check fails a plan, and the exit code for it."""

    code: int
    message: str
    remedy: str = ""


def ask(
    daemon: Daemon, tree: SourceTree | None, revision: str, review: str = ""
) -> DaemonReply | None:
    """Return the daemon's plan for the manifests; None if the local daemon can't make one.

    Without ``tree``, the daemon fetches ``revision``. Only the daemon may have access to git.
    ``review`` is a value of ``Review``, whose module takes too long to import.

    Raises:
        CommandError: if a daemon on another machine can't make it.
    """
    request: Document = {"revision": revision} if tree is None else transfer.tree_document(tree)
    if review:
        request["review"] = review
    reply = daemon_client.send(daemon, request, "plan", timeout_s=FETCH_S)
    if isinstance(reply, DaemonReply):
        terminal.show_note(_source_text(reply.document, daemon))
        return reply
    if isinstance(reply, Refusal):
        if not isinstance(daemon, Path):
            raise terminal.CommandError(f"No plan from {daemon}: {reply.message}")
        terminal.show_note(f"{reply.message}; reading the cluster instead")
    return None


def show(
    reply: DaemonReply,
    *,
    as_json: bool = False,
    markdown: bool = False,
    strict: bool = False,
    fail_on_removal: bool | None = None,
) -> int:
    """Show a plan, and return the exit code. A check that fails says why, first in a comment."""
    document = reply.document if isinstance(reply.document, dict) else {}
    text = str(document.pop("markdown", ""))
    if fail_on_removal is None:
        fail_on_removal = strict and bool(document.get("is_compared"))
    failure = _failure(document, strict=strict, fail_on_removal=fail_on_removal)
    if as_json:
        terminal.show_json(document)
    elif markdown:
        from qlop.model.text.markdown import escaped

        cause = failure.message if failure else strict and document.get("error")
        first_line = f"**This check fails:** {escaped(str(cause))}\n\n" if cause else ""
        terminal.show_text(first_line + text)
    else:
        terminal.show(reply.lines)
        for error in texts_in(document.get("errors")):
            terminal.show_error(error)
    if failure is None:
        return exit_code(document)
    terminal.show_error(failure.message, failure.remedy)
    return failure.code


def exit_code(document: Document) -> int:
    """Return 1 for a plan with errors, 2 for changes, else 0. A change may take effect later."""
    if document.get("error"):
        return 1
    if any(document.get(key) for key in ("actions", "asks", "fuses", "changed_keys")):
        return 2
    outcomes = documents_in(document.get("outcomes"))
    changed = {str(one.get("guest")) for one in outcomes if one.get("outcome") == "now"}
    for verdict in documents_in(document.get("verdicts")):
        waits_for_window = verdict.get("reason") == "window" and verdict.get("subject") in changed
        # Without the manifests in force, only the planner knows that a waiting change is new.
        if waits_for_window or verdict.get("new_change"):
            return 2
    return 0


def _failure(document: Document, *, strict: bool, fail_on_removal: bool) -> _Failure | None:
    """Return why the checks fail a plan without errors, None if they do not."""
    if document.get("error"):
        return None
    if strict and document.get("refused"):
        return _Failure(code=3, message=str(document.get("refusal", "qlop refuses a change.")))
    if not fail_on_removal:
        return None
    if document.get("removed") is None:
        remedy = "Correct the cause that the plan names, or add --no-fail-on-removal."
        return _Failure(
            code=1, message="It is unknown whether a service is removed.", remedy=remedy
        )
    names = ", ".join(str(removal["service"]) for removal in documents_in(document["removed"]))
    if not names:
        return None
    remedy = "If this is intended, add --no-fail-on-removal."
    if any(finding.get("code") == BEHIND for finding in documents_in(document.get("findings"))):
        remedy = f"Update the branch first: it may only lack newer services.\n{remedy}"
    message = f"Guests of these services are removed: {names}."
    return _Failure(code=3, message=message, remedy=remedy)


def commit_in(clone: Path, revision: str, base: str = "") -> SourceTree:
    """Return the manifests of a commit. ``clone`` is a directory in a clone of the repository."""
    from qlop.sources import git_tree

    return git_tree.load(
        git_tree.GitSource(
            repository=clone, path="./", revision=revision, is_of_user=True, base=base
        )
    )


def _source_text(document: Plain, daemon: Daemon) -> str:
    seen_at = document.get("seen_at") if isinstance(document, dict) else None
    if not isinstance(seen_at, str):
        return "The daemon has not read the cluster yet."
    age = age_text(datetime.now(UTC) - datetime.fromisoformat(seen_at))
    text = f"Planned from the state that the daemon read {age} ago."
    return f"{text} To read the cluster now: --fresh" if isinstance(daemon, Path) else text
