"""Say which files qlop may write, and what a person can do if it can't."""

from typing import Final

from qlop.model.desired.manifest_edit import BulkEditor, Editor, ManifestEdit, WriteError
from qlop.model.desired.manifest_files import (
    MAX_FILE_BYTES,
    PROVISION_FOLDER,
    SourceTree,
    has_yaml_ending,
)
from qlop.model.messages.remedy import command
from qlop.sources import tree_walk

ATTEMPTS: Final = 5
"""How often an edit is made if others write first."""
ALLOW: Final = command("qlop", "setup", "--keep")
BY_HAND: Final = "Write the change into the manifests yourself."


def as_bulk(editor: Editor) -> BulkEditor:
    """Return an editor for at most one file."""

    async def only(tree: SourceTree) -> list[ManifestEdit]:
        return [edit] if (edit := await editor(tree)) else []

    return only


def is_shared(file: str) -> bool:
    """Return whether other clusters read this file too."""
    return file.startswith(f"{tree_walk.SHARED}/")


def check(edit: ManifestEdit) -> None:
    """Refuse an edit of anything but a manifest of this cluster."""
    file = edit.file
    if is_shared(file):
        raise refused(f"qlop does not write {file}, because other clusters use it too.")
    if (
        not file.isprintable()
        or "\\" in file
        or any(not name or tree_walk.is_hidden(name) for name in file.split("/"))
        or not has_yaml_ending(file)
        or file.startswith(PROVISION_FOLDER)
    ):
        raise refused(f"qlop does not write {file!r}, because it is not the name of a manifest.")
    if edit.content is not None and not 0 < len(edit.content) <= MAX_FILE_BYTES:
        raise refused(f"qlop does not write {file}, because it would be empty or too large.")


def refused(message: str) -> WriteError:
    """Return the error for an edit that only a person can make."""
    return WriteError(message, BY_HAND, is_refusal=True)


def not_plain(file: str) -> WriteError:
    """Return the error for a path with a symlink, a submodule or the like."""
    return refused(f"qlop does not write {file}, because it is no plain file in a plain folder.")


def overtaken() -> WriteError:
    """Return the error after the last attempt."""
    message = f"Somebody else has changed the manifests first, {ATTEMPTS} times in a row."
    return WriteError(message, is_refusal=False)


def unfinished(busy: str) -> WriteError:
    """Return the error for a work tree in the middle of a git command."""
    return WriteError(f"{busy}.", "Finish or abort that git command.", is_refusal=False)
