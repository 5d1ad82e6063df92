"""The files of a guest are written in one step, and each keeps its check and its backoff."""

import re
from dataclasses import replace

import pytest

from pvesim.guests import power
from tests.scenarios import stage, story
from tests.scenarios.story import Expectation, Step

pytestmark = pytest.mark.slow  # runs a daemon

FILES = "".join(
    f"    - {{path: /etc/{name}.conf, content: port {name}1, check: [grep, -q, port, '{{file}}']}}\n"
    for name in "abc"
)
EDIT = [
    Step(at=60, verb="replace", what={"web.yaml": [f"port {name}1", f"port {name}2"]})
    for name in "abc"
]


def play(*steps: Step, until: float | None = None) -> tuple[list[str], str]:
    """Return the results of the actions after the first minute, and the files' last lines."""
    base = story.read("file-written-once")
    web = (
        base.manifests["web.yaml"].partition("  files:\n")[0].replace("replicas: 3", "replicas: 1")
    )
    played = stage.play(
        replace(
            base,
            manifests={**base.manifests, "web.yaml": f"{web}  files:\n{FILES}"},
            script=tuple(sorted(steps, key=lambda step: step.at)),
            until=until,
            expect=Expectation(),
        )
    )
    assert not played.broken
    assert played.world is not None
    files = power.installed(played.world, played.world.guests[10000]).files
    lines = re.findall(r"(\S+) +\S+ +action-(?:finished|failed): (.*)", played.transcript)
    results = [
        re.sub(r" in web\S* \(10000\)| in \d+\w+", "", text)
        for at, text in lines
        if float(at) >= 60
    ]
    return results, " ".join(files[f"/etc/{name}.conf"].decode().split()[-1] for name in "abc")


def test_three_files_have_one_entry_in_the_journal() -> None:
    assert play(*EDIT) == (["write 3 files: done"], "a2 b2 c2")


def test_refused_file_ends_the_step_and_is_not_tried_again_before_its_backoff() -> None:
    typo = Step(at=60, verb="replace", what={"web.yaml": ["port b2", "prot b2"]})

    assert play(*EDIT, typo, until=69) == (
        [
            "write 3 files: done; only 1 file",
            "write /etc/b.conf: failed: /etc/b.conf: the check refused the new file",
        ],
        "a2 b1 c1",
    )


def test_lost_answer_for_the_second_file_is_looked_up() -> None:
    lose = Step(at=50, verb="sim", what='fault lose-answer route="POST *exec" skip=1')

    results, files = play(lose, *EDIT)

    assert files == "a2 b2 c2"
    assert results[0] == "write 3 files: done; only 1 file"
    assert results[2:] == [
        "write /etc/b.conf: done; the answer was lost, but the change has taken effect",
        "write /etc/c.conf: done",
    ]


def test_after_a_kill_only_the_missing_files_are_written() -> None:
    kill = Step(at=50, verb="kill_when", what="write-file sent")

    results, files = play(kill, *EDIT, Step(at=70, verb="qlop", what="start"))

    assert files == "a2 b2 c2"
    assert results[1:] == [
        "write 3 files: failed: the answer was lost, and the new file was not found in the guest",
        "write 2 files: done",
    ]


@pytest.mark.parametrize(
    ("verb", "what", "reason"),
    [
        ("qlop", "stop", "qlop is stopping"),
        ("lease", "lost", "this qlop no longer holds the lease"),
        ("hand", "PUT /nodes/pve1/qemu/10000/config description=mine", "mark"),
    ],
)
def test_each_file_is_checked_again_before_it_is_sent(verb: str, what: str, reason: str) -> None:
    results, files = play(*EDIT, Step(at=60.15, verb=verb, what=what), until=65)

    assert files == "a2 b1 c1"
    assert re.fullmatch(f"write 3 files: done; only 1 file: .*{reason}.*", *results)
