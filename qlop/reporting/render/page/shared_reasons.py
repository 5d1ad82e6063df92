"""Find the reasons that many rows of a table of guests share, so that the page shows each once."""

from collections.abc import Sequence

from qlop.model.messages.shared_cause import shared_causes
from qlop.reporting.render.status.situation import Fields

GUESTS_MIN = 3
"""Fewer guests have their reason below their own rows, where it is easier to find."""


def shared_reasons(rows: Sequence[Fields]) -> list[Fields]:
    """Return each reason with the names of its guests, and the fields of a row that word it."""
    causes = shared_causes(
        rows,
        subject=lambda row: str(row["name"]),
        texts=lambda row: [str(row["why"])],
        kind=lambda row: tuple(_wording(row).values()),
    )
    return [
        {**_wording(cause.entries[0]), "why": cause.texts[0], "names": cause.subjects}
        for cause in causes
        if len(cause.entries) >= GUESTS_MIN
    ]


def _wording(row: Fields) -> Fields:
    return {key: row[key] for key in ("has_manifest", "is_released", "hold")}
