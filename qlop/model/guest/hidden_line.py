"""Take a line of qlop out of the notes of a guest, and keep what people have typed beside it."""

import re


def without(own_text: re.Pattern[str], notes: str, *, gap: int) -> str:
    """Return the notes without each match of ``own_text``.

    A match that is alone in its line takes up to ``gap`` line breaks with it.
    """
    alone = re.compile(rf"^(?:{own_text.pattern})$\n{{0,{gap}}}", re.MULTILINE)
    lines = alone.sub("", notes).split("\n")
    return "\n".join(_typed_text(own_text, line) for line in lines)


def last_match(own_text: re.Pattern[str], notes: str) -> re.Match[str] | None:
    """Return the last match. One that is alone in its line comes before all others."""
    matches = [*own_text.finditer(notes)]
    lines = notes.split("\n")
    # People quote the line of another guest in a sentence, which must not hide qlop's own line.
    alone = [match for match in matches if match[0] in lines]
    if alone:
        return alone[-1]
    return matches[-1] if matches else None


def _typed_text(own_text: re.Pattern[str], line: str) -> str:
    while match := own_text.search(line):
        before, after = line[: match.start()].rstrip(), line[match.end() :].lstrip()
        line = " ".join(filter(None, (before, after)))
    return line
