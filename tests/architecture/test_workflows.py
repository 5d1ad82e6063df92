"""The workflows of each forge are valid, run the gate, and attach the packages to a tag."""

import subprocess
from pathlib import Path

import pytest
import yaml

from qlop import __version__

pytestmark = pytest.mark.real  # runs actionlint
ROOT = Path(__file__).parents[2]
WORKFLOWS = (".github/workflows/test.yaml", ".forgejo/workflows/test.yaml")
RELEASES = (".github/workflows/release.yaml", ".forgejo/workflows/release.yaml")


def faults_of(workflow):
    command = [ROOT / ".venv/bin/actionlint", "-config-file", ".github/actionlint.yaml", workflow]
    result = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    return result.returncode, result.stdout + result.stderr


@pytest.mark.parametrize("workflow", WORKFLOWS)
def test_workflow_is_valid_and_runs_the_gate(workflow):
    jobs = yaml.safe_load((ROOT / workflow).read_text())["jobs"]

    assert faults_of(workflow) == (0, "")
    assert jobs["gate"]["steps"][-1] == {"run": "scripts/test ${{ matrix.options }}"}
    short, *parts = jobs["gate"]["strategy"]["matrix"]["options"]
    assert short == "--fresh"
    assert parts == [f"--gate --part {number + 1}/{len(parts)}" for number in range(len(parts))]
    assert parts


@pytest.mark.parametrize("workflow", RELEASES)
def test_workflow_of_a_release_is_valid_and_builds_the_packages_of_a_tag(workflow):
    document = yaml.safe_load((ROOT / workflow).read_text())
    steps = document["jobs"]["package"]["steps"]

    assert faults_of(workflow) == (0, "")
    assert document[True] == {"push": {"tags": ["v*"]}}  # YAML reads the key `on` as true.
    assert steps[-2] == {"run": '.ci/package "$GITHUB_REF_NAME" dist/release'}
    assert "dist/release" in steps[-1]["with"].values()


def test_tag_of_another_version_gets_no_package(tmp_path):
    command = [ROOT / ".ci/package", "v0.9.9", tmp_path]

    result = subprocess.run(command, capture_output=True, text=True, check=False)

    assert result.returncode == 1
    assert (
        f"the tag is v0.9.9, but qlop/__init__.py has the version {__version__}" in result.stderr
    )
    assert list(tmp_path.iterdir()) == []


def test_typo_in_a_workflow_is_found(tmp_path):
    workflow = tmp_path / "test.yaml"
    workflow.write_text((ROOT / WORKFLOWS[0]).read_text().replace("runs-on", "run-on"))

    code, faults = faults_of(workflow)

    assert code == 1
    assert 'unexpected key "run-on"' in faults
