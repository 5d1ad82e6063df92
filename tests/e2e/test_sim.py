"""``qlop sim`` as a process."""

import json
import signal
import subprocess
from pathlib import Path

import pytest

from pvesim.serve import running
from tests.time_limits import TIMEOUT_S
from tests.warm_start import programs

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # starts a process
    pytest.mark.timeout(90),
]


@pytest.mark.parametrize(("site", "nodes"), [([], 3), (["--site", "two-nodes"], 2)])
def test_simulator_prints_its_address_carries_out_commands_and_stops(
    tmp_path: Path, site: list[str], nodes: int
) -> None:
    home = tmp_path / "home"
    options = ["--port", "0", "--json", "--directory", str(home), *site]
    program = subprocess.Popen(
        [programs.python(), "-m", "qlop", "sim", *options],
        stdout=subprocess.PIPE,
        text=True,
    )
    assert program.stdout is not None
    lines = []
    while (line := program.stdout.readline()) != "}\n":
        lines.append(line)
    connection = json.loads("".join([*lines, "}"]))

    answer = running.do(running.find(home), ["node pve2 daemon down"])
    program.send_signal(signal.SIGTERM)

    assert answer == "node pve2: daemon down"
    assert len(connection["endpoints"]) == nodes
    assert program.wait(TIMEOUT_S) == 0
    assert not (home / "sim.json").exists()
    program.stdout.close()
