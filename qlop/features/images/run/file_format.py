"""Find the format of a file in its first bytes. PVE takes any bytes for a raw disk or a CD."""

import asyncio
import re
from collections.abc import Callable
from datetime import timedelta

from qlop.model.guest.source_file import Content, DesiredImage
from qlop.ports import Clock, ErrorKind, Mirrors, PortError

HEAD_BYTES = 512
TIMEOUT_S = 15
_PAUSES_S = (1, 5, 0)

_DISKS = {"qcow2": rb"QFI\xfb", "vmdk": rb"KDMV", "raw": rb".{510}\x55\xaa"}
_REFUSED = {
    "empty": rb"\Z",
    "a zip archive": rb"PK\x03\x04",
    "a tar archive or an OVA": rb".{257}ustar",
    "an archive of 7-Zip, RAR or vzdump": rb"7z\xbc\xaf|Rar!\x1a|VMA\x00",
    "still compressed": rb"\x1f\x8b\x08|\xfd7zXZ|BZh[1-9]|\x28\xb5\x2f\xfd|\x04\x22M\x18|\x89LZO",
    "a disk in the format VHD, VDI or QED": rb"conectix|vhdxfile|.{64}\x7f\x10\xda\xbe|QED\x00",
    "a web page or a description": rb"\s*<(?i:!doctype|html|\?xml)|# Disk Desc|version https:",
}


def stored_as(image: DesiredImage, volume: str, head: bytes | None) -> str:
    """Return the id under which PVE reads a file correctly: ``volume``, or with one more ending.

    Raises:
        PortError: if no VM can boot from a file that begins with ``head``.
    """
    if head is None:
        return volume
    found = next(
        (name for name, start in (_REFUSED | _DISKS).items() if re.match(start, head, re.DOTALL)),
        "",
    )
    if found in _REFUSED or (image.content is Content.ISO and found not in {"", "raw"}):
        raise PortError(ErrorKind.INVALID, f"a VM can't boot from this file: it is {found}")
    is_other = image.content is Content.DISK and not volume.endswith(found)
    return f"{volume}.{found}" if is_other else volume


async def read_head(
    mirrors: Mirrors, image: DesiredImage, clock: Clock, report: Callable[[str], None]
) -> bytes | None:
    """Return the first bytes of a file that a node downloads.

    None for the archive of a container, and if all attempts fail: the node may still get the file.
    """
    if image.content is Content.ARCHIVE:
        return None
    for pause_s in _PAUSES_S:
        try:
            async with (
                asyncio.timeout(TIMEOUT_S),
                mirrors.open(image.url, is_verified=True) as file,
            ):
                head = b""
                while len(head) < HEAD_BYTES and (part := await file.read()):
                    head += part
                return head[:HEAD_BYTES]
        except (PortError, TimeoutError) as error:
            if not pause_s or re.search(r"ERROR 40[134]$", str(error)):
                report(
                    f"the format of the file is not checked: {str(error) or 'no answer in time'}"
                )
                break
        await clock.sleep(timedelta(seconds=pause_s))
    return None
