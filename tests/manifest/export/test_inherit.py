"""Which overrides of a service are needless."""

import pytest

from qlop.manifest.export.inherit import means_same

NIC = {"bridge": "vmbr0", "vlan": 20}


@pytest.mark.parametrize(
    ("key", "own", "inherited", "is_same"),
    [
        pytest.param("memory", "2048MiB", "2GiB", True, id="size-in-another-unit"),
        pytest.param("tags", ["db", "prod"], ["Prod", "db"], True, id="tags-in-another-order"),
        pytest.param("tags", ["db"], ["prod", "db"], False, id="fewer-tags"),
        pytest.param("bootOrder", ["a", "b"], ["b", "a"], False, id="order-of-other-lists"),
        pytest.param("agent", True, {"enabled": True, "trim": True}, True, id="short-form"),
        pytest.param("agent", False, {"enabled": True}, False, id="other-short-form"),
        pytest.param("networks", [NIC], [{**NIC}], True, id="copy-of-a-list"),
        pytest.param("networks", [NIC, NIC], [NIC], False, id="longer-list"),
        pytest.param("networks", [{**NIC, "mtu": "none"}], [NIC], False, id="key-that-is-none"),
    ],
)
def test_override_is_needless_only_with_the_same_meaning(key, own, inherited, is_same):
    assert means_same((key,), own, inherited) is is_same
