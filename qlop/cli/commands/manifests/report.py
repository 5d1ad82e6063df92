"""``qlop report COMMIT``: what a commit has changed, and how long guests were down."""

import re
import time
from contextlib import suppress
from datetime import datetime, timedelta
from http import HTTPStatus
from pathlib import Path
from typing import Annotated

import typer

from qlop.cli import options
from qlop.cli.client import daemon_client, find_daemon, fresh_manifests
from qlop.cli.client.daemon_client import Daemon, DaemonReply, Refusal
from qlop.cli.client.daemon_plan import FETCH_S
from qlop.cli.client.daemon_poll import DaemonPoll
from qlop.cli.printing import terminal, unpushed_commit
from qlop.cli.printing.terminal import CommandError
from qlop.model import units
from qlop.model.outcomes.key_outcome import TakesEffect
from qlop.model.status.commit_result import Result
from qlop.model.text.json_value import Document, documents_in
from qlop.reporting.telemetry.clock import SystemClock

POLL_S = 2.0
PERSON_AFTER_S = 10.0
"""The daemon needs a cycle to see an approval that was given just before the command."""
FAILED_AFTER_S = 300.0
"""A guest that starts more slowly than its checks allow may still come back."""
_NOT_FETCHED = "The daemon may not have fetched it yet. To wait for it, add --wait 30m."


def _parse_wait(text: str) -> timedelta:
    try:
        return units.parse_span(text)
    except ValueError as error:
        raise typer.BadParameter(str(error)) from error


Commit = Annotated[
    str, typer.Argument(help="The id of the commit, its first digits, or a name such as HEAD.")
]
Wait = Annotated[
    timedelta | None,
    typer.Option(
        "--wait",
        metavar="DURATION",
        parser=_parse_wait,
        help="Wait until all changes are complete, but not longer than this time, such as 30m.",
        show_default=False,
    ),
]


def report(
    commit: Commit,
    *,
    wait: Wait = None,
    markdown: options.Markdown = False,
    remote: find_daemon.Remote,
    config: options.Config = None,
    overrides: options.Overrides = None,
    as_json: options.Json = False,
) -> int:
    """Show what a commit has changed: measured downtime, results, and what is not complete.

    A changed VM without health checks is complete only if its guest agent answers. If the agent
    has never answered, `--wait` gives it three minutes after a boot, and the report only names it.

    `--wait` names the guests that need a person, and goes on waiting, because a colleague may
    answer meanwhile. It ends at once if the commit is scheduled for a later time, and five minutes
    after a failure.

    Exit codes: 0 complete; 2 scheduled, so all that is left waits only for a time, such as a
    window; 3 needs a person, is still at work, or was replaced; 1 failed, or an error.
    """
    daemon = find_daemon.find(remote, config, overrides)
    if isinstance(daemon, Path):
        fresh_manifests.refresh(daemon)
        poll = DaemonPoll.of(config, overrides)
    else:  # A token that only reads can't request a fetch.
        poll = DaemonPoll(daemon)
    if re.fullmatch(r"[0-9a-fA-F]+", commit) is None:
        commit = _id_of(commit, daemon)
    deadline = time.monotonic() + (wait.total_seconds() if wait is not None else 0)
    people = _PersonWatch()
    good_at = time.monotonic()
    while True:
        poll.patience_s = deadline - time.monotonic()
        reply = poll.answer("commits", commit)
        if isinstance(reply, Refusal):
            _end_if_refused(commit, daemon)
        document = _document(reply) if isinstance(reply, DaemonReply) else {}
        left = timedelta(seconds=deadline - time.monotonic())
        has_failed = document.get("result") == Result.FAILED.value
        if not has_failed:
            good_at = time.monotonic()
        is_lasting = time.monotonic() - good_at >= FAILED_AFTER_S
        if left <= timedelta() or is_lasting or _has_ended(document, left):
            break
        people.note({} if poll.is_settling else _for_person(document))
        poll.pause(POLL_S)
    if reply is None:
        raise CommandError("no daemon is running", "start it: systemctl start qlop")
    if isinstance(reply, Refusal):
        is_unknown = remote.url and reply.status == HTTPStatus.NOT_FOUND
        remedy = _NOT_FETCHED if is_unknown else ""
        raise CommandError(reply.message, unpushed_commit.remedy(commit) or remedy)
    text = document.pop("markdown", "")
    if as_json:
        terminal.show_json(document)
    elif markdown:
        terminal.show_text(str(text))
    else:
        terminal.show(reply.lines)
    if document.get("is_complete"):
        return options.CONVERGED
    if has_failed:
        return options.ERROR
    return options.CHANGES if document.get("scheduled_at") else options.HELD


def _has_ended(document: Document, left: timedelta) -> bool:
    """Return whether qlop has nothing more to do for the commit in the time that is left."""
    if document.get("is_complete"):
        return not document.get("awaits_agent")
    if at := document.get("scheduled_at"):
        return datetime.fromisoformat(str(at)) >= SystemClock().now() + left
    return bool(document.get("is_replaced"))


class _PersonWatch:
    """Names each guest of a commit that needs a person, once."""

    def __init__(self) -> None:
        self._since: dict[str, float] = {}
        self._told: set[str] = set()

    def note(self, problems: dict[str, str]) -> None:
        now = time.monotonic()
        self._since = {name: self._since.get(name, now) for name in problems}
        lasting = {name for name, since in self._since.items() if now - since >= PERSON_AFTER_S}
        for name in sorted(lasting - self._told):
            terminal.show_note(f"{name} needs a person. {problems[name]} See `qlop status`.")
        self._told |= lasting


def _for_person(document: Document) -> dict[str, str]:
    """Return the problem of each guest that needs a person, itself or for its job or rule."""
    problems = {}
    for key in documents_in(document.get("outcomes")):
        if key["outcome"] == TakesEffect.WAITS_FOR_PERSON.value:
            problems[str(key["guest"])] = str(key["reason"])
    for guest in documents_in(document.get("guests")):
        if guest.get("needs_person"):
            problems[str(guest["name"])] = str(guest["problem"])
    return problems


def _end_if_refused(commit: str, daemon: Daemon) -> None:
    """End the wait for a commit that will not come into force.

    Raises:
        CommandError: if the daemon has refused it.
    """
    reply = daemon_client.ask(daemon, "commits", commit, "refusal")
    if isinstance(reply, DaemonReply):
        if not isinstance(daemon, Path):  # Beside the daemon, the fetch has shown the errors.
            terminal.show_on_stderr(reply.lines)
        message = f"Commit {commit} is refused, and was never in force."
        raise CommandError(message, "correct the errors that `qlop status` shows, and push again")


def _id_of(name: str, daemon: Daemon) -> str:
    """Return the commit that a name means in the clone here, or else in the daemon's repository.

    Raises:
        CommandError: if neither has this name.
    """
    from qlop.sources import git_tree
    from qlop.sources.git_command import GitError

    with suppress(GitError):
        source = git_tree.GitSource(repository=Path(), revision=name, is_of_user=True)
        return git_tree.commit_of(source).id
    hint = "write the id of the commit; in a clone, `git log` shows it"
    if name == "HEAD" and not isinstance(daemon, Path):  # Its newest commit may be an older one.
        raise CommandError("HEAD was not found, because git can't read a clone here.", hint)
    revision = "" if name == "HEAD" else name
    match daemon_client.send(daemon, {"revision": revision}, "plan", timeout_s=FETCH_S):
        case DaemonReply(document={"commit": {"id": str() as found}}):
            return found
        case _:
            raise CommandError(f"{name!r} was not found as a commit, branch or tag.", hint)


def _document(reply: DaemonReply) -> Document:
    return reply.document if isinstance(reply.document, dict) else {}
