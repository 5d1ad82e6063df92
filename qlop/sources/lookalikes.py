"""Warn about files that look like manifests but are not read, such as ``web.yaml.txt``.

Their services would seem to be removed.
"""

import re
from collections.abc import Iterator, Mapping
from pathlib import PurePosixPath

from qlop.model.desired.manifest_files import decoded
from qlop.model.messages.finding import Finding, Origin

FILES_MAX = 100
"""So many other files are looked into, and so many warnings are given."""
BYTES_MAX = 256 * 1024
"""Of a larger file, only the name counts."""

_ENDING = re.compile(r"\.ya?ml(?![a-z])", re.IGNORECASE)
_START = re.compile(r"""(?:\s++|#.*+|---)*+[{\s"']*+(?:apiVersion|kind|metadata|spec)["']?:""")
"""A manifest from the first line on. A page with an example in it does not match."""


def to_look_into(sizes: Mapping[str, int]) -> list[str]:
    """Return the files whose content counts, from the sizes of all files that are not read."""
    return sorted(path for path, size in sizes.items() if 0 < size <= BYTES_MAX)[:FILES_MAX]


def warnings(sizes: Mapping[str, int], contents: Mapping[str, bytes]) -> Iterator[Finding]:
    """Yield a warning for each file with the name or the content of a manifest."""
    found = [
        path
        for path in sorted(sizes)
        if _ENDING.search(PurePosixPath(path).name) or _is_manifest(contents.get(path, b""))
    ]
    for path in found[:FILES_MAX]:
        stem = PurePosixPath(path).name.partition(".")[0]
        yield Finding.warning(
            "manifest-not-read",
            f"{path} is not read, because its name does not end with .yaml or .yml",
            origin=Origin(file=path),
            hint=f"rename it to {stem}.yaml; if it is not a manifest, begin its name with a dot",
        )


def _is_manifest(content: bytes) -> bool:
    text, _, _ = decoded(content, "replace")
    return "qlop/v" in text and _START.match(text) is not None
