"""Read a person's clone as the daemon will read it after ``git add --all``, a commit and a push.

Signatures and the size of the history are not checked, so the daemon may still refuse the commit.
"""

import contextlib
import os
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path

from qlop.model.desired.manifest_files import LFS_POINTER, SourceTree
from qlop.model.messages.finding import Finding
from qlop.sources import files, git_command, git_tree, tree_walk, user_clone
from qlop.sources.tree_walk import Entry, Kind, Store

NAMES_MAX = 5
"""A warning names so many files."""
DIFFERS = "clone-differs"


def load(root: Path) -> SourceTree:
    """Return the manifests that a commit would have. Outside of a clone, read the directory."""
    top = user_clone.top_of(root)
    if top is None or not root.is_dir():
        return files.load(root)
    given = Path(os.path.abspath(root))  # noqa: PTH100 - it follows no symlink
    if given.is_relative_to(top) and given != root.resolve():
        message = f"{root} leads through a symlink, so a commit has no such directory"
        hint = "name the directory itself, here and in the setting git.path"
        return files.refused(root, "manifests-missing", message, hint)
    try:
        return _load(root, top)
    except git_command.GitError as error:
        tree = files.load(root)
        text = f"It is unknown whether a commit of {root} would have the same manifests: {error}"
        return replace(tree, findings=(*tree.findings, Finding.warning(DIFFERS, text)))


def _load(root: Path, top: Path) -> SourceTree:
    folder = root.resolve().relative_to(top).as_posix()
    places = _places(top, *tree_walk.folders_of(folder))
    if not places:  # Git ignores the whole directory, so it is no part of this clone.
        return files.load(root)
    if any(os.path.islink(top / place) for place in places):  # noqa: PTH114 - never fails
        places = _places(top)
    filters = _filters(top, places)

    def open_store() -> Store:
        read = partial(_contents, top, filters)
        return git_tree.store_of(str(root), folder, _entries(top, places), read)

    tree = files.load_steady(root, open_store)
    return replace(tree, findings=(*tree.findings, *_differences(root, open_store(), filters)))


def _places(top: Path, *folders: str) -> list[str]:
    listed = _git(
        top, "ls-files", "-z", "--cached", "--others", "--exclude-standard", "--", *folders
    )
    return [place.removesuffix("/") for place in listed]


def _entries(top: Path, places: Sequence[str]) -> Iterator[Entry]:
    for place in places:
        with contextlib.suppress(OSError):  # The person has deleted the file.
            entry = files.entry_at(f"{top}/{place}")
            # Git lists files, and the directories of other repositories.
            kind = Kind.SUBMODULE if entry.kind is Kind.FOLDER else entry.kind
            yield entry._replace(place=place, kind=kind)


def _filters(top: Path, places: Sequence[str]) -> dict[str, str]:
    """Return the program that changes each file on its way into a commit, such as ``lfs``."""
    sent = os.fsencode("\0".join(places))
    words = _git(top, "check-attr", "-z", "--stdin", "filter", sent=sent)
    named = zip(words[::3], words[2::3], strict=True)
    return {place: name for place, name in named if name not in {"unspecified", "unset", "set"}}


def _contents(
    top: Path, filters: Mapping[str, str], entries: Sequence[Entry]
) -> dict[Entry, bytes | OSError]:
    contents = files.contents_of(entries, str(top))
    for entry in entries:
        if filters.get(entry.place) == "lfs" and entry.size:
            contents[entry] = LFS_POINTER
    return contents


def _differences(root: Path, store: Store, filters: Mapping[str, str]) -> Iterator[Finding]:
    """Warn of the files that the daemon will not get as they are in the directory."""
    with contextlib.suppress(OSError, tree_walk.TooManyEntriesError, tree_walk.TreeChangedError):
        committed = tree_walk.Walk(store)
        if changed := [path for path, entry in committed.files.items() if entry.place in filters]:
            text = f"A filter of git changes these files in a commit: {_some(changed)}"
            hint = "the daemon runs no filter; remove the files from .gitattributes"
            yield Finding.warning(DIFFERS, text, hint=hint)
        if committed.findings:  # The files in a submodule, for example, have an error already.
            return
        if ignored := tree_walk.Walk(files.store_of(root)).files.keys() - committed.files.keys():
            text = f"Git ignores these files, so they are not read: {_some(sorted(ignored))}"
            hint = "if the daemon needs them, add them with `git add --force`"
            yield Finding.warning(DIFFERS, text, hint=hint)


def _some(paths: Sequence[str]) -> str:
    names = ", ".join(paths[:NAMES_MAX])
    return f"{names}, and {len(paths) - NAMES_MAX} more" if paths[NAMES_MAX:] else names


def _git(top: Path, *arguments: str, sent: bytes = b"") -> list[str]:
    words = ["-C", str(top), "--literal-pathspecs", "-c", "core.fsmonitor=false", *arguments]
    output = git_command.read(
        words, git_command.of_user(), deadline_s=user_clone.READ_S, sent=sent
    )
    return os.fsdecode(output).split("\0")[:-1]
