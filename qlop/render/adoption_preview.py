"""Show what adopting guests would change."""

from collections.abc import Iterable

from qlop.model.plan.adoption_preview import AdoptionPreview
from qlop.render.plan import change_lines
from qlop.text.json_value import Document, json_value
from qlop.text.line import Line, Span, Tone, line


def adoption_lines(previews: Iterable[AdoptionPreview]) -> list[Line]:
    """Return a paragraph per guest: what is written, or why the guest is not adopted."""
    lines: list[Line] = []
    for preview in previews:
        name = Span(preview.name, Tone.STRONG)
        where = f": {preview.kind.noun} {preview.vmid} on {preview.node} "
        if preview.fits:
            lines.append(line(name, where, Span("matches its manifest", Tone.GOOD)))
            lines += change_lines(preview.writes, indent="    ")
            continue
        lines.append(line(name, where, Span("is not adopted", Tone.WARN)))
        lines += change_lines(preview.changes, indent="    ")
        lines += [line(f"    {reason}") for reason in preview.reasons]
        if not preview.changes and not preview.reasons and preview.held is not None:
            lines.append(line(f"    {preview.held.message}"))
        if preview.held is not None and preview.held.remedy:
            lines.append(line(Span("    remedy: ", Tone.STRONG), preview.held.remedy))
    return lines


def adoption_document(preview: AdoptionPreview) -> Document:
    """Return what adopting a guest would change, for JSON."""
    document = json_value(preview)
    assert isinstance(document, dict), "a dataclass becomes an object"
    return {**document, "fits": preview.fits}
