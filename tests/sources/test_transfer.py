"""Manifests are the same after the conversion to JSON and back."""

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from qlop.model.desired.manifest_files import SourceFile, SourceTree
from qlop.model.messages.finding import Finding, Origin, Severity
from qlop.sources import transfer

FINDING = Finding(
    severity=Severity.ERROR, code="manifest-empty", message="a.yaml is empty", hint="delete it"
)


@given(
    st.dictionaries(st.text(min_size=1), st.binary()),
    st.sampled_from([None, Origin(file="a.yaml")]),
)
def test_manifests_are_unchanged_after_the_transfer(
    files: dict[str, bytes], origin: Origin | None
) -> None:
    finding = Finding(
        severity=FINDING.severity,
        code=FINDING.code,
        message=FINDING.message,
        hint=FINDING.hint,
        origin=origin,
    )
    tree = SourceTree(
        root="/desired",
        files=tuple(
            SourceFile(path=path, content=content, size_bytes=len(content))
            for path, content in files.items()
        ),
        findings=(finding,),
    )

    sent = json.loads(json.dumps(transfer.tree_document(tree)))

    assert transfer.parse_tree(sent) == tree


@pytest.mark.parametrize(
    "document",
    [
        pytest.param([], id="list"),
        pytest.param({"root": "/", "files": []}, id="missing-key"),
        pytest.param({"root": "/", "files": [["a", "?", 1]], "findings": []}, id="invalid-base64"),
        pytest.param({"root": "/", "files": ["a"], "findings": []}, id="invalid-file"),
        pytest.param({"root": "/", "files": [], "findings": [{}]}, id="invalid-finding"),
    ],
)
def test_invalid_document_is_an_error(document: object) -> None:
    with pytest.raises(ValueError, match=r".+"):
        transfer.parse_tree(document)
