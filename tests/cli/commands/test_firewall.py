"""``qlop access`` says why it can't show the rules of a service."""

from qlop.cli.commands.features.firewall.access import not_shown
from qlop.model.verdict import Held, Hold


def test_running_change_is_explained() -> None:
    running = Held(reason=Hold.IN_FLIGHT, message="Running: set the rules.", remedy="")

    error = not_shown("lab", running)

    assert str(error) == (
        "The rules of lab are being changed, so they can't be shown now. Running: set the rules."
    )
    assert error.remedy.endswith("then run this command again")
