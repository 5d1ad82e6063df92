"""Replace placeholders in text that all guests of a service share.

``{index}`` is the number of the guest (from 1), ``{name}`` its name, ``{service}`` its service.
"""

import re

_PLACEHOLDER = re.compile(r"\{([^{}]*)\}")


def fill(text: str, *, index: int, name: str, service: str) -> str:
    """Return ``text`` with the values of a guest. Other text in braces stays unchanged."""
    if "{" not in text:
        return text
    values = {"index": str(index), "name": name, "service": service}
    return _PLACEHOLDER.sub(lambda match: values.get(match[1], match[0]), text)


def sample(text: str) -> str:
    """Return ``text`` with the values of an example guest, to check its format."""
    return fill(text, index=1, name="name-1", service="name")


def is_plain(text: str) -> bool:
    """Return whether ``text`` has no placeholders."""
    return fill(text, index=1, name="", service="") == text
