"""Write the changes by hand of a managed guest into the person's own copy of its manifest."""

import contextlib
import os
import stat
from collections.abc import Sequence
from pathlib import Path

from qlop.adapters.settings.settings import Settings
from qlop.adapters.system import atomic_file
from qlop.cli.printing.terminal import CommandError
from qlop.manifest.export import write_manifests
from qlop.manifest.load import load
from qlop.model.desired.manifest_files import SourceTree
from qlop.model.desired.patch import Patch
from qlop.model.messages.text import first_names
from qlop.model.text.json_value import Document
from qlop.model.text.line import Line, Span, Tone, line
from qlop.sources import git_command, tree_process
from qlop.sources.git_command import GitError

GIT_S = 30.0
_TONES = {"+": Tone.ADD, "-": Tone.REMOVE, "@": Tone.DIM}


def own_directory(settings: Settings, checkout: Path | None, cluster: str) -> Path:
    """Return the directory of the manifests that a person edits.

    Raises:
        CommandError: if the manifests come from git, and there is no checkout of them.
    """
    git = settings.git
    if git is None:
        return checkout or settings.desired_state
    place = (checkout or Path.cwd()).resolve()
    remedy = "Run this command in your clone of that repository, or name the clone: --checkout DIR"
    try:
        arguments = ["-C", str(place), "rev-parse", "--show-toplevel"]
        top = git_command.read(arguments, git_command.of_user(), deadline_s=GIT_S)
    except GitError as error:
        message = f"the manifests come from {git.url}, and {place} is no checkout ({error})"
        raise CommandError(message, remedy) from None
    root = Path(os.fsdecode(top.removesuffix(b"\n"))) / (git.path or "")
    if root.is_relative_to(settings.git_directory.resolve()):
        raise CommandError(f"{place} is the daemon's own copy of {git.url}", remedy)
    if cluster and write_manifests.cluster_name(load(tree_process.load(root))) != cluster:
        message = f"the manifests come from {git.url}, and {root} has no Cluster {cluster}"
        raise CommandError(message, remedy)
    return root


def replace_file(root: Path, tree: SourceTree, file: str, content: bytes) -> None:
    """Replace the file, or the target of its symlink. Its mode and its owner stay.

    Empty content deletes the file.
    """
    path = (root / file).resolve()
    before = path.stat()
    if path.read_bytes() != next(one.content for one in tree.files if one.path == file):
        raise CommandError(f"{path} has just changed; nothing was written", "try again")
    try:
        if not content:
            (root / file).unlink()
            return
        atomic_file.write(path, content, stat.S_IMODE(before.st_mode))
    except OSError as error:
        message = f"{path} can't be written: {error.strerror}"
        raise CommandError(message, "Use another user, or see the edit with --dry-run") from None
    for owner in ((-1, before.st_gid), (before.st_uid, -1)):
        with contextlib.suppress(PermissionError):  # Only root can give a file away.
            os.chown(path, *owner)


def patch_lines(patch: Patch) -> list[Line]:
    """Return an edit, what it means, and its commit."""
    rows = patch.diff.replace("\ufeff", "").expandtabs().splitlines()
    lines = [line(Span(row, _TONES.get(row[:1], Tone.PLAIN))) for row in rows]
    lines += [line(patch.summary), *(line(Span(note, Tone.WARN)) for note in patch.notes)]
    if patch.commit is not None:
        done = f"pushed the commit {patch.commit:.10}" if patch.commit else "saved the edit"
        lines.append(line(Span(f"qlop has {done}.", Tone.GOOD)))
    if patch.next_step:
        lines.append(line(Span(patch.next_step, Tone.WARN)))
    return lines


def next_lines(edited: Sequence[str], *, dry_run: bool, must_push: bool) -> list[Line]:
    """Return what is left to do after the edits for these guests."""
    if edited and dry_run:
        return [line("Nothing was written, because of --dry-run.")]
    if edited and must_push:
        command = f'git commit -am "Keep the changes of {first_names(edited, 5)}" && git push'
        files = "files" if edited[1:] else "file"
        return [line(f"Next: check the {files}, then run `{command}`")]
    return []


def patch_document(patch: Patch, root: Path, *, is_written: bool) -> Document:
    """Return a patch for JSON."""
    return {
        "guest": patch.guest,
        "file": str(root / patch.file) if patch.file else None,
        "written": is_written,
        "diff": patch.diff,
        "summary": patch.summary,
        "notes": [*patch.notes],
        "problem": patch.problem,
        "lines": [*patch.lines],
        "commit": patch.commit or None,
        "next_step": patch.next_step,
    }
