"""The shell for guides finds commands that fail, and keeps them away from system directories."""

from pathlib import Path

import pytest

from tests.guides.shell import Shell

pytestmark = pytest.mark.real


@pytest.mark.parametrize(
    "script", ["false\ntrue", "false | true", "false && true\ntrue", "echo $TYPO", "read answer"]
)
def test_each_failure_fails_the_test(script: str, tmp_path: Path) -> None:
    with pytest.raises(AssertionError, match="exit code"):
        Shell(directory=tmp_path).run(script)


def test_system_paths_are_in_the_directory(tmp_path: Path) -> None:
    output = Shell(directory=tmp_path).run("echo /etc/qlop --file=/root/key https://host/etc/")

    assert output == f"{tmp_path}/etc/qlop --file={tmp_path}/root/key https://host/etc/\n"
