"""The demo's cluster is empty, unless the manifests may need the templates of the hospital."""

import shutil
from pathlib import Path

import pytest

from pvesim import cluster_spec
from qlop.cli.demo import demo_cluster, demo_setup
from qlop.manifest.load import load
from qlop.model.desired.manifest_files import SourceFile, SourceTree

EXAMPLE = Path(__file__).parents[3] / "desired-state"


def test_example_starts_with_only_the_runner_of_its_restore_test():
    spec = demo_cluster.spec_for(EXAMPLE)

    assert [guest.vmid for guest in spec.guests] == [800]
    assert spec.volumes == ()


def test_copy_of_the_example_backs_up_each_service_and_dumps_no_database(tmp_path):
    root = shutil.copytree(EXAMPLE, tmp_path / "copy")

    demo_setup.adapt_manifests(root, tmp_path / "secrets")

    texts = {str(path.relative_to(root)): path.read_bytes() for path in root.rglob("*.*")}
    files = (SourceFile(path=p, content=text, size_bytes=len(text)) for p, text in texts.items())
    loaded = load(SourceTree(root=str(root), files=tuple(files)))
    assert loaded.findings == ()
    assert not loaded.desired.dumps
    assert {one.backup.storage for one in loaded.desired.services.values()} == {"nas"}


@pytest.mark.parametrize(
    ("source", "builds"),
    [
        ("empty: true", False),
        ("clone: {template: debian-12-cloud}", True),
        ("clone: {template: 9001}", True),
        ("archive: local:vztmpl/debian-12-standard_12.7-1_amd64.tar.zst", True),
    ],
)
def test_other_manifests_find_the_templates_and_files_of_the_hospital(tmp_path, source, builds):
    (tmp_path / "web.yml").write_text(f"spec:\n  source:\n    {source}\n")
    if builds:
        shutil.copy(EXAMPLE / "template.yaml", tmp_path)

    spec, hospital = demo_cluster.spec_for(tmp_path), cluster_spec.hospital()

    assert (spec.guests, spec.volumes) == (hospital.guests, hospital.volumes)
