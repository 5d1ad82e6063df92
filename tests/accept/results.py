"""Check the files that a run leaves."""

import re

from tests.accept.bench import Bench, Run


def assert_can_be_shared(bench: Bench, run: Run) -> None:
    """Check that the result has no names or addresses, and that no file has the secret."""
    result = "".join((run.folder / name).read_text() for name in ("result.txt", "result.json"))
    names = r"pve\d|vmbr\d|local-lvm|tank|nas|vault|hospital|clinic|accept-\w+|9000\d\d"
    assert re.findall(rf"\b(?:{names}|\d+\.\d+\.\d+\.\d+)\b|@|://", result) == []
    assert str(bench.directory) not in result
    kept = [one.read_text() for one in run.folder.parent.rglob("*") if one.is_file()]
    assert bench.secret not in "".join([run.output, *kept])


def assert_passed(run: Run, checks: set[str]) -> None:
    """Check that exactly these checks have run, and have passed for all kinds of guests."""
    assert run.code == 0, run.output
    assert run.checks("passed") == checks
    assert {row["result"] for row in run.result["checks"] if row["check"] in checks} == {"passed"}
    assert run.result["cleaned_up"]
