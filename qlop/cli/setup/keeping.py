"""Allow the daemon to write manifests, and let them say ``byHand: keep``."""

import asyncio
import contextlib
import getpass
import os
import tempfile
from collections.abc import Iterator
from pathlib import Path

from qlop.adapters.settings.settings import Settings
from qlop.cli import options
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.cli.setup import receiver_unit, sections, unit
from qlop.cli.setup.dialog import Dialog
from qlop.cli.setup.unit import Installation
from qlop.manifest.export import edit
from qlop.manifest.export.write_manifests import entries_of
from qlop.manifest.load import load
from qlop.manifest.yaml.paths import value_at
from qlop.model.desired.manifest_edit import ManifestEdit, WriteError
from qlop.model.desired.manifest_files import SourceTree
from qlop.model.desired.own_branch import OwnBranch, Purpose
from qlop.model.units import counted
from qlop.sources import writers
from qlop.sources.write import receiver, rules

_KEY = ("changes", "byHand")
_DEFAULT = ("spec", "defaults", *_KEY)


def is_wanted(dialog: Dialog) -> bool:
    """Ask the question.

    Raises:
        typer.Abort: if a script has no more input.
    """
    terminal.say("")
    terminal.say("If somebody changes a managed guest in the GUI, qlop can write this change into")
    terminal.say("the manifest, and with git commit it. Otherwise, it asks you each time.")
    return dialog.confirm("Let qlop keep changes from the GUI?", default=False)


def allow(installation: Installation) -> None:
    """Give the daemon the right to write, from its next start.

    Raises:
        CommandError: if qlop can't write. The settings then stay as they are.
    """
    settings = options.settings_of(installation.config, None)
    with _writer(settings) as writer:
        if refusal := writers.obstacle(settings):
            raise refusal
        if not unit.obstacle(installation):
            unit.prepare(installation)
            if local := receiver.local_place(settings):
                receiver_unit.install(installation.units, *local)
            else:
                receiver_unit.remove(installation.units)
        asyncio.run(writer.check())
    sections.put(installation.config, "keep", {"write": True})
    rules = " Only its first commit shows whether the branch is protected." if settings.git else ""
    terminal.say(f"qlop will write to {writers.place_text(settings)}.{rules}")


def forbid(installation: Installation) -> None:
    """Take the right away. ``byHand: keep`` then acts as ``ask``."""
    options.settings_of(installation.config, None)  # An invalid file must not be replaced.
    sections.put(installation.config, "keep", {"write": False})
    if not unit.obstacle(installation):
        receiver_unit.remove(installation.units)
    terminal.say("qlop does not write manifests.")


def offer_for_all(config: Path, dialog: Dialog) -> None:
    """Offer to let all guests keep their changes. With git, this is one commit."""
    with _writer(options.settings_of(config, None)) as writer:
        found: list[ManifestEdit] = []

        async def look(tree: SourceTree) -> None:
            found.extend(await _edits(tree))

        asyncio.run(writer.write(look))
        if not found:
            return
        count = counted(len(found), "file")
        question = (
            "Keep changes from the GUI without a question, for all guests that do not say"
            f" `byHand: undo`? This writes `byHand: keep` into {count}."
        )
        if not ((dialog.says_yes or dialog.can_ask) and dialog.confirm(question)):
            again = options.command_text("setup --keep --yes", config)
            terminal.say(f"The manifests are unchanged. For `byHand: keep` in {count}: {again}")
            return
        commit = asyncio.run(writer.write_all(_edits))
    if isinstance(commit, OwnBranch):
        terminal.say(f"qlop has pushed `byHand: keep` for {count}. {commit.next_step}")
        return
    terminal.say(f"`byHand: keep` is now in {count}.")
    if commit:
        terminal.say(f"This is commit {commit:.10}. Run `git pull --rebase` in your clone.")


@contextlib.contextmanager
def _writer(settings: Settings) -> Iterator[writers.Writer]:
    try:
        with tempfile.TemporaryDirectory(prefix="qlop-") as directory:
            yield writers.unrestricted(settings, Path(directory))
    except WriteError as error:
        raise CommandError(str(error), error.hint) from error


async def _edits(tree: SourceTree) -> list[ManifestEdit]:
    """Return the edits, that of the default last: once it is ``keep``, an ``ask`` is an exception."""
    loaded = load(tree)
    if tree.files and loaded.desired is None:
        raise CommandError("The manifests have errors, so they stay unchanged.", "qlop validate")
    old = {file.path: file.content for file in tree.files}
    new: dict[str, bytes] = {}
    for entry in sorted(entries_of(loaded), key=lambda one: one.kind == "Cluster"):
        file, data = entry.document.file, entry.document.data
        path = _DEFAULT if entry.kind == "Cluster" else (*entry.spec_path, *_KEY)
        value = value_at({**data}, path) or ("ask" if path == _DEFAULT else None)
        if path == _DEFAULT and value == "keep":
            return []
        if value == "ask" and entry.kind == data["kind"] and not rules.is_shared(file):
            change = edit.Edit(edit.Verb.PUT, path, "keep")
            try:
                new[file] = edit.edited(new.pop(file, old[file]), entry.kind, entry.name, [change])
            except edit.EditError as error:
                remedy = "Write `byHand: keep` there yourself, and run this command again."
                raise CommandError(f"{file}: {error}", remedy) from error
    subject = "Keep the changes that people make in PVE"
    purpose = Purpose(topic="by_hand")  # No service has such a name.
    return [
        ManifestEdit(
            file=file, content=content, author=user_name(), subject=subject, purpose=purpose
        )
        for file, content in new.items()
    ]


def user_name() -> str:
    """Return the author of the commits of setup."""
    with contextlib.suppress(KeyError, OSError):
        return os.environ.get("SUDO_USER") or getpass.getuser()
    return "qlop"
