"""Add generated files to a service whose software qlop installs."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from hashlib import sha256

from qlop.manifest.convert.converted import Converted
from qlop.manifest.inherit.resolve import ValueOrigins
from qlop.manifest.schema.documents import ClusterSpec
from qlop.manifest.schema.validate import Entry
from qlop.model.features.files import CONTENT_BYTES_MAX, DesiredFile
from qlop.model.formats.stored_text import stored_text, stored_tuple
from qlop.model.messages.finding import Finding


@dataclass(frozen=True, slots=True, kw_only=True, eq=False)
class Site:
    """All manifests. ``cluster`` is None if its document is not valid."""

    cluster: ClusterSpec | None
    entries: Sequence[Entry]
    services: Mapping[str, Converted]
    secrets: Mapping[str, bytes]


def origins_of(entry: Entry) -> ValueOrigins:
    """Return the places of the values in a document that inherits nothing."""
    return ValueOrigins(entry=entry, inherited={}, layers={}, complete=True)


def with_findings(converted: Converted, findings: Iterable[Finding]) -> Converted:
    """Return the service with further findings."""
    return replace(converted, findings=(*converted.findings, *findings))


def with_files(converted: Converted, files: Iterable[DesiredFile]) -> Converted:
    """Return the service with these files. They are written before those of the manifest."""
    generated = tuple(replace(file, is_generated=True) for file in files)
    service, origins = converted.service, converted.origins
    paths = {file.path for file in generated}
    findings = [
        origins.error(("files", at, "path"), "duplicate", "qlop generates this file", "remove it")
        for at, file in enumerate(service.files)
        if file.path in paths
    ]
    findings += [
        origins.error((), "too-large", f"{file.path} would exceed 32 KiB", "use two documents")
        for file in generated
        if len(file.content.encode()) > CONTENT_BYTES_MAX
    ]
    meaning = stored_text([stored_tuple(file) for file in generated]).encode()
    service = replace(
        service,
        files=(*generated, *service.files),
        fingerprint=sha256(service.fingerprint.encode() + meaning).hexdigest()[:8],
        secrets=service.secrets.union(*(file.secrets for file in generated)),
    )
    digest = sha256(converted.digest + meaning).digest()
    return with_findings(replace(converted, service=service, digest=digest), findings)
