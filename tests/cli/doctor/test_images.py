"""Manifests with images need a new PVE, and a storage for files."""

from dataclasses import replace

import pytest

from qlop.cli.doctor import images
from qlop.manifest.load import load
from qlop.model.desired.manifest_files import SourceTree
from qlop.model.observed.node import ObservedStorage
from tests import builders as b
from tests.e2e import served

VM = served.service("web", source="{image: debian-13}", networks="[{bridge: vmbr0}]")


@pytest.mark.parametrize(
    ("service", "version", "plugin", "messages"),
    [
        (served.service("web"), (8, 2), "lvm", []),
        (VM, (8, 4), "dir", ["accepts the files"]),
        (VM, (8, 3), "dir", ["PVE 8.4 or newer", "accepts the files"]),
        (VM, (9, 0), "lvm", ["No node has an active storage local"]),
    ],
)
def test_version_and_storage_are_checked_only_for_images(service, version, plugin, messages):
    tree = SourceTree(root="", files=()).with_files({"all.yaml": served.PREAMBLE + service})
    content = frozenset({"iso", "import"})
    local = ObservedStorage(
        storage="local", node=b.PVE1, shared=False, active=True, content=content, plugin=plugin
    )
    observed = replace(b.observed(), storages={("local", b.PVE1): local})

    results = images.check(load(tree).desired, observed, version)

    assert all(text in one.message for text, one in zip(messages, results, strict=True))
