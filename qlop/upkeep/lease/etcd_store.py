"""Keep the lease in one key of etcd, through the JSON form of its API (etcd 3.4 and newer).

etcd's own expiring leases are not used, so the rules for a takeover are the same as in PVE.
"""

import asyncio
import json
import ssl
from base64 import b64decode, b64encode
from collections import deque
from contextlib import suppress
from http import HTTPStatus

from qlop.adapters.settings.high_availability import EtcdSettings
from qlop.adapters.system import http_client
from qlop.adapters.system.tls import client_context
from qlop.model.cluster.privileges import LEASE_FREE, LEASE_HELD
from qlop.ports import ErrorKind, Json, LeaseEntry, PortError

HTTP = http_client.Client(timeout_s=3, bytes_max=64 * 1024)
"""If a member hangs, the others must be asked before the lease expires."""
_COMPACT = (
    "; compact it and set --auto-compaction-retention, see docs/standby.md#the-lease-in-etcd"
)


class EtcdStore:
    """A ``LeaseStore`` in etcd. The digest is the revision of the key, 0 if it does not exist."""

    def __init__(self, settings: EtcdSettings) -> None:
        self._settings = settings
        self._members = deque(settings.endpoints)
        self._key = b64encode(settings.key.encode()).decode()
        self._context: ssl.SSLContext | None = None
        self._login: dict[str, str] = {}

    async def read(self) -> LeaseEntry:
        """Return the lease from the first member that has a quorum."""
        errors: list[str] = []
        for _ in range(len(self._members)):
            try:
                return _entry_in(await self._call("kv/range", {"key": self._key}))
            except PortError as error:
                errors.append(str(error))
                await self.choose_server()
        raise PortError(ErrorKind.TRANSIENT, "; ".join(sorted(set(errors))))

    async def write(self, text: str, digest: str) -> bool:
        """Write a text. Return False if the digest is not the current one."""
        same: Json = {"key": self._key, "target": "MOD", "result": "EQUAL", "mod_revision": digest}
        put: Json = {"request_put": {"key": self._key, "value": b64encode(text.encode()).decode()}}
        answer = await self._call("kv/txn", {"compare": [same], "success": [put]})
        return answer.get("succeeded") is True

    def why_unavailable(self, _: PortError) -> str:
        """Return nothing: with etcd in its settings, qlop never works without the lease."""
        return ""

    async def choose_server(self) -> None:
        """Use the next member. The certificates are read again, because they may be renewed."""
        self._members.rotate(-1)
        self._context, self._login = None, {}

    async def _call(self, path: str, sent: Json) -> dict[str, Json]:
        user, password = self._settings.user, self._settings.password
        if password is not None and not self._login:
            account: Json = {"name": user, "password": password.get_secret_value()}
            answer = await self._post("auth/authenticate", account)
            self._login = {"Authorization": str(answer.get("token"))}
        return await self._post(path, sent)

    async def _post(self, path: str, sent: Json) -> dict[str, Json]:
        member = self._members[0]
        if self._context is None:
            self._context = await asyncio.to_thread(_context_for, self._settings)
        url = f"{member.url}/v3/{path}"
        try:
            answer = await HTTP.send(
                "POST",
                url,
                tls=self._context,
                headers=self._login,
                body=sent,
                addresses=self._settings.addresses,
            )
        except http_client.UntrustedError:
            reason = "has a certificate that is not trusted; check etcd.ca_file"
        except http_client.HttpError:
            reason = "does not answer, or does not accept etcd.cert_file"
        else:
            found = _object_in(answer.body)
            if answer.status == HTTPStatus.OK and "header" in found:
                return found
            text = found.get("message") or answer.body.decode(errors="replace").strip()
            reason = f"answers with the status {answer.status}: {text!r:.160}"
            if "database space exceeded" in reason:
                reason += _COMPACT
        raise PortError(ErrorKind.TRANSIENT, f"etcd at {member.authority} {reason}")


def _context_for(settings: EtcdSettings) -> ssl.SSLContext:
    files = "etcd.ca_file"
    try:
        context = client_context(settings.ca_file)
        if settings.cert_file is not None:
            files = "etcd.cert_file or etcd.key_file"
            context.load_cert_chain(settings.cert_file, settings.key_file, password="")
    except OSError as error:
        raise PortError(ErrorKind.INVALID, f"{files} can't be used: {error.strerror}") from None
    return context


def _object_in(body: bytes) -> dict[str, Json]:
    with suppress(ValueError, RecursionError):
        if isinstance(found := json.loads(body), dict):
            return found
    return {}


def _entry_in(answer: dict[str, Json]) -> LeaseEntry:
    """Return the lease. A missing key is not free: it may be deleted while its holder acts."""
    match answer.get("kvs"):
        case None:
            return LeaseEntry(text="no holder yet", digest="0")
        case [{"mod_revision": str() as revision, "value": str() as value}]:
            with suppress(ValueError):
                if (text := b64decode(value).decode()).startswith((LEASE_HELD, LEASE_FREE)):
                    return LeaseEntry(text=text, digest=revision)
        case _:
            pass
    raise PortError(ErrorKind.INVALID, "etcd.key contains other data; choose an unused key")
