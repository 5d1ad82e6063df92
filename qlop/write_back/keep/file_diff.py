"""Show the edit of a file as git does."""

import difflib
import re

from qlop.model.desired.manifest_files import decoded

_LINE = re.compile(r"[^\n]*\n|[^\n]+")


def diff_of(path: str, old: bytes, new: bytes) -> str:
    """Return a difference that `git apply` reads. Empty content means that there is no file."""
    names = (f"a/{path}" if old else "/dev/null", f"b/{path}" if new else "/dev/null")
    lines = difflib.unified_diff(_lines_of(old), _lines_of(new), *names)
    return "".join(
        one if one.endswith("\n") else f"{one}\n\\ No newline at end of file\n" for one in lines
    )


def _lines_of(content: bytes) -> list[str]:
    text, byte_order_mark, _ = decoded(content)
    if byte_order_mark:
        text = "\ufeff" + text
    return _LINE.findall(text)
