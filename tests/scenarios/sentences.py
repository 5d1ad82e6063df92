"""Keep each sentence of the stories once, in ``sentences.expect``.

As a plugin of pytest, this module compares the file at the end of a run. So a new wording gives one
difference, however many stories have the message.
"""

from collections.abc import Collection, Mapping
from pathlib import Path

import pytest

from tests.scenarios import story

FILE = story.HERE / "sentences.expect"
PROPERTY = "sentences of a story"
"""The property in which a test reports the name of its story, and the sentences."""

Said = Mapping[str, Collection[str]]
"""The sentences of each story that was played."""


def difference(said: Said, file: Path = FILE) -> str:
    """Return the lines that the file lacks or has too many, or an empty string."""
    old, new = _read(file), _wanted(said, file)
    return "".join(f"{'-' if line in old else '+'} {line}\n" for line in _sorted(old ^ new))


def accept(said: Said, file: Path = FILE) -> None:
    """Write the sentences to the file."""
    file.write_text("".join(f"{line}\n" for line in _sorted(_wanted(said, file))), "utf-8")


def _wanted(said: Said, file: Path) -> set[str]:
    """Return what the file should have. Only all stories together show that a sentence is gone."""
    kept = set() if said.keys() >= {*story.names()} else _read(file)
    return kept.union(*said.values())


def _read(file: Path) -> set[str]:
    return {*file.read_text("utf-8").splitlines()}


def _sorted(lines: Collection[str]) -> list[str]:
    return sorted(lines, key=lambda line: (line.lower(), line))


def _difference_of_run(config: pytest.Config) -> str:
    reporter = config.pluginmanager.get_plugin("terminalreporter")
    if reporter is None or hasattr(config, "workerinput"):
        return ""
    said = dict(
        value
        for report in reporter.stats.get("passed", ())
        for name, value in report.user_properties
        if name == PROPERTY
    )
    return difference(said)


def pytest_sessionfinish(session: pytest.Session) -> None:
    """Fail a run whose stories have other sentences than the file."""
    if session.exitstatus == pytest.ExitCode.OK and _difference_of_run(session.config):
        session.exitstatus = pytest.ExitCode.TESTS_FAILED


def pytest_terminal_summary(
    terminalreporter: pytest.TerminalReporter, config: pytest.Config
) -> None:
    """Print the sentences that have changed."""
    if lines := _difference_of_run(config):
        terminalreporter.write_line(
            f"{lines}These sentences have changed, so this run fails."
            " Read them, and then run: scripts/stories --accept",
            red=True,
        )
