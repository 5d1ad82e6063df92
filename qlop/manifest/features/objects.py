"""Convert the pools in the Cluster document to desired objects."""

from collections.abc import Iterator

from qlop.manifest.schema.documents import ClusterSpec
from qlop.manifest.schema.validate import Entry, error
from qlop.manifest.yaml.positions import Path
from qlop.model.cluster.cluster_object import COMMENT, DesiredObject
from qlop.model.messages.finding import Finding
from qlop.model.subject import Subject, SubjectKind


def check_objects(entry: Entry, spec: ClusterSpec) -> Iterator[Finding]:
    """Yield the errors in the pools."""
    seen: set[str] = set()
    for position, pool in enumerate(spec.pools or ()):
        path: Path = ("spec", "pools", position, "name")
        if pool.name in seen:
            yield error(entry.document, path, "duplicate", f"duplicate pool {pool.name}")
        if not pool.name.rpartition("/")[2][0].isalpha():
            message = f"pool {pool.name} must begin with a letter; PVE refuses other names"
            yield error(entry.document, path, "malformed", message)
        seen.add(pool.name)


def convert_objects(entry: Entry, spec: ClusterSpec) -> tuple[DesiredObject, ...]:
    """Return the pools in the Cluster document, sorted by name."""
    return tuple(
        DesiredObject(
            subject=Subject(SubjectKind.POOL, pool.name),
            options={COMMENT: pool.comment} if pool.comment else {},
            origin=entry.document.value_origin(("spec", "pools", position)),
        )
        for position, pool in sorted(enumerate(spec.pools or ()), key=lambda item: item[1].name)
    )
