"""Add the keys that keep edited jobs, moves and deleted snapshots to the patch of a guest."""

import posixpath
from collections.abc import Iterator, Sequence
from dataclasses import replace

from qlop.manifest.export import edit
from qlop.manifest.export.edit import Edit, EditError, Verb
from qlop.manifest.export.text import flow_text
from qlop.manifest.load import Loaded, load
from qlop.manifest.schema.validate import Entry
from qlop.manifest.yaml.paths import value_at
from qlop.manifest.yaml.positions import Yaml
from qlop.model.desired.manifest_files import SourceTree
from qlop.model.desired.patch import Patch, Wishes
from qlop.model.messages.finding import Severity
from qlop.model.plan.edit_around import EditAround, KeyValue
from qlop.write_back.keep.file_diff import diff_of
from qlop.write_back.keep.live_guest import LiveGuest


class Surroundings:
    """Edits the file of one guest. An edit that can't be kept holds back no other."""

    def __init__(self, tree: SourceTree, loaded: Loaded, live: LiveGuest, wishes: Wishes) -> None:
        assert loaded.desired is not None, "only valid manifests are edited"
        self._tree, self._loaded, self._live, self._wishes = tree, loaded, live, wishes
        self._service = loaded.desired.services[loaded.desired.guests[live.name].service]
        self._entry = loaded.memory.services[self._service.name].origins.entry
        self._file = next(file for file in tree.files if file.path == self._entry.document.file)

    def added_to(self, patch: Patch, folder: str) -> Patch:
        """Return the patch for the options of the guest, with the keys for the other edits."""
        before = content = patch.content or self._file.content
        kept: list[EditAround] = []
        left_out: dict[str, str] = {}
        for change in self._live.around:
            obstacle = change.way.obstacle
            try:
                if change.way.keys:
                    self._check(change, kept)
                    content = self._edited(content, change)
                    kept.append(change)
            except EditError as error:
                obstacle = str(error)
            if obstacle:
                left_out[change.what] = f"Not kept: {change.what}. {obstacle}"
        if not kept and not patch.diff:
            return replace(patch, summary="", problem=" ".join(left_out.values()))

        effects = dict.fromkeys(change.way.effect for change in kept if change.way.effect)
        patch = replace(
            patch,
            notes=(*patch.notes, *effects, *left_out.values()),
            left_out={**patch.left_out, **left_out},
            is_complete=patch.is_complete and not left_out,
        )
        if content == before:
            return patch
        keys = {key: value for change in kept for key, value in change.way.keys.items()}
        words = ", ".join(_key_text(key, value) for key, value in keys.items())
        path = posixpath.normpath(posixpath.join(folder, self._file.path))
        return replace(
            patch,
            content=content,
            diff=diff_of(path, self._file.content, content),
            summary=f"{patch.summary} Also {words}." if patch.diff else f"{patch.file}: {words}.",
            around=words,
        )

    def _check(self, change: EditAround, kept: Sequence[EditAround]) -> None:
        """Refuse keys that would change more than the person has edited."""
        if self._file.path.startswith("../"):
            raise EditError(f"Other clusters share the file {self._file.path}.")
        is_for_all = change.way.is_for_service or self._wishes.all_replicas
        if len(self._service.guests) > 1 and not is_for_all:
            raise EditError(
                f"All guests of the service {self._service.name} have one manifest. To give all of"
                f" them this value: `qlop keep {self._live.name} --all-replicas`."
            )
        for key, value in change.way.keys.items():
            if any(earlier.way.keys.get(key, value) != value for earlier in kept):
                raise EditError(f"Another edit needs a different value of {key}.")

    def _edited(self, content: bytes, change: EditAround) -> bytes:
        entry = self._entry
        kind = str(entry.document.data["kind"])
        content = edit.edited(content, kind, entry.name, _edits(entry, change))
        new = replace(self._file, content=content, size_bytes=len(content))
        files = tuple(new if file is self._file else file for file in self._tree.files)
        for finding in load(replace(self._tree, files=files), self._loaded).findings:
            if finding.severity is Severity.ERROR:
                raise EditError(f"The manifest would be invalid: {finding.message}.")
        return content


def _edits(entry: Entry, change: EditAround) -> Iterator[Edit]:
    for key, value in change.way.keys.items():
        path = (*entry.spec_path, *key.split("."))
        if value is not None:
            yield Edit(Verb.PUT, path, _yaml(value))
        elif value_at(entry.document.data, path) is not None:
            yield Edit(Verb.REMOVE, path)
        else:
            raise EditError(f"The service inherits {key}. Remove it from its profile or defaults.")


def _yaml(value: KeyValue) -> Yaml:
    return [*value] if isinstance(value, tuple) else value


def _key_text(key: str, value: KeyValue) -> str:
    return f"no {key}" if value is None else f"{key}: {flow_text(_yaml(value))}"
