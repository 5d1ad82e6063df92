"""Describe the commit in force, a refused one, and the results of the last commits."""

from qlop.model.desired.commit import Commit, Refused
from qlop.model.messages.finding import Finding
from qlop.model.messages.text import names_text
from qlop.model.outcomes.key_outcome import OutcomeGroup, grouped
from qlop.model.status.status import Status
from qlop.reporting.render import commit_report
from qlop.reporting.render.commit_report import CommitReport, GuestReport
from qlop.reporting.render.finding import once_each
from qlop.reporting.render.outcomes import warnings_in
from qlop.reporting.render.status.situation import Fields, first_rows

ERRORS_SHOWN = 3
ROWS_SHOWN = 200
NAMES_SHOWN = 30


def in_force_and_refused(status: Status) -> Fields:
    """Return what the top of the page shows. This reads no journal."""
    return {
        "commit": _commit(status.commit) if status.commit is not None else None,
        "has_manifests": status.revision is not None,
        "refused": _refused(status.refused) if status.refused is not None else None,
    }


def _commit(commit: Commit) -> Fields:
    return {
        "id": commit.short_id,
        "author": commit.author,
        "subject": commit.subject,
        "at": commit.at,
    }


def _refused(refused: Refused) -> Fields:
    return {
        "commit": _commit(refused.commit) if refused.commit is not None else None,
        "errors": first_rows(once_each(refused.errors), _error, ERRORS_SHOWN),
    }


def _error(finding: Finding) -> Fields:
    return {"place": str(finding.origin or ""), "message": finding.text, "remedy": finding.hint}


def report_row(found: CommitReport) -> Fields:
    """Return the report of ``qlop report`` for the page."""
    noted = [guest for guest in found.guests if guest.problem or guest.downtime]
    # Later commits answer for the keys that they took over.
    outcomes = warnings_in(found.outcomes) if found.is_replaced else found.outcomes
    return {
        "commit": _commit(found.commit),
        "edits": [
            {"commit": _commit(edit.commit), "services": names_text(edit.services)}
            for edit in found.edits
        ],
        "summary": commit_report.headline(found),
        "outcomes": first_rows(grouped(outcomes), _outcome, ROWS_SHOWN),
        "guests": first_rows(noted, _guest, ROWS_SHOWN),
    }


def _outcome(group: OutcomeGroup) -> Fields:
    return {
        "outcome": group.outcome,
        "guests": first_rows(group.guests, limit=NAMES_SHOWN),
        "keys": group.keys,
        "message": group.reason,
        "remedy": group.remedy,
    }


def _guest(guest: GuestReport) -> Fields:
    return {
        "name": guest.name,
        "downtime_s": guest.downtime.total_seconds(),
        "problem": guest.problem,
    }
