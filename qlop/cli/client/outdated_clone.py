"""Say that a clone lacks the commit in force. Its plan would show that commit as undone."""

from pathlib import Path

from qlop.cli.client.daemon_client import DaemonReply
from qlop.cli.printing import terminal
from qlop.model.text.line import Span, Tone, line


def warn(reply: DaemonReply, directory: Path) -> None:
    """Warn of an outdated clone."""
    commit = reply.document.get("commit_in_force") if isinstance(reply.document, dict) else None
    if not isinstance(commit, dict):
        return
    from qlop.model.messages.remedy import Remedy, command
    from qlop.sources import user_clone

    if not user_clone.lacks(directory, str(commit["id"])):
        return
    text = (
        f"This clone lacks commit {commit['id']!s:.10} by {commit['author']}, which is in force:"
        f" {commit['subject']}"
    )
    place = () if directory == Path() else ("-C", directory)
    pull = command("git", *place, "pull", "--rebase", "--autostash")
    remedy = Remedy("  So the plan may show it as undone. Run ", pull, ", which keeps your edits.")
    terminal.show_on_stderr([line(Span("warning: ", Tone.WARN), text), line(remedy)])
