"""Each option has an answer in each column of its table."""

import pytest

from qlop.manifest.export.inherit import defaults_of
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.impact import Impact
from qlop.model.guest.manifest_keys import DEVICE_LISTS, DNS, FLAG, SHARED
from qlop.model.guest.option import base_of
from qlop.model.guest.option_rule import Right
from qlop.model.guest.option_table import CONTAINER_RULES, RULES, VM_RULES

WITHOUT_DEFAULT = {GuestKind.VM: {"localTime", "spice.folderSharing"}, GuestKind.CONTAINER: set()}
"""The default of the first depends on the operating system. Only root can write the second."""


@pytest.mark.parametrize("kind", GuestKind)
def test_option_of_a_manifest_that_waits_for_a_reboot_has_its_privilege(kind):
    declared = {base_of(field.partition(".")[0]) for field in [*SHARED[kind], *DNS, *DEVICE_LISTS]}
    unchecked = set()
    for name, rule in RULES[kind].items():
        waits = rule.impact is Impact.REBOOT and not rule.create_only
        if name in declared and waits and rule.right is Right.UNCHECKED:
            unchecked.add(name)

    assert not unchecked, "give the option its Right in option_table.py"


@pytest.mark.parametrize("kind", GuestKind)
def test_import_knows_the_default_of_each_flag(kind):
    flags = {key for key, value_format in SHARED[kind].values() if value_format is FLAG}

    unknown = flags - defaults_of({"type": kind.name.lower()}).keys()

    assert unknown == WITHOUT_DEFAULT[kind], "give the option its default in option_table.py"


def test_option_of_both_kinds_has_one_answer():
    """These columns are looked up by the name of the option alone."""
    for name in VM_RULES.keys() & CONTAINER_RULES.keys():
        assert VM_RULES[name].right is CONTAINER_RULES[name].right, name
        assert VM_RULES[name].shown is CONTAINER_RULES[name].shown, name


@pytest.mark.parametrize(
    ("guest_type", "key", "default"),
    [
        ("vm", "kvm", True),
        ("vm", "cpu.type", "kvm64"),
        ("vm", "cpu.cores", 1),
        ("vm", "hotplug", ["network", "disk", "usb"]),
        ("container", "swap", "512MiB"),
        pytest.param("container", "cpu.cores", None, id="container-has-all-cores"),
        pytest.param("vm", "watchdog.model", None, id="default-would-add-a-device"),
    ],
)
def test_default_has_the_form_of_a_manifest(guest_type, key, default):
    assert defaults_of({"type": guest_type}).get(key) == default
