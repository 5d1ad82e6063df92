"""Write the records of the release in this checkout. ``scripts/record-release`` runs this file."""

import subprocess

import pytest

import qlop
from tests.released import records
from tests.released.stories import STORIES

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(600)]

_PLAYED = [name for name, one in STORIES.items() if one.is_played_by(qlop.__version__)]


@pytest.mark.parametrize("name", _PLAYED)
def test_record_is_written(name, tmp_path):
    commit = subprocess.check_output(["git", "rev-parse", "HEAD"], text=True).strip()
    steps = STORIES[name].play(tmp_path)

    file = records.file_of(qlop.__version__, name)
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(records.text_of(steps, commit))

    assert records.steps_in(file.read_text()) == steps
