"""Keep the changes of several guests: through the daemon, or else in the person's own files."""

from collections.abc import Sequence
from dataclasses import replace
from functools import cached_property, partial
from pathlib import Path

from qlop.cli import options
from qlop.cli.client import fresh_manifests
from qlop.cli.order_options import OrderOptions
from qlop.cli.own_reads import read_cluster
from qlop.cli.ownership import import_changes
from qlop.cli.ownership.daemon_edits import DaemonEdits
from qlop.cli.ownership.keep_options import KeepOptions
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.model.desired.offer import Offer, as_seen, not_deleted, version_of
from qlop.model.desired.patch import Patch, Wishes
from qlop.model.ids import GuestName
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.text.json_value import Plain
from qlop.prediction.preview import problem_of
from qlop.sources import tree_process
from qlop.write_back.keep import choice
from qlop.write_back.keep.deleted_guest import removal_for
from qlop.write_back.keep.edited_guest import deleted_guest
from qlop.write_back.keep.live_guest import live_guest
from qlop.write_back.keep.patch import patch_for


class _OwnFiles:
    """Makes the edits of ``DaemonEdits`` in a clone, or in the directory of the manifests."""

    def __init__(self, given: OrderOptions, checkout: Path | None, refusal: str) -> None:
        self.settings = options.settings_of(given.config, given.overrides)
        self._checkout = checkout
        if refusal and self.settings.git is not None:
            terminal.show_note(f"{refusal} This command edits your clone instead.")
        self._inputs, self._plan = self._read()

    def _read(self) -> tuple[PlanInput, Plan]:
        result, _ = read_cluster.read(self.settings)
        if result.inputs is None or result.plan is None or not result.status.quorate:
            raise CommandError(f"{problem_of(result)}; nothing was written")
        return result.inputs, result.plan

    @cached_property
    def root(self) -> Path:
        cluster = self._inputs.desired.cluster.name
        return import_changes.own_directory(self.settings, self._checkout, cluster)

    def choose(self, names: Sequence[str]) -> list[GuestName]:
        return choice.chosen(self._inputs, self._plan, names)

    def keep(self, name: GuestName, wishes: Wishes, *, write: bool, seen: str = "") -> Offer:
        # The person may have needed a long time for the answer.
        inputs, plan = self._read() if seen else (self._inputs, self._plan)
        tree, git = tree_process.load(self.root), self.settings.git
        folder = (git.path or "") if git is not None else ""
        if deleted := deleted_guest(inputs, plan, name):
            patch, write = removal_for(tree, deleted, folder=folder), write and bool(seen)
        elif live := live_guest(inputs, plan, name):
            patch = patch_for(tree, live, wishes, folder=folder)
        else:
            patch = Patch(guest=name, problem="qlop can't compare this guest now.")
        patch = as_seen(patch, seen)
        if write and patch.diff:
            import_changes.replace_file(self.root, tree, patch.file, patch.content)
        return Offer(patch=patch, is_removal=deleted is not None)

    def forget(self, name: GuestName, *, seen: str = "") -> Offer:
        if deleted_guest(self._inputs, self._plan, name) is None:
            return Offer(patch=not_deleted(name))
        return self.keep(name, Wishes(), write=bool(seen), seen=seen)


def run(
    names: Sequence[str],
    how: KeepOptions,
    given: OrderOptions,
    *,
    as_json: bool,
    only_deleted: bool = False,
) -> int:
    """Keep the changes of these guests, or of all, and return the exit code."""
    daemon = DaemonEdits(options.socket_of(given.config, given.overrides), given.reason)
    refusal = "" if how.checkout else daemon.refusal()
    own = _OwnFiles(given, how.checkout, refusal) if refusal or how.checkout else None
    if own is None:
        fresh_manifests.refresh(daemon.socket)
    patches, documents = list[Patch](), list[Plain]()
    edit = _forget if only_deleted else partial(_keep, is_named=bool(names))
    for name in (own or daemon).choose(names):
        offer = edit(own or daemon, name, how)
        if offer.refusal and offer.patch.problem:  # Only a push shows what the server allows.
            own = _OwnFiles(given, None, offer.refusal)
            offer = edit(own, name, how)
        patch, root = offer.patch, own.root if own else Path()
        patches.append(patch)
        is_written = _is_edit(patch) and not how.dry_run
        documents.append(import_changes.patch_document(patch, root, is_written=is_written))
        if patch.problem:
            remedy = _remedy(patch, root, is_own=own is not None)
            terminal.show_error(f"{name}: {patch.problem} Nothing was written.", remedy)
        elif not as_json:
            terminal.show(import_changes.patch_lines(patch))
    if any(one.commit is not None for one in patches):
        fresh_manifests.refresh(daemon.socket)
    if as_json:
        terminal.show_json(documents)
    elif not patches:
        terminal.say("qlop has seen no change in PVE that differs from a manifest.")
    else:
        edited = [one.guest for one in patches if _is_edit(one) and one.commit is None]
        must_push = own is not None and own.settings.git is not None
        terminal.show(import_changes.next_lines(edited, dry_run=how.dry_run, must_push=must_push))
    if all(one.is_complete and not one.problem for one in patches):
        return options.CONVERGED
    return options.ERROR if all(one.problem for one in patches) else options.HELD


def _remedy(patch: Patch, root: Path, *, is_own: bool) -> str:
    """Return what a person can do instead of an edit that has failed."""
    if not (is_own or patch.file):  # The daemon did not get as far as an edit.
        return "To edit your own copy of the manifests instead, add --checkout DIR"
    lines = "".join(f"\n  {text}" for text in patch.lines)
    return lines and f"To keep the changes, {root / patch.file} needs this below spec:{lines}"


def _is_edit(patch: Patch) -> bool:
    return bool(patch.diff) and not patch.problem


def _keep(
    edits: DaemonEdits | _OwnFiles, name: GuestName, how: KeepOptions, *, is_named: bool
) -> Offer:
    """Keep the changes of one guest. Its deletion needs a confirmation."""
    wishes = Wishes(
        undone=how.undone, everything=how.force, all_replicas=how.all_replicas, notes=how.notes
    )
    offer = edits.keep(name, wishes, write=not how.dry_run)
    if not offer.is_removal or not _is_edit(offer.patch) or how.dry_run:
        return offer
    if is_named and (how.yes or _is_confirmed(offer.patch)):
        return edits.keep(name, wishes, write=True, seen=version_of(offer.patch))
    return _unconfirmed(offer)


def _forget(edits: DaemonEdits | _OwnFiles, name: GuestName, how: KeepOptions) -> Offer:
    offer = edits.forget(name)
    if not _is_edit(offer.patch) or how.dry_run:
        return offer
    if how.yes or _is_confirmed(offer.patch):
        return edits.forget(name, seen=version_of(offer.patch))
    return _unconfirmed(offer)


def _unconfirmed(removal: Offer) -> Offer:
    problem = "The guest was deleted, and the removal of its manifest was not confirmed."
    return Offer(patch=replace(removal.patch, problem=problem))


def _is_confirmed(patch: Patch) -> bool:
    name = patch.guest
    for text in (*patch.notes, f"This does not bring {name} back. `qlop restore {name}` does."):
        terminal.show_note(text)
    question = f"To leave it deleted and remove its manifest from {patch.file}, type {name}"
    return terminal.is_confirmed(name, question, flag="--yes")
