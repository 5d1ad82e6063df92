"""Write the texts of a commit so that git, servers and pipelines find no orders in them."""

import re
from typing import Final

from qlop.model.desired.commit import QLOP_ADDRESS
from qlop.model.desired.manifest_edit import ManifestEdit
from qlop.model.desired.own_branch import Kind, Purpose

COMMITTER: Final = f"qlop <{QLOP_ADDRESS}>"
NAME_MAX: Final = 100
LINE_MAX: Final = 200
LINES_MAX: Final = 100

_TRAILER: Final = "Qlop-Change:"
_KINDS: Final = "|".join(kind.value for kind in Kind)
_PURPOSE: Final = re.compile(
    rf"^{_TRAILER} ({_KINDS})(?: ([\w.-]+))?(?: (\w+))?( \+)?$", re.MULTILINE | re.ASCII
)

_ORDERS: Final = (
    (r"\[([^\[\]]*\b(?:skip|ci)\b[^\[\]]*)\]", r"(\1)"),  # These skip a pipeline.
    (r"\*+(NO_CI)\*+", r"\1"),
    (r"(skip-checks|request-checks|\w-by) *:", r"\1"),  # Servers find these trailers anywhere.
    (r"([#!]|\bGH-|/(?:issues|pulls?|work_items)/)(?=\d)", r"\1 "),  # "Fixes #1" closes an issue.
    (r"(?<!\w)@(?=\w)", "@ "),  # This notifies a user.
    (r"^(fixup|squash|amend)!", r"\1"),  # A rebase would merge the commit into another one.
)


def author_of(edit: ManifestEdit) -> str:
    """Return the name and address. The address is nobody's, so no server links an account."""
    name = _line(re.sub("[<>]", " ", edit.author), NAME_MAX).strip(" -.,:;\"'\\")
    return f"{name} <pve@qlop.invalid>" if name else COMMITTER


def message_of(edit: ManifestEdit) -> str:
    """Return the message. The body is indented, so git takes no line for a trailer or a patch."""
    subject = _text(edit.subject.lstrip("-# ")) or "Keep a change from PVE"
    lines = edit.body.strip().splitlines()
    lines = [*lines[:LINES_MAX], "…"] if lines[LINES_MAX:] else lines
    body = "".join(f"  {_text(line)}".rstrip() + "\n" for line in lines)
    return f"{subject}\n\n{body}" if body else f"{subject}\n"


def trailer_of(purpose: Purpose) -> str:
    """Return the end of the message on a branch of qlop."""
    words = (_TRAILER, purpose.kind.value, purpose.subject, purpose.version)
    return f"\n{' '.join(words).rstrip()}{' +' if purpose.has_around else ''}\n"


def purpose_in(messages: str, topic: str) -> Purpose | None:
    """Return the purpose in the first trailer, None without one."""
    match = _PURPOSE.search(messages)
    if match is None:
        return None
    kind, subject, version, plus = match.groups("")
    return Purpose(
        topic=topic, kind=Kind(kind), subject=subject, version=version, has_around=bool(plus)
    )


def _text(text: str) -> str:
    text, before = _line(text, LINE_MAX), ""
    while text != before:
        before = text
        for pattern, harmless in _ORDERS:
            text = re.sub(pattern, harmless, text, flags=re.IGNORECASE)
    return text


def _line(text: str, length: int) -> str:
    text = " ".join("".join(one if one.isprintable() else " " for one in text).split())
    return f"{text[: length - 1]}…" if text[length:] else text
