"""``qlop doctor``: check the connection, the cluster, the privileges and this machine."""

import asyncio

from qlop.adapters.system import paths
from qlop.cli import options
from qlop.cli.doctor import check_all
from qlop.cli.printing import terminal
from qlop.cli.settings.settings_file import SettingsError
from qlop.model.messages.check_result import CheckedArea, Outcome, failure
from qlop.reporting.render.check_result import (
    area_lines,
    once_each,
    results_document,
    summary_lines,
)


def doctor(
    *,
    config: options.Config = None,
    overrides: options.Overrides = None,
    as_json: options.Json = False,
) -> int:
    """Check everything that qlop needs, and say what to do. Changes nothing.

    The command checks the names, certificates and clocks of the nodes, the version and quorum of
    the cluster, the reads of `qlop status`, the privileges that the manifests need, storages,
    templates, bridges, guest agents, SSH, git and disk space. If the daemon or this command meets a
    bug, it prints the data for a bug report.

    Exit codes: 0 no check has failed, 1 at least one check has failed. A warning does not change
    the exit code.
    """
    areas = results_of(config, overrides)
    if as_json:
        terminal.show_json(results_document(areas))
    else:
        show(areas)
    return exit_code(areas)


def results_of(config: options.Config, overrides: options.Overrides) -> tuple[CheckedArea, ...]:
    """Return the results of all checks. Errors in the settings are results too."""
    try:
        settings = options.settings_of(config, overrides)
    except SettingsError as error:
        if not (config or paths.SETTINGS).exists():
            missing = failure(
                f"There are no settings yet: {config or paths.SETTINGS} does not exist.",
                f"Connect qlop to a node: {options.command_text('setup NODE', config)}",
            )
            return (CheckedArea(name="the settings", results=(missing,)),)
        results = tuple(
            failure(
                f"{finding.origin}: {finding.text}" if finding.origin else finding.text,
                finding.hint,
            )
            for finding in error.findings
        )
        return (CheckedArea(name="the settings", results=results),)
    return asyncio.run(check_all.check_all(settings))


def show(areas: tuple[CheckedArea, ...]) -> None:
    """Show all results, and their number."""
    grouped = once_each(areas)
    terminal.show(shown for area in grouped for shown in area_lines(area))
    terminal.show(summary_lines(grouped))


def exit_code(areas: tuple[CheckedArea, ...]) -> int:
    """Return 1 if a check has failed, else 0."""
    failed = any(result.outcome is Outcome.FAIL for area in areas for result in area.results)
    return options.ERROR if failed else options.CONVERGED
