"""Write the form of an upload as a stream (``PVE/APIServer/AnyEvent.pm``).

PVE needs the length first, ``content`` before the file, and ``Content-Disposition`` as the first
header of each part. It discards an upload that does not end with the closing boundary.
"""

import secrets
from collections.abc import Callable, Iterator

from qlop.ports import PveCall, Upload


class UploadForm:
    """A body for requests. ``on_part`` is called before each part of the file is sent."""

    def __init__(self, call: PveCall, file: Upload, on_part: Callable[[], None]) -> None:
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

    def __len__(self) -> int:
        return len(self._head) + self._file.size + len(self._end)

    def __iter__(self) -> Iterator[bytes]:
        yield self._head
        for part in self._file.parts():
            self._on_part()
            yield part
        self.may_be_complete = True
        yield self._end
