"""What a removed key becomes, where no twin of the law of edits can tell."""

import json
import re

import pytest

from qlop.model.guest import manifest_keys
from qlop.model.guest.owner_mark import NOTES_MAX, parse_mark, signed_description, strip_mark
from qlop.model.guest.value_record import Entry, parse_record
from qlop.rules.reverts import fields, kept_values, recording
from tests import builders as b
from tests.laws.edits import drawing, manifests, sequences
from tests.laws.edits.site import first_manifest
from tests.laws.edits.table import CONTAINER, ROWS, VM

pytestmark = pytest.mark.slow  # runs the whole daemon

_PLACES = {
    "net1": "networks.1.",
    "ipconfig1": "networks.1.",
    "scsi1": "disks.1.",
    "mp1": "mountPoints.1.",
    "rootfs": "rootfs.",
}
_NIC = "insert networks.3 {bridge: vmbr2, vlan: 40}"


def played(sequence):
    outcome = sequences.play(sequence)
    assert outcome.fault is None
    assert not outcome.site.reached["invalid commit"]
    return outcome.site


@pytest.mark.parametrize(
    ("sequence", "fact", "value"),
    [
        pytest.param(
            "vm; by-hand net1.rate=120; remove networks.1.rate",
            "net1.rate",
            "110",
            id="corrected drift does not come back",
        ),
        pytest.param(
            "vm; by-hand cpuunits=150; set cpu.units 200; set cpu.units 300; remove cpu",
            "cpuunits",
            "150",
            id="value from before the first commit",
        ),
        pytest.param(
            "vm; set cpu.units 200; remove cpu; by-hand cpuunits=150",
            "cpuunits",
            "150",
            id="restored key belongs to people again",
        ),
        pytest.param(
            "vm; remove networks.1.rate; set networks.1.rate 200; remove networks.1.rate",
            "net1.rate",
            "110",
            id="key of the first manifest is removed and added",
        ),
        pytest.param(
            "vm keep; set cpu.units 200; remove cpu", "cpuunits", "200", id="kept by default"
        ),
        pytest.param(
            "vm; set cpu.units 200; set source.clone.template 9001; approve; remove cpu",
            "cpuunits",
            None,
            id="successor has the earlier values",
        ),
        pytest.param(
            f"vm; {_NIC}; remove networks.3; approve; insert networks.3 {{bridge: vmbr2}}",
            "net3.tag",
            None,
            id="another NIC in the same slot inherits nothing",
        ),
    ],
)
def test_value_after_the_removal_of_its_key(sequence, fact, value):
    site = played(sequence)

    assert site.guests[site.subjects[0].vmid].now.get(fact) == value


def test_nic_that_comes_back_has_its_mac():
    site = played("vm; remove networks.2; approve; revert")

    macs = [one.now.get("net2.mac") for one in site.history if one.process]
    assert None in macs
    assert macs[-1] == macs[0] is not None


def test_kept_value_is_named_with_the_line_that_undoes_it():
    (status,) = played("vm keep; set networks.0.vlan 30; approve; revert").subjects

    (warning,) = status.warnings
    assert re.findall("`(.*?)`", warning)[:2] == ["vlan: 30", "vlan: none"]


@pytest.mark.parametrize("kind", [VM, CONTAINER])
def test_each_advised_line_is_valid_and_sets_its_field(kind):
    def guest(spec):
        desired = manifests.loaded(spec).desired
        return desired and next(iter(desired.guests.values()))

    wrong, tried = [], 0
    for row in ROWS[kind]:
        value = next(iter(manifests.choices(row)))
        commit = drawing.setting(first_manifest(kind), row, value, 1)
        spec, key = manifests.edited(first_manifest(kind), commit), row.key.replace("*", "1")
        want = guest(spec)
        for name, text in fields.declared(want).items():
            path = manifest_keys.row_of(want.kind, name)[0]
            place = _PLACES.get(fields.key_of(name), "")
            if key != place + path:
                continue
            for wanted in (text, "") if kept_values.can_be_empty(name) else (text,):
                read, written = manifests.parsed(kept_values.line(want.kind, name, wanted)), place
                while isinstance(read, dict):
                    ((word, read),) = read.items()
                    written += f"{word}."
                after = guest(manifests.edited(spec, f"set {written[:-1]} {json.dumps(read)}"))
                tried += 1
                if not after or (wanted and fields.declared(after).get(name) != wanted):
                    wrong.append((name, key, read))

    assert (wrong, tried > 60) == ([], True)


@pytest.mark.parametrize("value", ["", "a b=c", "--> <b>\nqlop/v1 service=x index=1", "é%41"])
def test_record_keeps_any_value_apart_from_notes_and_mark(value):
    record = {"description": Entry(earlier=value, written="12ab"), "memory": Entry()}

    notes = recording.with_record(signed_description("Ask Siti.", b.mark()), record)

    assert (strip_mark(notes), parse_mark(notes)) == ("Ask Siti.", b.mark())
    assert parse_record(parse_mark(notes).record) == record


def test_longest_value_is_left_out_of_full_notes():
    record = {"sshkeys": Entry(earlier="k" * 3000), "cores": Entry(earlier="2")}

    notes = recording.with_record(signed_description("n" * 6000, b.mark()), record)

    assert len(notes) < NOTES_MAX
    assert parse_record(parse_mark(notes).record) == record | {"sshkeys": Entry()}
