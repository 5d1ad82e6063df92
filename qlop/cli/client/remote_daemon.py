"""Reach a daemon on another machine over HTTPS, with a token that can only read.

No proxy is used and no redirect is followed, so the token goes only to the given address.
"""

import asyncio
import ssl
import time
from dataclasses import field
from http import HTTPStatus
from pathlib import Path
from typing import Final, override

from qlop.adapters.secrets import secret_file
from qlop.adapters.secrets.secret_file import SecretFile
from qlop.adapters.system import http_client
from qlop.cli.client import daemon_access
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.model.value_class import value_class

ANSWER_BYTES_MAX: Final = 256 * 1024**2
"""Enough for the plan of ten thousand guests."""
TURN_S: Final = 600.0
"""How long a request waits while the daemon makes the plans of other pipelines."""
TURN_POLL_S: Final = 0.5
CHECK_URL: Final = "Check --url. `qlop token --list` on the daemon's machine shows the address."


@value_class
class RemoteDaemon:
    """The port of a daemon, with the token for it."""

    url: str
    token: str = field(repr=False)
    tls: ssl.SSLContext

    @override
    def __str__(self) -> str:
        return self.url

    def request(self, line: str, body: bytes, timeout_s: float) -> tuple[int, bytes]:
        """Return the status and body of an answer, as ``local_socket.request`` does.

        Without an answer, the status is 503, because the daemon may only restart.

        Raises:
            CommandError: if the address, the certificate or the token is wrong.
        """
        deadline = time.monotonic() + TURN_S
        status, content = self._request_once(line, body, timeout_s)
        if status == HTTPStatus.TOO_MANY_REQUESTS:
            terminal.show_note("Waiting until the daemon has finished another plan.")
        while status == HTTPStatus.TOO_MANY_REQUESTS and time.monotonic() < deadline:
            time.sleep(TURN_POLL_S)
            status, content = self._request_once(line, body, timeout_s)
        return status, content

    def _request_once(self, line: str, body: bytes, timeout_s: float) -> tuple[int, bytes]:
        method, target = line.split()
        sending = http_client.Client(timeout_s=timeout_s, bytes_max=ANSWER_BYTES_MAX).send(
            method,
            f"{self.url}{target}&right=read",
            tls=self.tls,
            headers={"Authorization": f"Bearer {self.token}"},
            body=body or None,
        )
        try:
            answer = asyncio.run(sending)
        except http_client.UntrustedError as error:
            raise CommandError(
                f"The certificate of {self} is not trusted: {error}",
                "Give the daemon's certificate or its CA with --ca-file. The name in --url must be"
                " in that certificate.",
            ) from None
        except http_client.HttpError as error:
            return HTTPStatus.SERVICE_UNAVAILABLE, f"{self} does not answer: {error}".encode()
        if answer.status == HTTPStatus.UNAUTHORIZED:
            remedy = "On the daemon's machine, create one with `qlop token NAME`."
            raise CommandError(f"{self} refuses the token.", remedy)
        if answer.content_type in {"application/json", "text/plain"}:
            return answer.status, answer.body
        # A reverse proxy sends a page of its own while the daemon restarts.
        return answer.status, f"The answer of {self} is not from qlop: {answer.status}".encode()


def at(url: str, token_file: Path, ca_file: Path | None) -> RemoteDaemon:
    """Return the daemon at an address.

    Raises:
        CommandError: if the address or a file is invalid.
    """
    url = daemon_access.checked_url(url)
    tls = daemon_access.tls(ca_file)
    if not token_file.exists():  # The name may be the token itself, so no log gets it.
        raise CommandError(
            "The file of --token-file or QLOP_TOKEN_FILE was not found.",
            "Give the name of a file, not the token. In GitLab, the variable needs the type File.",
        )
    # CI systems choose the mode of the file, and protect its directory.
    secret = secret_file.read(SecretFile(path=token_file, name="the token", is_credential=True))
    if secret.refusal:
        raise CommandError(secret.refusal, "Write the output of `qlop token NAME` to this file.")
    return RemoteDaemon(url=url, token=secret.text, tls=tls)
