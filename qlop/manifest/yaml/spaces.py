"""Name a non-breaking space or an invisible character as the cause of errors.

They come from web pages and word processors. In a comment or a description they do no harm. So
they are reported only if an error disappears without them.
"""

import re
import unicodedata
from collections.abc import Sequence

from qlop.manifest.yaml.document import decoded
from qlop.model.desired.manifest_files import SourceFile
from qlop.model.finding import Finding, Origin, Severity

_SPACES = "\u00a0\u1680\u2000-\u200a\u202f\u205f\u3000"
_INVISIBLE = "\u00ad\u200b-\u200f\u202a-\u202e\u2060"
_ODD = re.compile(f"[{_SPACES}{_INVISIBLE}]")


def with_normal_spaces(file: SourceFile, findings: Sequence[Finding]) -> SourceFile | None:
    """Return a file with errors as it looks in an editor. None if this changes nothing."""
    text = decoded(file) if _errors(findings) else ""
    if isinstance(text, Finding) or _ODD.search(text) is None:
        return None
    content = _ODD.sub("", re.sub(f"[{_SPACES}]", " ", text)).encode()
    return SourceFile(path=file.path, content=content, size_bytes=len(content))


def invisible_cause(
    file: SourceFile, before: Sequence[Finding], after: Sequence[Finding]
) -> Finding | None:
    """Return the error for the character that causes errors, None if there is none.

    ``before`` are the findings of the file, ``after`` those of ``with_normal_spaces``.
    """
    gone, text = {line for _, line in _errors(before) - _errors(after)}, decoded(file)
    if not gone or isinstance(text, Finding):
        return None
    lines = enumerate(text.split("\n"), start=1)
    places = [(number, found) for number, line in lines if (found := _ODD.search(line))]
    outside = [one for one in places if "#" not in one[1].string[: one[1].start()]] or places
    number, found = next((one for one in outside if one[0] in gone), outside[0])
    name = unicodedata.name(found[0]).lower().replace("no-break", "non-breaking")
    is_space = found[0].isspace()
    effect = "looks like a space, but YAML reads it as text" if is_space else "is invisible"
    hint = "replace it with a normal space" if is_space else "remove it"
    if len(outside) > 1:
        hint += f"; {len(outside)} lines have such a character"
    return Finding.error(
        "odd-space",
        f"the {name} (U+{ord(found[0]):04X}) {effect}",
        origin=Origin(file=file.path, line=number, column=found.start() + 1),
        hint=hint,
    )


def _errors(findings: Sequence[Finding]) -> set[tuple[str, int]]:
    return {
        (finding.code, finding.origin.line if finding.origin else 0)
        for finding in findings
        if finding.severity is Severity.ERROR
    }
