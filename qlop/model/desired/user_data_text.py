"""Read user data as cloud-init does."""

import re
from collections.abc import Iterator

import yaml

CONFIG, ARCHIVE, SCRIPT = "#cloud-config", "#cloud-config-archive", "#!"
_FORM = re.compile(r"[\s\ufeff]*(#cloud-config(?:-archive|-jsonp)?|#!)", re.IGNORECASE)


def with_line_feeds(text: str) -> str:
    """Return a text with the line ends of Unix. Its first line end counts, as in cloud-init."""
    end = re.search(r"\r?\n", text)
    return text.replace(end[0] if end else "\r", "\n")


def cleaned(text: str) -> str:
    """Return the text for a CD. A script can't run with anything before its first line."""
    return with_line_feeds(text).removeprefix("\ufeff").lstrip()


def form_of(text: str) -> str:
    """Return the beginning that says what a text is, empty if qlop does not support it."""
    found = _FORM.match(text)
    return found[1].lower() if found else ""


def parsed(text: str) -> object:
    """Return the YAML of a text, or its error. PyYAML has no common error for a wrong tag."""
    try:
        return yaml.safe_load(text)
    except (yaml.YAMLError, AttributeError, LookupError, ValueError, RecursionError) as error:
        return error


def parts(text: str) -> Iterator[tuple[str, str]]:
    """Yield the form and the text of user data, or of each entry if it is an archive."""
    entries = parsed(text) if form_of(text) == ARCHIVE else None
    if not isinstance(entries, list):
        yield form_of(text), text
        return
    for entry in (one if isinstance(one, dict) else {"content": one} for one in entries):
        content = found if isinstance(found := entry.get("content"), str) else ""
        default = (
            "" if content.startswith(("#include", "#cloud-", "## t")) else "text/cloud-config"
        )
        is_config = entry.get("type", default) == "text/cloud-config"
        yield form_of(content) or (CONFIG if is_config else ""), content
