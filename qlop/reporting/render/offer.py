"""Convert between an edit that the daemon offers and its JSON."""

from collections.abc import Mapping

from qlop.model.desired.offer import Offer, version_of
from qlop.model.desired.patch import Patch
from qlop.model.text.json_value import Document, Plain


def offer_document(offer: Offer) -> Document:
    """Return an offer without the content of its file."""
    patch = offer.patch
    return {
        "guest": patch.guest,
        "file": patch.file,
        "diff": patch.diff,
        "summary": patch.summary,
        "problem": patch.problem,
        "lines": [*patch.lines],
        "notes": [*patch.notes],
        "effects": [*patch.effects],
        "is_complete": patch.is_complete,
        "commit": patch.commit,
        "next_step": patch.next_step,
        "version": version_of(patch),
        "is_removal": offer.is_removal,
        "refusal": offer.refusal,
    }


def parse_offer(sent: Mapping[str, Plain]) -> Offer:
    """Return the offer in an ``offer_document``."""

    def texts(value: Plain) -> tuple[str, ...]:
        return tuple(map(str, value)) if isinstance(value, list) else ()

    patch = Patch(
        guest=str(sent["guest"]),
        file=str(sent["file"]),
        diff=str(sent["diff"]),
        summary=str(sent["summary"]),
        problem=str(sent["problem"]),
        lines=texts(sent["lines"]),
        notes=texts(sent["notes"]),
        is_complete=bool(sent["is_complete"]),
        commit=None if sent["commit"] is None else str(sent["commit"]),
        next_step=str(sent.get("next_step", "")),
    )
    return Offer(patch=patch, is_removal=bool(sent["is_removal"]), refusal=str(sent["refusal"]))
