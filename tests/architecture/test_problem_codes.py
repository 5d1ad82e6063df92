"""Each code of a problem has a line in the manual, because metrics and JSON publish it."""

import ast
import importlib
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from qlop.features.gateways.show.gateways import FAILING, UNWANTED_PEER
from qlop.model.features.protections.report import Protection
from qlop.model.features.risks import RiskKind
from qlop.model.status.fleet_report import COMMIT_WAITING, REPORTS_FAILED
from qlop.model.status.needs import Need, need_of
from qlop.model.status.outage import Cause

ROOT = Path(__file__).parents[2]
MAKERS = ("Problem", "titled_warning", "Finding.warning")
NOT_IN_DAEMON = (
    "manifest/",
    "cli/",
    "prediction/",
    "cycle/planner/live_check",
    "moving_in/",
)
"""These judge an input, and their messages have its file and line."""
COMPUTED = {
    "features/software/show/round_news.py": ["window", "patching"],
    "model/status/problem.py": [cause.value for cause in Cause],
    "watch/risks/show/in_daemon.py": [
        kind.value for kind in RiskKind if need_of(kind) is not Need.INFO
    ],
    "watch/protections/show/in_daemon.py": [protection.value for protection in Protection],
    "features/gateways/show/in_daemon.py": [FAILING, UNWANTED_PEER],
    "rules/failback/old_disks.py": ["move-back", "old-disks"],
    "cycle/controller/fleet_member.py": [COMMIT_WAITING, REPORTS_FAILED],
    "cycle/controller/status/cycle_warnings.py": ["pve-version", "journal-incomplete"],
    "reporting/problems/bugs.py": [Cause.NODE_OFFLINE.value],
    "reporting/problems/own_work.py": ["git-failed"],
    "reporting/problems/warnings.py": ["git-comments", "checks-file-empty"],
}
"""The codes of the files that take them from a variable."""


def codes_in(name: str) -> Iterator[str]:
    text = (ROOT / "qlop" / name).read_text()
    if not any(f"{maker}(" in text for maker in MAKERS):
        return
    module = importlib.import_module(f"qlop.{name.removesuffix('.py').replace('/', '.')}")
    for call in ast.walk(ast.parse(text)):
        if not isinstance(call, ast.Call):
            continue
        codes = [keyword.value for keyword in call.keywords if keyword.arg == "code"]
        if ast.unparse(call.func) in MAKERS:
            codes += call.args[:1]
        elif ast.unparse(call.func) != "replace":
            continue
        for code in codes:
            if isinstance(code, ast.Constant):
                yield code.value
            elif isinstance(code, ast.Name) and code.id.isupper():
                yield getattr(module, code.id)
            else:
                assert name in COMPUTED, f"add the codes of {name} to COMPUTED"
                yield from COMPUTED[name]


@pytest.mark.slow(reason="reads all modules")
def test_each_code_has_a_line_in_the_manual():
    codes = set()
    for file in (ROOT / "qlop").rglob("*.py"):
        name = str(file.relative_to(ROOT / "qlop"))
        if not name.startswith(NOT_IN_DAEMON):
            codes.update(codes_in(name))

    page = (ROOT / "docs/problems.md").read_text()

    assert sorted(re.findall(r"^\| `([a-z-]+)` \|", page, re.MULTILINE)) == sorted(codes)
