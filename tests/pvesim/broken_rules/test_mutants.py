"""If a rule of the simulator is broken, a recording or a story fails."""

import subprocess
import sys
from pathlib import Path

import pytest

import pvesim
from tests.breaking import broken
from tests.contract import recordings
from tests.pvesim.broken_rules.mutant_table import MUTANTS, Mutant
from tests.pvesim.broken_rules.mutants import as_break
from tests.sampling import Sample

RULES_MIN = 30
ONE_IN = 8


def test_rules_have_unique_names() -> None:
    assert len({mutant.name for mutant in MUTANTS}) == len(MUTANTS) >= RULES_MIN


@pytest.mark.parametrize("mutant", MUTANTS, ids=lambda mutant: mutant.name)
def test_text_of_each_rule_exists_in_its_module(mutant: Mutant) -> None:
    text = (Path(pvesim.__file__).parent / f"{mutant.module.replace('.', '/')}.py").read_text()

    assert broken(as_break(mutant), text) != text


@pytest.mark.real
@pytest.mark.slow  # Plays a story for each rule in a separate process. The night run tries all rules.
@pytest.mark.recordings
@pytest.mark.timeout(300)
@pytest.mark.skipif(
    not recordings.FOLDER.is_dir(),
    reason=f"the recordings of the real API server are not at {recordings.FOLDER}",
)
def test_every_broken_rule_is_noticed(sample: Sample) -> None:
    names = [mutant.name for mutant in sample.part(MUTANTS, one_in=ONE_IN)]
    command = [sys.executable, "-m", "tests.pvesim.broken_rules.mutants", *names]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    sys.stdout.write(done.stdout)

    assert f"{len(names)} of {len(names)} broken rules are noticed" in done.stdout
    assert done.returncode == 0
