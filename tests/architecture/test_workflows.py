"""The workflow of each forge is valid, and runs the gate."""

import subprocess
from pathlib import Path

import pytest
import yaml

pytestmark = pytest.mark.real  # runs actionlint
ROOT = Path(__file__).parents[2]
WORKFLOWS = (".github/workflows/test.yaml", ".forgejo/workflows/test.yaml")


def faults_of(workflow):
    command = [ROOT / ".venv/bin/actionlint", "-config-file", ".github/actionlint.yaml", workflow]
    result = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    return result.returncode, result.stdout + result.stderr


@pytest.mark.parametrize("workflow", WORKFLOWS)
def test_workflow_is_valid_and_runs_the_gate(workflow):
    jobs = yaml.safe_load((ROOT / workflow).read_text())["jobs"]

    assert faults_of(workflow) == (0, "")
    assert jobs["gate"]["steps"][-1] == {"run": ".ci/run"}


def test_typo_in_a_workflow_is_found(tmp_path):
    workflow = tmp_path / "test.yaml"
    workflow.write_text((ROOT / WORKFLOWS[0]).read_text().replace("runs-on", "run-on"))

    code, faults = faults_of(workflow)

    assert code == 1
    assert 'unexpected key "run-on"' in faults
