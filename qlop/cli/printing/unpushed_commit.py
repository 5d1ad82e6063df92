"""Tell a person that the daemon can't know a commit, because it was never pushed."""

from pathlib import Path

from qlop.model.messages.remedy import Remedy, command


def remedy(commit: str) -> str:
    """Return the advice to push a commit of the clone here. Empty if it is pushed, or unknown."""
    from qlop.sources import user_clone

    if not user_clone.is_unpushed(Path(), commit):
        return ""
    return Remedy("This commit is only in your clone. Push it: ", command("git", "push"))
