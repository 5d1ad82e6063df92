"""Call the API of PVE. TLS is always verified, and no write is repeated."""

import http.client
import json
import secrets
import ssl
import time
from hashlib import sha256
from pathlib import Path
from typing import Any
from urllib.parse import quote, urlencode, urlsplit

from accept import waiting
from accept.errors import CheckError, RefusedError, require
from accept.options import Options

Row = dict[str, Any]


class ApiError(CheckError):
    """PVE has refused a call. With the status 0, it has not answered."""

    def __init__(self, message: str, status: int = 0) -> None:
        super().__init__(message)
        self.status = status


def read_secret(path: Path) -> str:
    """Return the secret in a file, whichever editor has saved it."""
    with path.open("rb") as stream:
        data = stream.read(4096)
    is_wide = data[:2] in {b"\xff\xfe", b"\xfe\xff"}
    text = data.decode("utf-16" if is_wide else "utf-8-sig", "replace").strip().strip("\"'")
    if not text or not text.isascii() or not text.replace("-", "").isalnum():
        raise RefusedError(f"{path}: write only the secret of the token (`value`), on one line.")
    return text


class Api:
    """The API of the first endpoint."""

    def __init__(self, options: Options, secret: str) -> None:
        self.secret = secret
        self.own_address = ""
        self._options = options
        self._kept: http.client.HTTPSConnection | None = None
        self._kept_until = 0.0
        self._pins = {one.replace(":", "").lower() for one in options.fingerprints}
        self._context = ssl.create_default_context(cafile=options.ca_file)
        self._context.verify_flags &= ~ssl.VERIFY_X509_STRICT  # PVE's own CA has no key usage.
        if self._pins:
            self._context.check_hostname = False
            self._context.verify_mode = ssl.CERT_NONE

    def get(self, path: str, /, **params: object) -> Any:
        """Return the data of a path. A read without an answer is tried once more."""
        try:
            return self.call("GET", path, **params)
        except ApiError as error:
            if error.status not in {0, 595, 596, 599}:
                raise
        return self.call("GET", path, **params)

    def rows(self, path: str, /, **params: object) -> list[Row]:
        """Return a list. Any other answer is an error, and never an empty list."""
        found = self.get(path, **params)
        if not isinstance(found, list):
            raise ApiError(f"GET {path}: the answer is no list")
        return found

    def call(self, method: str, path: str, /, **params: object) -> Any:
        """Send one request, and return the data of its answer."""
        form = urlencode(params, doseq=True, quote_via=quote)
        if method in {"GET", "DELETE"}:
            return self._send(method, f"{path}?{form}".rstrip("?"), None, {})
        kind = {"Content-Type": "application/x-www-form-urlencoded"}
        return self._send(method, path, form.encode(), kind)

    def do(self, method: str, path: str, /, **params: object) -> None:
        """Make a change, and wait for the success of its task."""
        self.finish(self.call(method, path, **params))

    def upload(self, storage: str, content: str, name: str, file: Path) -> None:
        """Put a file on the storage with this path."""
        boundary = secrets.token_hex()
        field = f"--{boundary}\r\nContent-Disposition: form-data; name="
        head = (
            f'{field}"content"\r\n\r\n{content}\r\n{field}"filename"; filename="{name}"\r\n'
            "Content-Type: application/octet-stream\r\n\r\n"
        )
        body = head.encode() + file.read_bytes() + f"\r\n--{boundary}--\r\n".encode()
        kind = {"Content-Type": f"multipart/form-data; boundary={boundary}"}
        self.finish(self._send("POST", f"{storage}/upload", body, kind))

    def finish(self, answer: object) -> None:
        """Wait for the success of a task, if the answer names one."""
        if not isinstance(answer, str) or not answer.startswith("UPID:"):
            return
        path = f"/nodes/{answer.split(':')[1]}/tasks/{quote(answer, safe='')}"

        def result() -> str:
            task = self.get(f"{path}/status")
            require(task["status"] == "stopped", f"task {answer} still runs")
            return str(task["exitstatus"])

        end = waiting.until(result, 600 * self._options.patience)
        require(end == "OK" or end.startswith("WARNINGS"), f"task {answer} has failed: {end}")

    def _send(self, method: str, path: str, body: bytes | None, headers: dict[str, str]) -> Any:
        url = urlsplit(self._options.endpoints[0])
        connection = self._kept or http.client.HTTPSConnection(
            url.netloc, timeout=90, context=self._context
        )
        self._kept = None
        if method != "GET" or time.monotonic() > self._kept_until:
            connection.close()  # PVE may close an old connection, and a write can't be repeated.
        login = {"Authorization": f"PVEAPIToken={self._options.token_id}={self.secret}"}
        try:
            if connection.sock is None:
                connection.connect()
            assert isinstance(connection.sock, ssl.SSLSocket)
            certificate = connection.sock.getpeercert(binary_form=True) or b""
            if self._pins and sha256(certificate).hexdigest() not in self._pins:
                raise ApiError(f"the certificate of {url.netloc} has another fingerprint")
            self.own_address = connection.sock.getsockname()[0]
            connection.request(method, f"/api2/json{path}", body, headers | login)
            response = connection.getresponse()
            text = response.read().decode(errors="replace")
            if response.status != http.client.OK:
                reason = f"{response.reason} {text[:500] if response.status == 400 else ''}"
                raise ApiError(
                    f"{method} {path}: {response.status} {reason}".strip(), response.status
                )
            self._kept, self._kept_until = connection, time.monotonic() + 4
            return json.loads(text)["data"]
        except (OSError, http.client.HTTPException, ValueError, LookupError, TypeError) as error:
            raise ApiError(
                f"{method} {path}: no valid answer from {url.netloc}: {error}"
            ) from None
        finally:
            if self._kept is None:
                connection.close()
