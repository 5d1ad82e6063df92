"""Only a tick on *Disconnect* cuts users off."""

import pytest

from qlop.model.history.by_hand import HandChange
from tests import builders as b


@pytest.mark.parametrize(
    ("field", "after", "expected"),
    [
        pytest.param("net1.link_down", "1", True, id="disconnected"),
        pytest.param("net1.link_down", "", False, id="connected-again"),
        pytest.param("net1.firewall", "1", False, id="another-switch"),
    ],
)
def test_disconnection(field: str, after: str, *, expected: bool) -> None:
    change = HandChange(field=field, before="0", after=after, at=b.NOW, noticed_at=b.NOW)

    assert change.is_disconnection is expected
