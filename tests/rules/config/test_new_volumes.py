"""New firmware gets the values of PVE's GUI, and the journal remembers added mount points."""

from dataclasses import replace

import pytest

from qlop.adapters.journal import compact, record_json
from qlop.model.action import expect
from qlop.model.action.verb import Verb
from qlop.model.desired.state import DesiredDisk
from qlop.model.history.folds.fold import fold
from qlop.model.history.records import OURS, Finished, Outcome
from qlop.model.units import GIB
from qlop.rules.config import config_diff
from tests.adapters.journal import records


def disk(slot: str, volume: str | None = None, **properties: str) -> DesiredDisk:
    values = {name.replace("_", "-"): value for name, value in properties.items()}
    return DesiredDisk(slot=slot, size_bytes=GIB, storage="nas", volume=volume, properties=values)


@pytest.mark.parametrize(
    ("new", "values"),
    [
        (disk("tpmstate0"), {"version=v2.0"}),
        (disk("tpmstate0", version="v1.2"), {"version=v1.2"}),
        (disk("efidisk0"), {"efitype=4m", "pre-enrolled-keys=1"}),
        (disk("efidisk0", pre_enrolled_keys="0"), {"efitype=4m", "pre-enrolled-keys=0"}),
        (disk("efidisk0", efitype="4m"), {"efitype=4m"}),
        (disk("efidisk0", efitype="2m"), {"efitype=2m"}),
    ],
)
def test_new_firmware_gets_the_values_of_the_gui_unless_the_manifest_chooses(new, values):
    value = config_diff.new_disk_value(new, new.properties, is_new_guest=True)

    assert set(value.split(",")[1:]) == values


@pytest.mark.parametrize(
    ("new", "values"),
    [
        (disk("efidisk0"), {"efitype=4m"}),
        (disk("efidisk0", pre_enrolled_keys="1"), {"efitype=4m", "pre-enrolled-keys=1"}),
    ],
)
def test_installed_system_gets_secure_boot_only_if_the_manifest_asks(new, values):
    assert set(config_diff.new_disk_value(new, new.properties).split(",")[1:]) == values


def write(minute: int, expects: dict[str, str]) -> list:
    one = records.intended(minute, Verb.CONFIGURE, fingerprint=f"a{minute}", expects=expects)
    return [one, Finished(at=one.at, action=one.action, attempt=1, outcome=Outcome.SUCCEEDED)]


@pytest.mark.parametrize(("last", "slots"), [({}, [{"mp0"}]), (expect.OWNER.of(OURS), [])])
def test_added_mount_point_outlasts_a_compaction_but_no_adoption(last, slots):
    journal = [*write(1, {}), *write(2, expect.NEW_MOUNTS.of(["mp0"])), *write(3, last)]

    gone = compact.forgettable(journal, records.at(100))
    kept = [one for index, one in enumerate(journal) if index not in gone]

    assert gone
    assert [*fold(kept).added_mounts.values()] == slots


@pytest.mark.parametrize(
    ("summary", "slots"),
    [
        ("configure wiki (110): new mount point mp1, 8GiB, storage tank, path /srv", ["mp1"]),
        ("configure wiki (110): mp1 backup false -> true", None),
    ],
)
def test_journal_of_an_older_version_names_its_added_mount_points(summary, slots):
    old = replace(records.intended(1, Verb.CONFIGURE), summary=summary)

    assert expect.NEW_MOUNTS.get(record_json.decode(record_json.encode(old))) == slots
