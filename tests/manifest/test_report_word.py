"""``report`` means the same as the old words for "only watch", and changes no revision."""

import jsonschema
import pytest
import yaml

from qlop.manifest.load import load
from qlop.manifest.schema.jsonschema import json_schema
from qlop.model.desired.manifest_files import SourceTree
from tests.manifest.trees import CLUSTER, VM, file, service

HEAL = "health: [{agent: true, heal: {restart: true, mode: WORD}}]\n"
PROOF = (
    "apiVersion: qlop/v1\nkind: Cluster\nmetadata: {name: rs}\n"
    "spec: {nodes: [pve1], vmidRange: 10000-10999, policy: {restoreTest: WORD}}\n"
)


def read(texts, word):
    files = (file(text.replace("WORD", word), f"{n}.yaml") for n, text in enumerate(texts))
    return load(SourceTree(root="", files=tuple(files)))


@pytest.mark.parametrize(
    ("texts", "old"),
    [
        ((CLUSTER, service(VM + "changes: {impact: {hot: WORD, dataLoss: WORD}}\n")), "warn"),
        ((CLUSTER, service(VM + "changes: {fields: {memory: WORD}}\n")), "warn"),
        ((CLUSTER, service(VM + "agent: true\n" + HEAL)), "observe"),
        ((PROOF, service(VM)), "warn"),
    ],
    ids=["impact", "field", "healing", "restore-test"],
)  # fmt: skip
def test_report_is_the_old_word(texts, old):
    before, after = read(texts, old), read(texts, "report")

    assert before.desired is not None, before.findings
    assert (after.desired, after.findings) == (before.desired, before.findings)
    editor = jsonschema.Draft7Validator(json_schema())
    for word in (old, "report"):
        assert all(editor.is_valid(yaml.safe_load(text.replace("WORD", word))) for text in texts)


def test_typing_error_suggests_only_the_new_word():
    (finding,) = read((PROOF, service(VM)), "reprot").findings

    assert finding.hint == "did you mean report? ('off', 'report' or 'require')"
