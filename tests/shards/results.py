"""Keep the result of each shard, with the tree and the seed that it has tested."""

import json
import os
import shutil
import subprocess
import tempfile
from dataclasses import asdict, dataclass
from pathlib import Path

UNKNOWN = "unknown"
"""The tree of a folder without git, or of one that was edited while the shard ran."""


@dataclass(frozen=True, kw_only=True)
class Result:
    has_passed: bool
    tree: str
    seed: int
    seconds: float
    cpu_s: float
    last_line: str

    def is_green_on(self, tree: str) -> bool:
        return self.has_passed and self.tree == tree and tree != UNKNOWN


def read(file: Path) -> Result | None:
    """Return a stored result, None if the shard has not ended."""
    try:
        return Result(**json.loads(file.read_text()))
    except OSError, ValueError, TypeError:
        return None


def write(file: Path, result: Result) -> None:
    file.write_text(json.dumps(asdict(result)))


def current_tree() -> str:
    """Return git's id of all files as they are now, with uncommitted edits and new files."""
    with tempfile.TemporaryDirectory() as folder:
        index = f"{folder}/index"  # The person's own index stays as it is.
        try:
            shutil.copy2(_git("rev-parse", "--git-path", "index"), index)
            _git("add", "--all", GIT_INDEX_FILE=index)
            return _git("write-tree", GIT_INDEX_FILE=index)
        except OSError, subprocess.CalledProcessError:
            return UNKNOWN


def changed_files(old_tree: str, new_tree: str) -> list[str]:
    """Return the files that differ between two trees, as far as git still knows them."""
    try:
        return _git("diff", "--name-only", "--no-renames", old_tree, new_tree, "--").splitlines()
    except OSError, subprocess.CalledProcessError:
        return []


def _git(*words: str, **variables: str) -> str:
    done = subprocess.run(
        ["git", *words], env=os.environ | variables, capture_output=True, text=True, check=True
    )
    return done.stdout.strip()
