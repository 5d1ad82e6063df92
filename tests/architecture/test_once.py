"""Jobs that many parts need have one implementation."""

import re

import pytest

from tests.architecture.test_times import ROOT

SOURCES = {str(file.relative_to(ROOT)): file.read_text() for file in ROOT.rglob("*.py")}


@pytest.mark.parametrize(
    ("pattern", "file"),
    [
        (r"\.agent_exec(_status)?\(", "pve/reads/guest_agent.py"),
        (r"ClientSession", "http_client.py"),
        (r"pause(_s)? \*=? (factor|[\d.]+\b)|min\(2 \* pause", "model/pauses.py"),
    ],
)
def test_there_is_no_second_copy(pattern: str, file: str) -> None:
    assert {name for name, text in SOURCES.items() if re.search(pattern, text)} == {file}
