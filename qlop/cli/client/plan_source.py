"""Say which manifests a bare ``qlop plan`` has planned, and what the person's clone adds."""

import os
from pathlib import Path

from qlop.cli import options
from qlop.cli.client.daemon_client import DaemonReply
from qlop.cli.printing import terminal
from qlop.cli.settings import setting_text
from qlop.model.desired.commit import SHORT_ID_LENGTH
from qlop.model.messages.remedy import Remedy, command
from qlop.model.text.line import Span, Tone, line
from qlop.model.units import counted


def show(reply: DaemonReply, config: Path | None, overrides: list[str] | None) -> None:
    """Name the commit or the directory on standard error. Warn if the clone here has more."""
    url = options.git_url_of(config, overrides)
    if url is None:
        root = options.manifests_of(None, config, overrides)
        terminal.show_note(f"This is the plan for the manifests in {root}.")
        return
    commit = reply.document.get("commit") if isinstance(reply.document, dict) else None
    if not isinstance(commit, dict):
        return
    planned = str(commit["id"])
    terminal.show_note(
        f"This is the plan for commit {planned[:SHORT_ID_LENGTH]} of the repository:"
        f" {commit['subject']}"
    )
    folder = setting_text.find("git.path", config, options.overrides_of(overrides)) or ""
    _warn_of_clone(planned, url, folder)


def _warn_of_clone(planned: str, url: str, folder: str) -> None:
    from qlop.sources import user_clone

    top = user_clone.top_of(Path())
    if top is None or not user_clone.is_clone_of(top, url, planned):
        return
    parts = []
    if files := user_clone.edited_files(top, folder):
        parts.append(f"uncommitted edits of {counted(files, 'file')}")
    if commits := user_clone.commits_after(top, planned, folder):
        parts.append(f"{counted(commits, 'commit')} of its own")
    if not parts:
        return
    text = f"Your clone has {' and '.join(parts)}, which this plan does not include. "
    remedy = Remedy("To plan them: ", command("qlop", "plan", os.path.relpath(top / folder)))
    terminal.show_on_stderr([line(Span("warning: ", Tone.WARN), text, remedy)])
