"""Describe the requests and fuses that will come, for ``qlop approve``."""

from qlop.model.plan.preview import Foresight
from qlop.model.text.json_value import Document, json_value
from qlop.model.verdict import Held
from qlop.reporting.render.plan import approval_document


def foresight_document(found: Foresight) -> Document:
    """Return a foresight for JSON, with the keys of a plan."""
    return {
        "asks": [approval_document(planned) for planned in found.requests],
        "fuses": json_value(found.fuses),
        "expected_fuses": json_value(found.expected_fuses),
        "approved": [approval_document(planned) for planned in found.approved],
        "holds": {action: hold_document(held) for action, held in found.holds.items()},
        "late_s": {action: int(time.total_seconds()) for action, time in found.late.items()},
    }


def hold_document(held: Held) -> Document:
    """Return a hold for a person who wants the change, and so needs no "No action needed"."""
    remedy = held.way_out or held.remedy
    return {"reason": held.reason.value, "message": held.message, "remedy": remedy}
