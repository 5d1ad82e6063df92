"""Find the link to a pull request in what a git server prints after a push."""

import re
from typing import Final

_LINK: Final = re.compile(
    r"(?<!\S)(https?://)(?:[^\s/]*@)?([\w.:-]{1,200}/[\w.~:/?#&+=%-]{0,400})(?!\S)", re.ASCII
)
"""Its groups leave out credentials. Markdown and terminals give none of its characters a meaning."""
_ABOUT_REQUEST: Final = re.compile(r"\b(pulls?|compare)\b|merge.request", re.IGNORECASE)
_COLOUR: Final = re.compile(r"\x1b\[[\d;]*[mK]")


def link_in(output: str, token: str = "") -> str:
    """Return the link, empty if there is none. Servers also print links to other things."""
    before = ""
    for line in _COLOUR.sub("", output).splitlines():
        if not line.startswith("remote:"):
            continue
        match = _LINK.search(line)
        if match is None:
            before = line
        elif _ABOUT_REQUEST.search(f"{before} {line}"):
            link = match[1] + match[2]
            return "" if token and token in link else link
    return ""
