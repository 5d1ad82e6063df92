"""Decide which requests over the network are allowed.

Health and metrics are open to all. The webhook of the git server checks its own secret. If there is any token, all other pages require one, also for
requests from this machine. They may come from a reverse proxy, and qlop can't see the difference.
Without any token, only requests from this machine are allowed.

The port for HTTPS has none of these exceptions.
"""

import base64
import hmac
import ipaddress
from collections.abc import Mapping, Sequence
from enum import Enum
from hashlib import sha256
from typing import Final

from qlop.adapters.system.paths import STANDBY_ROUTE
from qlop.model.value_class import value_class

OPEN_PATHS = frozenset({"/healthz", "/readyz", "/cluster-ok", "/metrics"})
_FORWARDED = ("Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Real-IP")
_LOCAL_NAMES = frozenset({"localhost", "127.0.0.1", "::1"})


class Right(Enum):
    """The rights of a caller."""

    READ = "read"
    """Read all pages."""
    OPERATE = "operate"
    """Also request a cycle. Callers with a name can give orders, too."""


@value_class
class Token:
    """The hash of a token, its right, and the name of the person or program that uses it."""

    name: str
    right: Right
    digest: bytes


@value_class
class Caller:
    """The sender of a request, and its right. Without a ``name`` it can't give orders."""

    right: Right
    name: str = ""
    uses_socket: bool = False


class Refusal(Enum):
    """Why a request is refused."""

    TOKEN_NEEDED = "token needed"  # noqa: S105  # not a secret
    FORBIDDEN = "forbidden"


def digest_of(token: str) -> bytes:
    """Return the hash of a token. It needs no salt, because tokens are random."""
    return sha256(token.encode(errors="surrogatepass")).digest()


def decide(
    *,
    method: str,
    path: str,
    peer: str,
    listen: str,
    headers: Mapping[str, str],
    tokens: Sequence[Token] | None,
) -> Caller | Refusal:
    """Return the sender of a request, or why the request is refused.

    ``peer`` and ``listen`` are the addresses of the sender and of this server. ``tokens`` are the
    valid tokens, None if tokens are not in use. ``headers`` ignores upper and lower case.
    """
    if _is_from_other_site(method, headers):
        return Refusal.FORBIDDEN
    if path in OPEN_PATHS:
        return Caller(right=Right.READ)
    if path in {WEBHOOK_PATH, STANDBY_ROUTE}:  # Each checks a secret of its own.
        return Caller(right=Right.OPERATE)
    if tokens is not None:
        return _caller(headers.get("Authorization", ""), tokens) or Refusal.TOKEN_NEEDED
    is_direct = _is_loopback(peer) and not any(name in headers for name in _FORWARDED)
    if is_direct and _host_of(headers.get("Host", "")) in _LOCAL_NAMES | {listen}:
        return Caller(right=Right.OPERATE)
    return Refusal.FORBIDDEN


def decide_by_token(
    *, method: str, headers: Mapping[str, str], tokens: Sequence[Token] | None
) -> Caller | Refusal:
    """Return the owner of the token. No path and no sender is allowed without one."""
    if _is_from_other_site(method, headers):
        return Refusal.FORBIDDEN
    return _caller(headers.get("Authorization", ""), tokens or ()) or Refusal.TOKEN_NEEDED


def _is_from_other_site(method: str, headers: Mapping[str, str]) -> bool:
    """Return whether a page of another site sends the request from a browser.

    It would have the rights of the browser's user. Links to this server are allowed.
    """
    follows_link = method == "GET" and headers.get("Sec-Fetch-Mode") == "navigate"
    if not follows_link and headers.get("Sec-Fetch-Site", "none") not in {"none", "same-origin"}:
        return True
    # Over plain HTTP, browsers send no Sec-Fetch-Site. They add a stored Basic password to the form
    # of any site, but never a Bearer token. Each of their POST requests has an Origin.
    has_bearer = headers.get("Authorization", "").lower().startswith("bearer ")
    return method not in {"GET", "HEAD"} and "Origin" in headers and not has_bearer


def _caller(authorization: str, tokens: Sequence[Token]) -> Caller | None:
    """Return the owner of the token in a request.

    All tokens are compared, so the response time does not depend on which one matches.
    """
    scheme, _, token_text = authorization.partition(" ")
    if scheme.lower() == "basic":
        try:
            decoded = base64.b64decode(token_text, validate=True).decode()
        except ValueError:
            return None
        token_text = decoded.partition(":")[2]
    elif scheme.lower() != "bearer":
        return None
    digest = digest_of(token_text.strip())
    found = [token for token in tokens if hmac.compare_digest(token.digest, digest)]
    return Caller(right=found[0].right, name=found[0].name) if found else None


def _is_loopback(peer: str) -> bool:
    try:
        address = ipaddress.ip_address(peer)
    except ValueError:
        return False
    mapped = getattr(address, "ipv4_mapped", None)
    return bool((mapped or address).is_loopback)


def _host_of(host: str) -> str:
    """Return the name in a ``Host`` header, without port and brackets."""
    if host.startswith("["):
        return host[1:].partition("]")[0]
    return host.partition(":")[0]


# Check the requests that a git server sends after a push.
#
# Such a request can only start a fetch. Its content is not used.

WEBHOOK_PATH: Final = "/webhook/git"
BODY_BYTES_MAX: Final = 4 * 1024**2
"""Servers describe all commits of a push, but at most a few dozen."""

_SIGNATURES: Final = (
    "X-Forgejo-Signature",
    "X-Gitea-Signature",
    "X-Gogs-Signature",
    "X-Hub-Signature-256",
)
_GITLAB_TOKEN: Final = "X-Gitlab-Token"  # noqa: S105 - the name of a header


def is_authentic(secret: str, headers: Mapping[str, str], body: bytes) -> bool:
    """Return whether the sender knows ``secret``. ``headers`` ignores upper and lower case.

    Forgejo, Gitea and GitHub sign the body. GitLab sends the secret itself.
    """
    token = headers.get(_GITLAB_TOKEN)
    if token is not None:
        return hmac.compare_digest(token.encode(errors="surrogatepass"), secret.encode())
    expected = hmac.new(secret.encode(), body, sha256).hexdigest().encode()
    given = [headers[name].removeprefix("sha256=") for name in _SIGNATURES if name in headers]
    return bool(given) and all(
        hmac.compare_digest(text.encode(errors="surrogatepass"), expected) for text in given
    )
