"""Check that this cluster and those of the previous ring send their reports."""

import tempfile
from datetime import UTC, datetime
from pathlib import Path

from qlop.model.check_result import CheckResult, failure, passed, warning
from qlop.settings.settings import Settings
from qlop.sources.git_command import GitError
from qlop.sources.git_reports import GitReports


async def check_fleet(settings: Settings) -> list[CheckResult]:
    """Return one result for each of these clusters, none without a fleet."""
    if settings.fleet is None or settings.git is None:
        return []
    with tempfile.TemporaryDirectory(prefix="qlop-") as directory:
        try:
            reports = await GitReports(settings.fleet, settings.git, Path(directory)).read()
        except GitError as error:
            remedy = "Check the settings `fleet`."
            return [failure(f"The reports of the clusters can't be read: {error}", remedy)]
    results = []
    for name in (settings.fleet.name, *settings.fleet.after):
        report, remedy = reports[name], f"Run `qlop status` in cluster {name}."
        if isinstance(report, str):
            results.append(warning(f"Cluster {name}: {report}", remedy))
        elif report.is_outdated(datetime.now(UTC)):
            results.append(warning(f"The report of cluster {name} is outdated.", remedy))
        else:
            results.append(passed(f"Cluster {name} sends signed reports."))
    return results
