"""Write the changes by hand of a managed guest into the person's own copy of its manifest."""

import contextlib
import os
import stat
from pathlib import Path

from qlop.cli import options, terminal
from qlop.cli.terminal import CommandError
from qlop.controller.keep.live_guest import LiveGuest, live_guest
from qlop.controller.keep.patch import patch_for
from qlop.guests.adoption import lost_mark
from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.manifest.export import write_manifests
from qlop.manifest.load import load
from qlop.model.desired.manifest_files import SourceTree
from qlop.model.desired.patch import Patch, Wishes
from qlop.model.history.by_hand import HandState
from qlop.model.ids import GuestName, ServiceName
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.verdict import held_in
from qlop.settings.settings import Settings
from qlop.sources import git_command, tree_process
from qlop.sources.git_command import GitError
from qlop.system import atomic_file
from qlop.text.json_value import Document
from qlop.text.line import Line, Span, Tone, line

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


def managed_guest(source: PlanInput, plan: Plan, name: str) -> LiveGuest | None:
    """Return the guest with this name in the manifests, None if they have no such name.

    The name of a service means its first replica with a change by hand.

    Raises:
        CommandError: if the guest is in the manifests, but qlop can't compare it now.
    """
    service = source.desired.services.get(ServiceName(name))
    names = [GuestName(name)] if name in source.desired.guests else service and service.guests
    if not names:
        return None
    found = [live for one in names if (live := live_guest(source, plan, one)) is not None]
    for state in (HandState.OPEN, HandState.UNDONE):
        for live in found:
            if any(change.state is state for change in live.changes):
                return live
    if found:
        return found[0]
    verdict = plan.verdicts.get(names[0])
    held = lost_mark.hold(PlanBuilder(source), source.desired.guests[names[0]])
    held = held or (held_in(verdict.verdict) if verdict is not None else None)
    if held is None:
        raise CommandError(f"{names[0]} has a manifest, but no guest yet", "qlop plan")
    raise CommandError(f"{names[0]} has a manifest already. {held.message}", held.remedy)


def keep(
    settings: Settings,
    root: Path,
    live: LiveGuest,
    wishes: Wishes,
    *,
    dry_run: bool,
    as_json: bool,
) -> int:
    """Edit the manifest in ``root``, show the result, and return the exit code."""
    tree = tree_process.load(root)
    folder = settings.git.path if settings.git is not None else ""
    patch = patch_for(tree, live, wishes, folder=folder or "")
    is_written = bool(patch.diff) and not dry_run
    if is_written:
        replace_file(root, tree, patch.file, patch.content)
    if as_json:
        terminal.show_json(_document(patch, root, is_written=is_written))
    elif not patch.problem:
        terminal.show(_lines(patch, settings, dry_run=dry_run))
    if patch.problem:
        lines = "".join(f"\n  {one}" for one in patch.lines)
        remedy = (
            lines and f"To keep the changes, {root / patch.file} needs this below spec:{lines}"
        )
        raise CommandError(f"{patch.problem} Nothing was written.", remedy)
    return options.CONVERGED if patch.is_complete else options.HELD


def replace_file(root: Path, tree: SourceTree, file: str, content: bytes) -> None:
    """Replace the file, or the target of its symlink. Its mode and its owner stay."""
    path = (root / file).resolve()
    before = path.stat()
    if path.read_bytes() != next(one.content for one in tree.files if one.path == file):
        raise CommandError(f"{path} has just changed; nothing was written", "try again")
    try:
        atomic_file.write(path, content, stat.S_IMODE(before.st_mode))
    except OSError as error:
        message = f"{path} can't be written: {error.strerror}"
        raise CommandError(message, "Use another user, or see the edit with --dry-run") from None
    for owner in ((-1, before.st_gid), (before.st_uid, -1)):
        with contextlib.suppress(PermissionError):  # Only root can give a file away.
            os.chown(path, *owner)


def _lines(patch: Patch, settings: Settings, *, dry_run: bool) -> list[Line]:
    rows = patch.diff.replace("\ufeff", "").expandtabs().splitlines()
    lines = [line(Span(row, _TONES.get(row[:1], Tone.PLAIN))) for row in rows]
    lines += [line(patch.summary), *(line(Span(note, Tone.WARN)) for note in patch.notes)]
    if patch.diff and dry_run:
        lines.append(line("Nothing was written, because of --dry-run."))
    elif patch.diff and settings.git is not None:
        command = f'git commit -am "Keep the changes of {patch.guest}" && git push'
        lines.append(line(f"Next: check the file, then run `{command}`"))
    return lines


def _document(patch: Patch, root: Path, *, is_written: bool) -> Document:
    return {
        "guest": patch.guest,
        "file": str(root / patch.file) if patch.file else None,
        "written": is_written,
        "diff": patch.diff,
        "summary": patch.summary,
        "notes": [*patch.notes],
        "problem": patch.problem,
        "lines": [*patch.lines],
    }
