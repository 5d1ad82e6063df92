"""Send records to the standby, encrypted with a key that both daemons derive from one secret.

The daemon's port has no TLS. Each answer is bound to its request, so an old one can't be replayed.
"""

import hmac
import os
from collections.abc import Callable
from dataclasses import dataclass
from http import HTTPStatus
from typing import Final

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import ChaCha20Poly1305
from pydantic import BaseModel, Field

from qlop.adapters.journal.replica import Batch
from qlop.adapters.settings.high_availability import StandbySettings
from qlop.adapters.system import http_client
from qlop.adapters.system.paths import STANDBY_ROUTE

HTTP: Final = http_client.Client(timeout_s=3, bytes_max=8192)
"""If the standby fails, one change waits for this time limit. The later ones do not wait."""
_NONCE_BYTES: Final = 12


class Update(BaseModel):
    """What the active daemon sends. ``tokens`` are the ids of its API token and the standby's."""

    process: str
    tokens: tuple[str, str]
    batches: dict[str, Batch]
    state: dict[str, str] = Field(default_factory=dict)
    """The changed state files."""


class Receipt(BaseModel):
    """The position of each file of the standby, and why it could not take over."""

    positions: dict[str, str] = Field(default_factory=dict)
    problem: str = ""
    has_manifests: bool = False
    """It has fetched a commit."""
    state: dict[str, str] | None = None
    """The digests of its state files. None if it has not stored the update."""


@dataclass(frozen=True, slots=True)
class PeerLink:
    """The connection between both daemons."""

    settings: StandbySettings

    async def send(self, update: Update) -> Receipt:
        """Return the answer of the standby, or a receipt that says why there is none."""
        sent = self._sealed(update, b"")
        url = f"http://{self.settings.peer.authority}{STANDBY_ROUTE}"
        try:
            answer = await HTTP.send("POST", url, body=sent, addresses=self.settings.addresses)
            if answer.status == HTTPStatus.FORBIDDEN:
                return Receipt(problem="its standby.lease_token_secret or its version differs")
            return Receipt.model_validate_json(self._opened(answer.body, sent[:_NONCE_BYTES]))
        except http_client.HttpError:
            return Receipt(problem="it does not answer")
        except InvalidTag, ValueError:
            return Receipt(problem="the program at this address is not a standby")

    def answer(self, body: bytes, receive: Callable[[Update], Receipt]) -> bytes | None:
        """Return the answer to a request, None if the other daemon has not sent it."""
        try:
            update = Update.model_validate_json(self._opened(body, b""))
        except InvalidTag, ValueError:
            return None
        return self._sealed(receive(update), body[:_NONCE_BYTES])

    def _sealed(self, message: BaseModel, request: bytes) -> bytes:
        nonce = os.urandom(_NONCE_BYTES)
        return nonce + self._cipher().encrypt(nonce, message.model_dump_json().encode(), request)

    def _opened(self, body: bytes, request: bytes) -> bytes:
        return self._cipher().decrypt(body[:_NONCE_BYTES], body[_NONCE_BYTES:], request)

    def _cipher(self) -> ChaCha20Poly1305:
        secret = self.settings.lease_token_secret.get_secret_value().encode()
        return ChaCha20Poly1305(hmac.digest(secret, b"qlop standby 1", "sha256"))
