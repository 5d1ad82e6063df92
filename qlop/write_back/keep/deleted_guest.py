"""Remove the manifest of a guest that a person has deleted, if nothing else depends on it."""

import posixpath
import re
from dataclasses import replace

from qlop.manifest.load import Loaded, load
from qlop.manifest.yaml.document import parse_file
from qlop.model.desired.manifest_files import SourceFile, SourceTree, decoded
from qlop.model.desired.patch import Patch
from qlop.model.desired.state import Desired, DesiredService
from qlop.model.messages.finding import Severity
from qlop.model.messages.text import first_names
from qlop.write_back.keep.edited_guest import DeletedGuest
from qlop.write_back.keep.file_diff import diff_of

_DOCUMENT_START = re.compile(r"^(?=---\s)", re.MULTILINE)
_JOB = "If PVE still has the backup job of this service, delete it under Datacenter > Backup."
_BY_HAND = "Edit the manifests yourself."


def removal_for(tree: SourceTree, guest: DeletedGuest, *, folder: str = "") -> Patch:
    """Return the edit that removes the service of a guest. Empty content deletes the file."""
    found, name = Patch(guest=guest.name), guest.service.name
    if guest.obstacle:
        return replace(found, problem=guest.obstacle)
    loaded = load(tree)
    if loaded.desired is None:
        problem = f"The manifests in {tree.root} have errors. `qlop validate` lists them."
        return replace(found, problem=problem)
    service = loaded.desired.services.get(name)
    if service is None:
        return replace(found, summary=f"{tree.root} has no manifest of {name} any more.")
    if (service.fingerprint, service.guests) != (guest.service.fingerprint, guest.service.guests):
        problem = f"The manifest of {name} in {tree.root} is not the one in force."
        return replace(found, problem=problem)
    document = loaded.memory.services[name].origins.entry.document
    file = next(one for one in tree.files if one.path == document.file)
    if file.path.startswith("../"):
        return replace(found, problem=f"Other clusters share the file {file.path}. {_BY_HAND}")
    versions = _without(file, document.data)
    if versions is None:
        return replace(found, problem=f"qlop can't edit the layout of {file.path}. {_BY_HAND}")
    content, blanked = versions
    if problem := _other_effect(tree, loaded, blanked, service):
        return replace(found, problem=f"Without the manifest of {name}, {problem}. {_BY_HAND}")
    notes = (guest.facts, *guest.chores)
    state = "a template" if guest.is_template else "deleted"
    path = posixpath.normpath(posixpath.join(folder, file.path))
    return replace(
        found,
        file=file.path,
        content=content,
        diff=diff_of(path, file.content, content),
        summary=f"{file.path}: without the manifest of {name}. The guest stays {state}, and no"
        " backup is deleted.",
        notes=(*notes, _JOB) if service.backup else notes,
    )


def _without(file: SourceFile, data: object) -> tuple[bytes, SourceFile] | None:
    """Return a file without one document, and the same with empty lines in its place.

    In the second form the other documents keep their line numbers, so they can be compared.
    """
    text, mark, encoding = decoded(file.content)

    def file_of(*parts: str) -> SourceFile:
        content = mark + "".join(parts).encode(encoding)
        return replace(file, content=content, size_bytes=len(content))

    def values(one: SourceFile) -> list[object]:
        return [document.data for document in parse_file(one).documents]

    others = [one for one in values(file) if one != data]
    if not others:
        return b"", replace(file, content=b"", size_bytes=0)
    parts = _DOCUMENT_START.split(text)
    for place, part in enumerate(parts):
        if values(file_of(part)) == [data]:
            before, after = parts[:place], parts[place + 1 :]
            if values(rest := file_of(*before, *after)) == others:
                return rest.content, file_of(*before, "\n" * part.count("\n"), *after)
    return None


def _other_effect(
    tree: SourceTree, loaded: Loaded, file: SourceFile, service: DesiredService
) -> str:
    """Return what else changes with this version of a file, empty if nothing does."""
    files = [other for other in tree.files if other.path != file.path]
    if file.content:
        files.append(file)
    after = load(replace(tree, files=tuple(files)), loaded)
    if after.desired is None:
        error = next(one for one in after.findings if one.severity is Severity.ERROR)
        return f"{error.origin or 'the manifests'} would be invalid: {error.message}"
    assert loaded.desired is not None, "the caller has checked the manifests"
    old, new = _parts(loaded.desired), _parts(after.desired)
    changed = {key[1] for key in old.keys() | new.keys() if old.get(key) != new.get(key)}
    changed -= {service.name, *service.guests}
    return f"{first_names(sorted(changed), 5)} would change too" if changed else ""


def _parts(desired: Desired) -> dict[tuple[str, str], object]:
    """Return what the manifests want in the cluster, by its kind and its name for people."""
    return {
        ("cluster", "the Cluster"): desired.cluster,
        **{("service", name): one for name, one in desired.services.items()},
        **{("guest", name): one for name, one in desired.guests.items()},
        **{("dump", f"the dump {one.name}"): one for one in desired.dumps},
        **{("template", f"the template {name}"): one for name, one in desired.templates.items()},
        **{("image", f"the file {name}"): name for name in desired.images},
    }
