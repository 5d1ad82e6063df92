"""No evidence: truncated, empty or unreadable manifests destroy nothing.

Either the remaining files are valid, or the last valid revision stays active.
"""

from hypothesis import given
from hypothesis import strategies as st

from qlop.model.desired.manifest_files import SourceFile, SourceTree
from qlop.model.messages.finding import Finding, Severity
from tests.local_manifests import Manifests

CLUSTER = """\
apiVersion: qlop/v1
kind: Cluster
metadata:
  name: hospital
spec:
  nodes: [pve1, pve2]
  policy:
    prune: destroy
"""
SERVICE = """\
apiVersion: qlop/v1
kind: Service
metadata:
  name: {name}
spec:
  type: vm
  replicas: 2
  source: {{clone: {{template: 9000}}}}
  memory: 1GiB
  tags: [a, b]
"""
FILES = {"cluster.yaml": CLUSTER} | {
    f"{name}.yaml": SERVICE.format(name=name) for name in ("web", "db", "mq")
}
WHOLE = {f"{name}-{index}" for name in ("web", "db", "mq") for index in (1, 2)}


def tree(files: dict[str, bytes], findings: tuple[Finding, ...] = ()) -> SourceTree:
    return SourceTree(
        root="/desired",
        files=tuple(
            SourceFile(path=path, content=content, size_bytes=len(content))
            for path, content in files.items()
        ),
        findings=findings,
    )


def encoded() -> dict[str, bytes]:
    return {path: text.encode() for path, text in FILES.items()}


def active_after(*trees: SourceTree) -> set[str] | None:
    """Return the desired guests after reading these trees one after the other."""
    left = list(trees)
    manifests = Manifests(lambda: left.pop(0))
    force = manifests.in_force()
    for _ in trees:
        force = manifests.load()
    return None if force.desired is None else set(force.desired.guests)


@given(st.sampled_from(sorted(FILES)), st.data())
def test_truncated_file_removes_no_guest(path: str, data: st.DataObject) -> None:
    """A truncated name is another name, but no guest of another file is removed."""
    files = encoded()
    cut = data.draw(st.integers(0, len(files[path])))
    half = files | {path: files[path][:cut]}

    after = active_after(tree(files), tree(half))

    assert after is not None
    wanted = {guest.rpartition("-")[0] or guest for guest in after}
    if path == "cluster.yaml" or cut > len("apiVersion: qlop/v1\nkind: Service\nmetadata:"):
        assert {"web", "db", "mq"} - {path.removesuffix(".yaml")} <= wanted


@given(st.sets(st.sampled_from(sorted(FILES)), min_size=1), st.binary(max_size=40))
def test_invalid_file_removes_no_guest(paths: set[str], garbage: bytes) -> None:
    files = encoded()
    spoiled = files | dict.fromkeys(paths, b"{" + garbage)

    assert active_after(tree(files), tree(spoiled)) == WHOLE


def test_empty_directory_removes_no_guest() -> None:
    assert active_after(tree(encoded()), tree({})) == WHOLE


def test_missing_directory_removes_no_guest() -> None:
    gone = Finding(severity=Severity.ERROR, code="unreadable", message="/desired is missing")

    assert active_after(tree(encoded()), tree({}, (gone,))) == WHOLE


def test_unreadable_file_removes_no_guest() -> None:
    files = encoded()
    del files["web.yaml"]
    denied = Finding(severity=Severity.ERROR, code="unreadable", message="web.yaml: denied")

    assert active_after(tree(encoded()), tree(files, (denied,))) == WHOLE


def test_deleted_file_removes_its_guests() -> None:
    """This is a valid change. The policy decides what happens to the guests."""
    files = encoded()
    del files["web.yaml"]

    assert active_after(tree(encoded()), tree(files)) == WHOLE - {"web-1", "web-2"}


def test_no_manifests_are_active_without_a_valid_revision() -> None:
    assert active_after(tree({})) is None
    assert active_after(tree({"cluster.yaml": b"{"})) is None
