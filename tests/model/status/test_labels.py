"""Only a marked guest gets its name in PVE. No other word of a message changes."""

from dataclasses import replace

import pytest

from qlop.model.features.risks import GuestAtRisk, Risk, RiskKind, RiskReport
from qlop.model.messages.labels import Label, Labels
from qlop.reporting.notify import texts
from qlop.watch.risks.show import in_daemon
from tests.reporting.render.worlds import STATUS

LABELS = Labels(
    {
        "files": Label(name="Old.lan", vmid=105),
        "nas": Label(name="files", vmid=106, is_shared=True),
    },
)


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("nas (106) is missing.", "files (106) is missing."),
        ("VM 105 (files) no longer exists.", "VM 105 (Old.lan) no longer exists."),
        ("VM 106 (nas) no longer exists.", "VM 106 (files) no longer exists."),
        ("write 3 files in files (105)", "write 3 files in Old.lan (105)"),
        ("`qlop undo files`, `qlop keep nas`", "`qlop undo Old.lan`, `qlop keep 106`"),
        ("`qlop approve files erp nas --refuse`", "`qlop approve Old.lan erp 106 --refuse`"),
        ("`qlop release nas files`", "`qlop release 106 Old.lan`"),
        ("`qlop output nas`, `qlop recreate nas`", "`qlop output 106`, `qlop recreate 106`"),
        ("`qlop snapshot files nas`", "`qlop snapshot Old.lan nas`"),
        ("`qlop accept 'a files (7)' nas -r files`", "`qlop accept 'a files (7)' 106 -r files`"),
        ("`qlop keep nas && cd files`", "`qlop keep 106 && cd files`"),
    ],
)
def test_name_is_replaced_once(text, shown):
    assert LABELS.text(text) == shown
    assert LABELS.text(shown) == shown


@pytest.mark.parametrize(
    "text",
    [
        "The backups on nas would be lost.",
        "files is slow",
        "files (106), 106 (files)",
        "Write it in files.yaml.",
        "guestName files -> Old.lan",
        "`qlop rename files old`",
        "`qlop import files`",
        "`qlop restore --node files`",
        "Storage nas is full.",
        "Guest files-2 is missing.",
    ],
)
def test_other_words_stay(text):
    assert LABELS.text(text) == text


@pytest.mark.parametrize(
    ("subjects", "note"),
    [
        (["erp", "pool/files"], ""),
        (["files", "backup-job/files"], " (in PVE, files is called Old.lan)"),
        (["nas"], " (in PVE, nas is called files (106))"),
    ],
)
def test_message_says_once_what_its_guest_is_called(subjects, note):
    assert LABELS.explained("It is down.", subjects) == f"It is down.{note}"


def test_storage_keeps_its_name_when_a_guest_of_that_name_is_renamed():
    guest = GuestAtRisk(name="erp", vmid=100, node="pve1", is_managed=True)
    risk = Risk(kind=RiskKind.SAME_NODE, message="Lost", remedy="", guests=(guest,), storage="nas")
    [problem] = in_daemon.problems(replace(STATUS, risks=RiskReport(risks=(risk,))))

    sent = texts.told(problem, Labels({"nas": Label(name="truenas", vmid=106)}))

    assert sent.title == "The backups on nas would be lost with pve1."
    assert sent.details[-1] == "If intended: `qlop accept nas backup-on-same-node -r WHY`"
