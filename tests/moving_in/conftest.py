"""Boot the machines of a copy."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from pvesim.real.network import closed_network
from tests.moving_in.move import Move


@pytest.fixture
def move(tmp_path: Path) -> Iterator[Move]:
    with closed_network() as network:
        yield Move(network, tmp_path)
