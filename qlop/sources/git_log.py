"""List the commits that have come into the daemon's copy of the repository together."""

from typing import Final

from qlop.sources import git_command
from qlop.sources.git_tree import READ_S, GitSource

COMMITS_MAX: Final = 50
"""The manifests of each one are read, while a cycle waits."""


def commits_between(source: GitSource, old: str, new: str) -> dict[str, list[str]]:
    """Return the parents of each commit that ``new`` adds to ``old``, the newest commit first.

    Raises:
        GitError: if the copy does not have both commits.
    """
    listed = git_command.read(
        [
            *("--git-dir", str(source.repository), "rev-list", "--parents", "--topo-order"),
            *(f"--max-count={COMMITS_MAX}", new, f"^{old}"),
        ],
        git_command.isolated(source.repository.parent / "config"),
        deadline_s=READ_S,
    )
    rows = map(str.split, listed.decode().splitlines())
    return {commit: parents for commit, *parents in rows}
