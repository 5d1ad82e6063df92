"""The long run reports each sequence, also those that a forked process plays."""

import subprocess
import sys

import pytest

SCRIPT = """
from tests.laws.data_safety.long_run import Case, Manifest, results
beginning = (("delete", None), ("night", None))
ends = ((), (("no such event", None),), (("last-remedy", None),))
print(*results([Case(Manifest(), True, beginning + end) for end in ends]), sep="\\n")
"""


@pytest.mark.real
def test_failure_of_one_sequence_is_reported_and_ends_no_other() -> None:
    first, second, third = subprocess.check_output(
        [sys.executable, "-c", SCRIPT], text=True
    ).splitlines()

    assert first == third == "passed"
    assert 'steps_of("delete night no such event"), has_jobs=True): KeyError' in second
