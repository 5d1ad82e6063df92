"""Add health checks that only report to the manifests of services, and check the result."""

import posixpath
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from qlop.manifest.convert.health_and_updates import converted_check
from qlop.manifest.export import edit, revised_checks, write_manifests
from qlop.manifest.export.edit import Edit, EditError, Verb
from qlop.manifest.export.health_items import item_of
from qlop.manifest.inherit import merge
from qlop.manifest.inherit.resolve import Resolver
from qlop.manifest.load import Loaded, load
from qlop.manifest.schema.guest.health_and_updates import Check
from qlop.manifest.yaml.paths import value_at
from qlop.manifest.yaml.positions import Path, Yaml
from qlop.model.desired.manifest_files import SourceFile, SourceTree
from qlop.model.guest.added_checks import AddedChecks, EditedManifest, StatedAddress, is_covered
from qlop.model.guest.health import NetworkCheck
from qlop.model.ids import ServiceName
from qlop.model.messages.finding import Severity
from qlop.write_back.keep.file_diff import diff_of


def patches_for(
    tree: SourceTree, added: Sequence[AddedChecks], *, folder: str = ""
) -> list[EditedManifest]:
    """Return an edit for each service. The content of a patch includes the edits before it."""
    editor, patches = _Editor(tree, folder), []
    for one in added:
        try:
            patches.append(editor.patch(one))
        except EditError as error:
            patches.append(
                EditedManifest(
                    service=one.service, problem=f"{error} Its checks were not written."
                )
            )
    return patches


class _Editor:
    def __init__(self, tree: SourceTree, folder: str) -> None:
        self._tree, self._loaded, self._folder = tree, load(tree), folder

    def patch(self, added: AddedChecks) -> EditedManifest:
        name, desired = ServiceName(added.service), self._loaded.desired
        if desired is None:
            raise EditError(
                f"The manifests in {self._tree.root} have errors. See `qlop validate`."
            )
        if name not in desired.services:
            raise EditError(f"The manifests in {self._tree.root} lack it. Run `git pull` there.")
        entry, service = self._loaded.memory.services[name].origins.entry, desired.services[name]
        file = next(one for one in self._tree.files if one.path == entry.document.file)
        if file.path.startswith("../"):
            raise EditError(f"Other clusters share the file {file.path}.")

        own = value_at(entry.document.data, entry.spec_path)
        spec = merge.overlay(_inherited(self._loaded, name), entry.spec)
        items = [
            item_of(check, report_only=True)
            for check in _checks_in(added)
            if not is_covered(check, service.all_checks)
        ]
        health = _list(spec.get("health"))
        revisions = [*revised_checks.edits_of(health, added.revised, all_report=False)]
        for revision in revisions:
            health = _list(revision.applied(health))
        values = {"health": [*health, *items]} if items or revisions else {}
        if added.stated is not None:
            slots = [nic.slot for nic in desired.guests[service.guests[0]].nics]
            # An entry that inherits its bridge must go on doing so.
            written = {**spec, "networks": value_at(own, ("networks",)) or spec.get("networks")}
            values["networks"] = _with_address(written, slots, added.stated)
        edits = [
            one for key, new in values.items() for one in _edits(key, value_at(own, (key,)), new)
        ]
        if not edits:
            return EditedManifest(service=name, file=file.path)

        placed = (replace(one, path=(*entry.spec_path, *one.path)) for one in edits)
        content = edit.edited(file.content, str(entry.document.data["kind"]), entry.name, placed)
        self._go_on_with(file, content)
        copied = [key for key in values if spec.get(key) and value_at(own, (key,)) is None]
        path = posixpath.normpath(posixpath.join(self._folder, file.path))
        return EditedManifest(
            service=name,
            file=file.path,
            content=content,
            diff=diff_of(path, file.content, content),
            notes=tuple(
                f"{name} now has its own copy of the list `{key}`, and no longer inherits it."
                for key in copied
            ),
        )

    def _go_on_with(self, file: SourceFile, content: bytes) -> None:
        new = replace(file, content=content, size_bytes=len(content))
        tree = replace(
            self._tree, files=tuple(new if one is file else one for one in self._tree.files)
        )
        loaded = load(tree, self._loaded)
        if loaded.desired is None:
            error = next(one for one in loaded.findings if one.severity is Severity.ERROR)
            raise EditError(f"The manifest would be invalid: {error.message}.")
        self._tree, self._loaded = tree, loaded


def _inherited(loaded: Loaded, name: ServiceName) -> Mapping[str, Yaml]:
    assert loaded.desired is not None, "the caller has checked the manifests"
    entries = write_manifests.entries_of(loaded)
    cluster = next(one for one in entries if one.kind == "Cluster")
    resolver = Resolver(cluster, {one.name: one for one in entries if one.kind == "Profile"})
    kind = resolver.resolve(loaded.memory.services[name].origins.entry).spec.type
    return resolver.base(loaded.desired.services[name].profiles, kind or "").spec


def _checks_in(added: AddedChecks) -> list[NetworkCheck]:
    """Return the checks of the items. On their way as JSON, the keys may have lost their order."""
    checks = (converted_check(Check.model_validate(item)) for item in added.items)
    return [check for check in checks if isinstance(check, NetworkCheck)]


def _with_address(spec: Mapping[str, Yaml], slots: list[str], stated: StatedAddress) -> list[Yaml]:
    if spec.get("cloudInit") is not None:
        raise EditError("The VM has `cloudInit`, so an `address` would change its network.")
    if stated.slot not in slots:
        raise EditError(f"Its manifest lacks {stated.slot} in `networks`.")
    put = Edit(Verb.PUT, (slots.index(stated.slot), stated.key), stated.with_prefix)
    return _list(put.applied(spec["networks"]))


def _edits(key: str, old: Yaml, new: list[Yaml]) -> Iterator[Edit]:
    """Yield the edits that give a list more items, and its items more keys.

    A service's list replaces the inherited one, so the first edit writes the whole list.
    """
    if not (isinstance(old, list) and old):
        yield Edit(Verb.PUT, (key,), new)
        return
    for at, item in enumerate(new):
        if at >= len(old):
            yield Edit(Verb.INSERT, (key, at), item)
        else:
            yield from _changed((key, at), old[at], item)


def _changed(path: Path, old: Yaml, new: Yaml) -> Iterator[Edit]:
    if isinstance(old, dict) and isinstance(new, dict):
        for name, value in new.items():
            yield from _changed((*path, name), old.get(name), value)
    elif old != new:
        yield Edit(Verb.PUT, path, new)


def _list(value: Yaml) -> list[Yaml]:
    return value if isinstance(value, list) else []
