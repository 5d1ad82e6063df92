"""``provision`` and ``osUpdates`` in manifests, with the files in the folder ``provision``."""

from pathlib import Path

import pytest

from qlop.manifest.load import Loaded, load
from qlop.model.ids import ServiceName
from qlop.sources import files
from tests.manifest import trees
from tests.scenarios.converged_start import write_all

PLAY = "provision: {playbooks: [provision/web/site.yml], include: [provision/roles]"
FILES = {
    "provision/web/site.yml": "- hosts: all\n  become: yes\n",
    "provision/roles/app/defaults/main.yml": "",
    "provision/web2/windows.sh": "true\r\n",
}


def loaded(root: Path, spec: str, before: Loaded | None = None, /, **more: str) -> Loaded:
    write_all(
        root,
        {"a.yaml": trees.CLUSTER, "web.yaml": trees.service(trees.VM + spec), **FILES, **more},
    )
    return load(files.load(root), before)


def digest(result: Loaded) -> str:
    assert result.desired is not None, result.findings
    provision = result.desired.services[ServiceName("web")].provision
    assert provision is not None
    return provision.digest


@pytest.mark.parametrize(
    ("keys", "more", "runs_again"),
    [
        ("", {"provision/web/templates/a.j2": "x"}, True),
        ("", {"provision/roles/app/defaults/main.yml": "a: 1"}, True),
        (", vars: {ports: [80]}", {}, True),
        (", secrets: {word: {localSecret: word}}", {}, True),
        ("", {"provision/web2/other.yml": "x"}, False),
        (", timeout: 1h, drift: correct", {}, False),
    ],
)
def test_only_its_files_and_variables_cause_a_run(
    tmp_path: Path, keys: str, more: dict[str, str], *, runs_again: bool
) -> None:
    before = loaded(tmp_path, PLAY + "}")

    after = loaded(tmp_path, PLAY + keys + "}", before, **more)

    assert (digest(after) != digest(before)) is runs_again


def test_manifests_in_the_folder_stay_manifests(tmp_path: Path) -> None:
    result = loaded(tmp_path, "", **{"provision/db.yaml": trees.service(name="db")})

    assert result.desired is not None
    assert result.desired.services.keys() == {"db", "web"}


@pytest.mark.parametrize(
    ("spec", "message"),
    [
        ("provision: {playbooks: [provision/web/sit.yml]}", "was not found"),
        ("provision: {script: provision/../secrets/a.age}", "path in the folder provision"),
        ("provision: {script: provision/web2/windows.sh}", "Windows line endings"),
        (PLAY + ", script: provision/web/site.yml}", "both playbooks and a script"),
        (PLAY + ", vars: {db_password: rahasia}}", "is a secret"),
        (PLAY + ", vars: {'a;b': 1}}", "name of a variable"),
        (PLAY + ", secrets: {word: rahasia}}", "a secret itself is not allowed"),
        (PLAY + ", secrets: {word: {secret: word}}}", "secrets/word.age is missing"),
        (PLAY + ", via: ssh}", "requires a fixed address"),
        (PLAY + "}\nagent: false", "which is disabled"),
        ("osUpdates: {rollback: auto}", "window is required"),
        ("osUpdates: {window: night}", "no maintenance window night"),
    ],
)
def test_mistake_is_explained(tmp_path: Path, spec: str, message: str) -> None:
    result = loaded(tmp_path, spec)

    assert result.desired is None
    assert message in result.findings[0].message
    assert "rahasia" not in str(result.findings)
