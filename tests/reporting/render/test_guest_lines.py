"""The table of guests fits each terminal, and a pipe gets all of it."""

from dataclasses import replace
from datetime import timedelta

from rich.cells import cell_len

from qlop.model.addresses.own_addresses import GuestAddress, Source
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.observed.usage import FileSystem
from qlop.model.text.json_value import json_value
from qlop.model.text.line import Tone, plain
from qlop.reporting.render.status.guest_choice import sorted_rows
from qlop.reporting.render.status.guest_json import parse_table
from qlop.reporting.render.status.guest_lines import draw
from qlop.reporting.render.status.guest_rows import GuestRow, GuestTable
from qlop.reporting.render.status.situation import GuestState
from tests.reporting.render.worlds import NOW

GIB = 2**30
WEB = GuestRow(
    name="web-2", label="web-2", name_in_pve="web-2", subject="web-2", vmid=102,
    kind=GuestKind.VM, node="pve1",
    service="web", is_managed=True, state=GuestState.RUNNING, power=Power.RUNNING, health=None,
    reason="", os_type="l26", cpu=1.0, memory_share=1.0, memory_used_bytes=GIB, memory_bytes=GIB,
    disk_used_bytes=9 * GIB, disk_share=0.9,
    fullest=FileSystem(mountpoint="/srv/病院のデータ/cafe\u0301", used_bytes=9, total_bytes=10),
    addresses=(GuestAddress(address="2001:db8::102", card="net0", source=Source.GUEST),),
    tags=("本番", "line\x1b[2J", *(f"tag-{n}" for n in range(30))),
    backup_at=NOW - timedelta(days=3), is_backup_known=False, backup_alert=Tone.WARN,
)  # fmt: skip
LONG_NAME = "laboratory-information-system-database"
ROWS = (
    WEB,
    replace(WEB, label=LONG_NAME, state=GuestState.ATTENTION, fullest=None, tags=("日本",)),
    replace(WEB, label="web-10", power=None, state=GuestState.DOWN, cpu=None, memory_share=None),
)


def test_table_fits_each_width_and_cuts_no_name_and_no_number():
    for width in range(40, 201):
        shown = plain(draw(ROWS, NOW, width=width, first=["disk"]).lines)

        assert max(map(cell_len, shown.splitlines())) <= width
        assert {LONG_NAME, "web-10", "9.0G", "90%", "disk"} <= {*shown.split()}


def test_columns_stay_aligned_behind_wide_characters():
    head, *rows = plain(draw(ROWS, NOW, width=200).lines).splitlines()

    starts = {cell_len(row.partition("2001:db8")[0]) for row in rows}

    assert starts == {head.index("address")}


def test_pipe_gets_whole_values_without_control_characters():
    drawing = draw(ROWS, NOW, width=None)
    shown = plain(drawing.lines)

    assert len(drawing.lines) == 1 + len(ROWS)
    assert {WEB.fullest.mountpoint, "(3d", "missing,"} <= {*shown.split()}
    assert ("tag-29" in shown, "…" in shown, "\x1b" in shown) == (True, False, False)
    assert "No room" not in plain(drawing.notes)


def test_narrow_table_names_its_missing_columns_and_tells_equal_names_apart():
    drawing = draw([WEB, replace(WEB, vmid=103)], NOW, width=40)

    assert {"102", "103"} <= {*plain(drawing.lines).split()}
    assert "address" in plain(drawing.notes)


def test_long_address_goes_below_its_row_and_leaves_the_column_to_the_others():
    long = "2001:db8:1234:5678:be24:11ff:fe12:3456"
    rows = [
        replace(WEB, addresses=(replace(WEB.addresses[0], address=address),))
        for address in (long, "192.0.2.102")
    ]

    head, _, below, other = plain(draw(rows, NOW, width=80).lines).splitlines()

    assert below.split() == [long]
    assert other.index("192.0.2.102") == head.index("address")
    assert len(draw(rows, NOW, width=200).lines) == 3


def test_no_backup_is_the_oldest_and_an_unknown_one_is_last():
    none = replace(WEB, backup_at=None, is_backup_known=True)
    unknown = replace(WEB, backup_at=None)

    assert sorted_rows([unknown, WEB, none], "backup") == [none, WEB, unknown]
    assert sorted_rows([unknown, none, WEB], "backup", is_descending=True) == [WEB, none, unknown]
    assert [row.label for row in sorted_rows(ROWS, "name")] == [LONG_NAME, "web-2", "web-10"]


def test_command_reads_the_rows_that_the_daemon_has_written():
    table = GuestTable(at=NOW, problem="", nodes=("pve1",), guests=ROWS)

    assert parse_table(json_value(table)) == table
