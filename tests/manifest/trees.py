"""Write short manifests for tests: all settings have defaults."""

from textwrap import dedent, indent

from qlop.manifest.load import Loaded, load
from qlop.model.desired.manifest_files import SourceFile, SourceTree
from qlop.model.messages.finding import Finding, Severity

CLUSTER = """\
apiVersion: qlop/v1
kind: Cluster
metadata: {name: testland}
spec:
  nodes: [pve1, pve2, pve3]
  storages: [local, local-lvm, nas]
"""

VM = """\
type: vm
memory: 2GiB
source: {clone: {template: 9000}}
"""

CONTAINER = """\
type: container
memory: 1GiB
source: {archive: "local:vztmpl/debian.tar.zst"}
rootfs: {storage: local-lvm, size: 8GiB}
"""


def file(content: str | bytes, path: str = "a.yaml") -> SourceFile:
    raw = content.encode() if isinstance(content, str) else content
    return SourceFile(path=path, content=raw, size_bytes=len(raw))


def tree(*documents: str, **files: str) -> SourceTree:
    """Return a tree with one file for ``documents``, and one for each named text."""
    found = [file("---\n".join(documents))] if documents else []
    found += [file(content, f"{name}.yaml") for name, content in files.items()]
    return SourceTree(root="desired-state", files=tuple(found))


def service(spec: str = VM, name: str = "web") -> str:
    return _document("Service", name, spec)


def profile(spec: str, name: str) -> str:
    return _document("Profile", name, spec)


def _document(kind: str, name: str, spec: str) -> str:
    head = f"apiVersion: qlop/v1\nkind: {kind}\nmetadata: {{name: {name}}}\nspec:\n"
    return head + indent(dedent(spec), "  ")


def cluster(more: str) -> str:
    return CLUSTER + indent(dedent(more), "  ")


def loaded(*documents: str) -> Loaded:
    return load(tree(CLUSTER, *documents))


def codes(result: Loaded) -> list[tuple[str, str]]:
    """Return the code and the field of each finding."""
    return [(finding.code, finding.field) for finding in result.findings]


def only(result: Loaded) -> Finding:
    """Return the only finding."""
    (finding,) = result.findings
    return finding


def is_error(finding: Finding) -> bool:
    return finding.severity is Severity.ERROR
