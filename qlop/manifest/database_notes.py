"""Read and write the comments in the file of checks that name a database without a check."""

import re
from collections.abc import Collection, Mapping

from qlop.model.desired.manifest_files import decoded

_START = "# qlop: unchecked database:"
_NOTE = re.compile(rf"^[ \t]*{_START} vmid (\d{{1,9}}), port (\d{{1,5}})\b[^\n]*\n?", re.MULTILINE)


def parsed(content: bytes) -> dict[int, tuple[int, ...]]:
    """Return the ports of each VMID."""
    found: dict[int, tuple[int, ...]] = {}
    for vmid, port in _NOTE.findall(decoded(content)[0]):
        found[int(vmid)] = (*found.get(int(vmid), ()), int(port))
    return found


def edited(
    content: bytes, added: Mapping[int, Collection[int]], removed: Collection[int]
) -> bytes:
    """Return the file without the notes of the ``removed`` VMIDs, and with the ``added`` ports."""
    text, mark, encoding = decoded(content)
    text = _NOTE.sub(lambda note: "" if int(note[1]) in removed else note[0], text)
    known = {(int(vmid), int(port)) for vmid, port in _NOTE.findall(text)}
    new = {(vmid, port) for vmid, ports in added.items() for port in ports} - known
    newline = "\r\n" if "\r\n" in text else "\n"
    if new and not text.endswith("\n"):
        text += newline
    text += "".join(f"{_START} vmid {vmid}, port {port}{newline}" for vmid, port in sorted(new))
    return mark + text.encode(encoding)
