"""After commits and edits in PVE, both agree or a question is open, and no value is lost unasked."""

from random import Random

import pytest

from tests.laws.edits.gui import sequences
from tests.laws.edits.interruptions import works
from tests.sampling import Sample

PINNED = {
    "taken back after a lost answer": "gui; gui db memory 4096; git cut; keep db; rollback db",
    "taken back during the push": "gui; gui db onboot 1; in-push gui db onboot 0; wait",
    "taken back after its reboot": "gui; gui db memory 4096; reboot db; gui db memory 2048",
    "commit during the push": "gui; gui files cores 3; in-push commit files cores 4; wait",
    "restart beside a stopped agent": "gui adopted; agent-stop erp-app; kill",
    "kept address": "gui adopted; gui intranet ipconfig0 ip=10.10.20.214/24,gw=10.10.20.1; wait",
    "kept pending value and a lost journal": "gui; gui db memory 4096; wait; lose-journal",
    "first tag": "gui adopted; gui wiki tags prod",
    "first tag with another new key": "gui adopted;"
    " gui erp-app tags prod & gui erp-app startup order=2",
    "text beside the owner mark": "gui; note db; crash db",
    "forged SSH key": "gui adopted; forge intranet",
}
"""The shortest sequences of faults that qlop has had."""


def _check(sequence: str) -> sequences.Outcome:
    outcome = sequences.play(sequence)
    assert outcome.fault is None, sequences.report(sequence, outcome.fault)
    return outcome


@pytest.mark.parametrize("name", PINNED)
def test_known_fault_does_not_return(name: str) -> None:
    _check(PINNED[name])


@pytest.mark.parametrize("number", range(20))
def test_git_and_the_cluster_agree_or_a_question_is_open(number: int, sample: Sample) -> None:
    _check(sequences.draw(Random(f"{sample.seed}/{number}")))


@pytest.mark.parametrize(
    ("start", "name"),
    [
        ("gui adopted", "erp-app"),
        ("gui adopted", "intranet"),
        ("gui adopted", "wiki"),
        ("gui adopted stated", "billing"),
    ],
)
def test_adopted_guest_is_healed(start: str, name: str) -> None:
    site = _check(f"{start}; hang {name}; wait").site

    assert works(site.cluster.world, site.guest(name)), site.log
