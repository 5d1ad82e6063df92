"""Write the form of an upload as a stream (``PVE/APIServer/AnyEvent.pm``).

PVE needs the length first, ``content`` before the file, and ``Content-Disposition`` as the first
header of each part. It discards an upload that does not end with the closing boundary.
"""

import secrets
from collections.abc import Callable, Iterator

from qlop.ports import PveCall, Upload

_FORWARDED_BYTES_PER_S = 2 << 20
_FORWARDING_MAX_S = 3600


class UploadForm:
    """A body for requests. Before each part, ``on_part`` gets the extra seconds that it may take."""

    def __init__(self, call: PveCall, file: Upload, on_part: Callable[[float], None]) -> None:
        boundary = secrets.token_hex(16)
        start = f"--{boundary}\r\nContent-Disposition: form-data; name="
        self._head = (
            f'{start}"content"\r\n\r\n{call.params["content"]}\r\n'
            f'{start}"filename"; filename="{call.params["filename"]}"\r\n'
            "Content-Type: application/octet-stream\r\n\r\n"
        ).encode()
        self._end = f"\r\n--{boundary}--\r\n".encode()
        self._file, self._on_part = file, on_part
        self.headers = {"Content-Type": f"multipart/form-data; boundary={boundary}"}
        self.may_be_complete = False
        self.forwarding_s = min(file.size // _FORWARDED_BYTES_PER_S, _FORWARDING_MAX_S)
        """A proxy may store the whole file before it sends the file to the node."""

    def __len__(self) -> int:
        return len(self._head) + self._file.size + len(self._end)

    def __iter__(self) -> Iterator[bytes]:
        yield self._head
        for part in self._file.parts():
            self._on_part(0)
            yield part
        self._on_part(self.forwarding_s)
        self.may_be_complete = True
        yield self._end
