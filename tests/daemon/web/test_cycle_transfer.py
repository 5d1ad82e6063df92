"""A command takes only values from the daemon."""

import pickle

import pytest

from qlop.daemon.web import cycle_transfer


def naming(module, name):
    """Return a pickle of a global, without calling it."""
    return b"\x80\x04" + f"c{module}\n{name}\n.".encode()


@pytest.mark.parametrize(
    ("module", "name"),
    [
        pytest.param("pathlib", "Path", id="class-of-a-library"),
        pytest.param("qlop.cli.client.daemon_poll", "DaemonPoll", id="class-outside-the-model"),
        pytest.param("qlop.model.status.cycle_result", "problem_of", id="function-of-the-model"),
        pytest.param("qlop.model.status.status", "datetime", id="class-that-the-model-imports"),
        pytest.param("qlop.model.status.cycle_result", "CycleResult.__class__", id="attribute"),
    ],
)
def test_anything_but_a_value_is_refused(module, name):
    with pytest.raises(pickle.UnpicklingError, match="is no value of qlop"):
        cycle_transfer.unpack(naming(module, name))
