"""Check the requests that a git server sends after a push.

Such a request can only start a fetch. Its content is not used.
"""

import hmac
from collections.abc import Mapping
from hashlib import sha256
from typing import Final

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
