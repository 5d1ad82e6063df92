"""The commands in ``docs/emergencies/`` work in the disaster that their page describes."""

import time
from collections.abc import Callable
from pathlib import Path

import pytest

from pvesim.accidents import commands
from pvesim.http.server import SimServer
from tests.e2e.commands import qlop
from tests.e2e.test_restore import MANIFESTS
from tests.guides.guide import Guide
from tests.guides.shell import Shell

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # restores guests, thirty times as fast as in reality
    pytest.mark.timeout(300),
]

ANSWERS = {"--swap": "app\n", "--undo": "app\n", "confirm-missing": "confirmed\n"}
"""What a person types when a command asks."""

Disaster = Callable[[SimServer, Path], object]


def delete(server: SimServer, _: Path) -> None:
    server.cluster.world.guests.pop(10000)


def lose_qlop(server: SimServer, directory: Path) -> None:
    """The guest is deleted after the loss of the journal, so no journal knows it."""
    delete(server, directory)
    for file in directory.glob("journal.sqlite3*"):
        file.unlink()


def keep(*_: object) -> None:
    """The cluster does not show this disaster."""


@pytest.mark.parametrize(
    "disaster",
    [
        pytest.param(
            delete,
            marks=pytest.mark.guide("emergencies/deleted-guest.md", "Somebody deleted a guest"),
        ),
        pytest.param(
            keep,
            marks=pytest.mark.guide("emergencies/damaged-guest.md"),
        ),
        pytest.param(
            keep,
            marks=pytest.mark.guide("emergencies/wrong-commit.md"),
        ),
        pytest.param(
            lose_qlop,
            marks=pytest.mark.guide("emergencies/lost-qlop.md"),
        ),
    ],
)
def test_commands_of_a_section_work(
    disaster: Disaster,
    guide: Guide,
    server: SimServer,
    tmp_path: Path,
    capsys: pytest.CaptureFixture[str],
) -> None:
    (tmp_path / "desired").mkdir()
    (tmp_path / "desired" / "all.yaml").write_text(MANIFESTS)
    assert qlop(capsys, "apply")[0] == 0
    commands.do(server.cluster, "backup 10000 nas", time.time())
    disaster(server, tmp_path)
    qlop(capsys, "apply")

    while guide.remaining:
        script = guide.take()
        typed = "".join(answer for word, answer in ANSWERS.items() if word in script)
        Shell(directory=tmp_path).run(script, typed=typed)
        qlop(capsys, "apply")

    guests = server.cluster.world.guests.values()
    found = [guest for guest in guests if guest.config.get("hostname") == "app"]
    assert sum(guest.is_running for guest in found) == 1
