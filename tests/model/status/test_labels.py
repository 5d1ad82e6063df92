"""Only the places of a name get the name in PVE."""

import pytest

from qlop.model.messages.labels import Label, Labels

REASON = "copy of files for files (105)"
LABELS = Labels(
    {
        "files": Label(name="Old.lan", vmid=105),
        "nas": Label(name="files", vmid=106, is_shared=True),
    },
    quotes=(REASON,),
)


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("Guest files is missing.", "Guest Old.lan is missing."),
        ("Guest nas is missing.", "Guest files (106) is missing."),
        ("VM 105 (files) no longer exists.", "VM 105 (Old.lan) no longer exists."),
        ("VM 106 (nas) no longer exists.", "VM 106 (files) no longer exists."),
        ("Guest 105 is files, but", "Guest 105 is Old.lan, but"),
        ("Does files still need its snapshot?", "Does Old.lan still need its snapshot?"),
        ("If pve1 fails, files stays down.", "If pve1 fails, Old.lan stays down."),
        ("write 3 files in files (105)", "write 3 files in Old.lan (105)"),
        ("`qlop undo files`, `qlop keep nas`", "`qlop undo Old.lan`, `qlop keep 106`"),
    ],
)
def test_name_is_replaced_once(text, shown):
    assert LABELS.text(text, ["files"]) == shown
    assert LABELS.text(shown, ["files"]) == shown


@pytest.mark.parametrize(
    "text",
    [
        f"Suspended by ani: {REASON}",
        "Write it in files.yaml.",
        "guestName files -> Old.lan",
        "`qlop rename files old`",
        "Storage nas is full.",
        "Guest files-2 is missing.",
    ],
)
def test_other_words_stay(text):
    assert LABELS.text(text, ["files"]) == text
