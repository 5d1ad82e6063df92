"""Errors in the files of a service are reported."""

import pytest

from qlop.manifest.load import load
from tests.manifest.trees import CONTAINER, VM, cluster, codes, service, tree


@pytest.mark.parametrize(
    ("kind", "files", "code"),
    [
        (VM, "{path: etc/a, content: a}", "malformed"),
        (VM, "{path: /etc/../a, content: a}", "malformed"),
        (VM, "{path: /a, content: a, mode: '4755'}", "malformed"),
        (VM, "{path: /a, content: '#!/bin/sh'}", "malformed"),
        (VM, "{path: /a, content: a}, {path: /a, content: b}", "duplicate"),
        (VM, "{path: /a, content: a, check: [nginx, -t]}", "no-effect"),
        pytest.param(VM, f"{{path: /a, content: {'a' * 33000}}}", "too-large", id="large"),
        (CONTAINER, "{path: /a, content: a}", "wrong-kind"),
    ],
)
def test_invalid_file_is_reported(kind: str, files: str, code: str) -> None:
    found = codes(load(tree(cluster(""), service(f"{kind}files: [{files}]\n"))))

    assert [name for name, _ in found] == [code]
