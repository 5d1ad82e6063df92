"""Collect new manifests and edits, check them, and write them to the person's own directory."""

import contextlib
import difflib
import os
import shlex
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

from qlop.cli.new import directory
from qlop.cli.ownership import import_changes
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.manifest.export import edit
from qlop.manifest.export.text import flow_text
from qlop.manifest.export.write_manifests import entries_of
from qlop.manifest.load import load
from qlop.manifest.yaml.positions import Yaml
from qlop.model.desired.manifest_files import decoded
from qlop.model.desired.state import Desired
from qlop.model.messages.finding import Severity
from qlop.reporting.render.finding import findings_lines
from qlop.sources import tree_process


class Manifests:
    """The manifests in ``root``, with changes that are not written yet."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.tree = self._before = tree_process.load(root)
        self.loaded = load(self.tree)
        self._new: dict[str, str] = {}
        self._edited: dict[str, bytes] = {}

    def checked(self) -> Desired:
        """Return the desired state with all changes.

        Raises:
            CommandError: if it has errors.
        """
        self.loaded = load(self.tree, self.loaded)
        errors = [one for one in self.loaded.findings if one.severity is Severity.ERROR]
        if errors or self.loaded.desired is None:
            terminal.show_on_stderr(findings_lines(errors))
            raise CommandError(f"The manifests in {self.root} have errors. Nothing was changed.")
        return self.loaded.desired

    def add(self, name: str, *documents: str) -> None:
        """Add a file.

        Raises:
            CommandError: if it exists.
        """
        path = str(directory.folder_of(self.root, None) / f"{name}.yaml")
        if os.path.lexists(self.root / path):
            raise CommandError(f"{self.root / path} exists. Nothing was changed.", "Rename it.")
        self._new[path] = "---\n".join(documents)
        self.tree = self.tree.with_files({path: self._new[path]})

    def put(self, kind: str, name: str, key: str, value: Yaml) -> None:
        """Write a key, such as ``source.backup``, into the ``spec`` of a document. Its comments stay.

        Raises:
            CommandError: if the layout of the file does not allow that.
        """
        entry = next(e for e in entries_of(self.loaded) if (e.kind, e.name) == (kind, name))
        file = next(one for one in self.tree.files if one.path == entry.origin.file)
        change = edit.Edit(edit.Verb.PUT, ("spec", *key.split(".")), value)
        try:
            content = self._edited[file.path] = edit.edited(file.content, kind, name, [change])
        except edit.EditError as error:
            remedy = f"Add this to the spec of {name}, and try again: {key}: {flow_text(value)}"
            raise CommandError(f"{self.root / file.path}: {error}", remedy) from None
        after = replace(file, content=content, size_bytes=len(content))
        files = tuple(after if one is file else one for one in self.tree.files)
        self.tree = replace(self.tree, files=files)

    @property
    def changed(self) -> list[str]:
        """Return the files that ``write`` changes or creates."""
        return [*self._edited, *self._new]

    def differences(self) -> Iterator[str]:
        """Yield the lines of a diff of all changes."""
        before, after = (
            {one.path: one.content for one in tree.files} for tree in (self._before, self.tree)
        )
        for path in self.changed:
            old, new = (decoded(files.get(path, b""))[0].splitlines() for files in (before, after))
            yield f"{self.root / path}:"
            lines = [*difflib.unified_diff(old, new, n=1, lineterm="")][2:]
            yield from (f"  {one}" for one in lines if not one.startswith("@@"))

    def write(self) -> None:
        """Write the edits, then the new files, which may need them."""
        for path, content in self._edited.items():
            import_changes.replace_file(self.root, self._before, path, content)
        directory.write(self.root, self._new)
        owner = self.root.stat()
        for path in self._new:
            with contextlib.suppress(PermissionError):  # With sudo, the clone is another user's.
                os.chown(self.root / path, owner.st_uid, owner.st_gid)

    def commit_command(self, message: str, *documents: tuple[str, str]) -> str:
        """Return the command that pushes the changed files, and those with ``documents``."""
        entries = entries_of(self.loaded)
        files = {*self.changed, *(e.origin.file for e in entries if (e.kind, e.name) in documents)}
        names = shlex.join(sorted(files))
        return (
            f"cd {shlex.quote(str(self.root))} && git add {names}"
            f" && git commit -m {shlex.quote(message)} {names} && git push"
        )
