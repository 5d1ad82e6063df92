"""Entries that differ only in their subject are one item, and no other difference is lost."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from qlop.model.messages.shared_cause import TARGETS_MAX, shared_causes


def causes(*entries):
    return shared_causes(entries, subject=lambda entry: entry[0], texts=lambda entry: entry[1:])


def items(*entries):
    return [(cause.subjects, *cause.texts) for cause in causes(*entries)]


@pytest.mark.parametrize(
    ("first", "second", "both"),
    [
        ("web (101) has no disk", "db (102) has no disk", "NAME has no disk"),
        ("reboot web (101) on pve1.", "reboot db (102) on pve2.", "reboot NAME."),
        ("`qlop approve web`", "`qlop approve db`", "`qlop approve web db`"),
        (
            "`qlop approve 0a --refuse`",
            "`qlop approve 1b --refuse`",
            "`qlop approve 0a 1b --refuse`",
        ),
        ("`qlop approve shop`", "`qlop approve shop`", "`qlop approve shop`"),
        (
            "`qlop approve web --emergency`",
            "`qlop approve db --emergency`",
            "`qlop approve NAME --emergency`",
        ),
        ("`qlop output web`", "`qlop output db`", "`qlop output NAME`"),
        ("`qlop import web`", "`qlop import db`", "`qlop import NAME`"),
        ("`qlop keep web --force`", "`qlop keep db --force`", "`qlop keep web db --force`"),
        (
            "disks of guest 101 could not be read",
            "disks of guest 102 could not be read",
            "disks of guest VMID could not be read",
        ),
        ("web waits for db", "db waits for db", "NAME waits for db"),
        (
            "failed (/vms/101, VM.Audit)",
            "failed (/vms/102, VM.Audit)",
            "failed (/vms/VMID, VM.Audit)",
        ),
        ("at 2026-11-30 01:25 UTC", "at 2026-11-30 01:24 UTC", "at about 2026-11-30 01:24 UTC"),
    ],
)
def test_texts_that_differ_in_their_subject_are_one_item(first, second, both):
    assert items(("web", first), ("db", second)) == [(("web", "db"), both)]


@pytest.mark.parametrize(
    ("first", "second"),
    [
        ("web needs 4 GiB", "db needs 8 GiB"),
        ("create web (101) on pve1", "create db (102) on pve2"),
        ("waits for db", "waits for web"),
        ("`qm unlock 101`", "`qm unlock 102`"),
        ("`qlop approve 0a`", "`qlop approve 1b --refuse`"),
        ("`qlop keep web`", "`qlop keep other`"),
        ("`qlop keep web`", "`qlop undo db`"),
        ("at 2026-11-30 01:25 UTC", "at 2026-11-29 01:25 UTC"),
        ("at 2026-11-30 01:25 UTC", "at 2026-99-99 01:25 UTC"),
    ],
)
def test_any_other_difference_keeps_entries_apart(first, second):
    assert items(("web", first), ("db", second)) == [(("web",), first), (("db",), second)]


def test_guest_whose_name_is_an_ordinary_word_joins_the_others():
    entries = [(name, f"Remove files from {name}.") for name in ("files", "web")]

    assert items(*entries) == [(("files", "web"), "Remove files from NAME.")]


def test_run_in_a_guest_is_not_named_beside_its_guest():
    entries = [(name, "failed") for name in ("web", "provision/web", "provision/db")]

    assert items(*entries) == [(("web", "provision/db"), "failed")]


def test_text_may_begin_with_a_file_of_the_guest():
    entries = [(name, f"{name}: failed") for name in ("web", "file/db/etc/motd")]

    assert items(*entries) == [(("web", "file/db/etc/motd"), "NAME: failed")]


def test_entries_without_a_subject_keep_their_own_commands():
    assert len(items(("", "`qlop approve 0a`"), ("", "`qlop approve 1b`"))) == 2


def test_headline_has_all_names():
    (named,) = causes(("web", "agent of web (101) hangs"), ("db", "agent of db (102) hangs"))
    (unnamed,) = causes(("web", "no agent"), ("db", "no agent"))

    assert named.headline == "agent of web (101), db (102) hangs"
    assert named.summary == "agent of 2 guests hangs"
    assert unnamed.headline == "web, db: no agent"


def test_remark_that_differs_stays_with_its_guests():
    hints = {"a": ["4 CPUs", "See a."], "b": ["4 CPUs", "See b."], "c": ["8 CPUs", "See c."]}

    (cause,) = shared_causes(hints, subject=str, texts=lambda _: ["reboot"], remarks=hints.get)

    assert cause.remarks == ("For all but c: 4 CPUs", "See NAME.", "For c: 8 CPUs")


def test_command_stays_short_enough_to_read():
    found = causes(*((f"g{n}", f"`qlop approve g{n}`") for n in range(TARGETS_MAX + 1)))

    assert [len(cause.subjects) for cause in found] == [TARGETS_MAX, 1]


NAMES = st.sampled_from(["web", "db", "files"])
WORDS = st.lists(st.sampled_from(["web", "db", "files", "full", "4"]), max_size=3)


@given(st.lists(st.tuples(NAMES, WORDS.map(" ".join)), max_size=8))
def test_each_entry_can_be_read_from_its_item(entries):
    found = causes(*entries)

    assert sorted(entry for cause in found for entry in cause.entries) == sorted(entries)
    for cause in found:
        for name, text in cause.entries:
            assert name in cause.subjects
            assert cause.texts[0].replace("NAME", name) == text


def test_command_for_one_guest_does_not_pass_for_that_of_all():
    (cause,) = shared_causes(
        ["db", "web"], subject=str, texts=lambda name: [f"{name} is late: `qlop backup {name}`"]
    )

    assert cause.texts_of_first == ("db is late: `qlop backup NAME`",)
