"""List the secret settings, and find their files."""

import os
from dataclasses import replace
from pathlib import Path
from typing import Final

from qlop.adapters.secrets.secret_file import SecretFile
from qlop.model.value_class import value_class


@value_class
class Secret:
    """A secret setting, and the systemd credential that may contain it.

    If ``is_beside_settings``, a file with the name of the credential beside the settings file is
    used too.
    """

    path: str
    credential: str
    is_beside_settings: bool = False
    has_lines: bool = False
    only_with: str = ""
    """The setting without which the secret has no use. No file is searched then."""

    def file(self, path: Path) -> SecretFile:
        """Return ``path`` as the file of this secret."""
        return SecretFile(path=path, name=self.path, has_lines=self.has_lines)


AGE_KEY: Final = Secret(
    path="secrets.key", credential="age-key", is_beside_settings=True, has_lines=True
)
SECRETS: Final = (
    AGE_KEY,
    Secret(path="notify.urls", credential="notify-urls", is_beside_settings=True, has_lines=True),
    Secret(path="api.token_secret", credential="api-token", is_beside_settings=True),
    Secret(
        path="standby.lease_token_secret",
        credential="lease-token",
        is_beside_settings=True,
        only_with="standby.peer",
    ),
    Secret(
        path="etcd.password",
        credential="etcd-password",
        is_beside_settings=True,
        only_with="etcd.endpoints",
    ),
    Secret(path="web.token", credential="web-token"),
    Secret(path="uptime_kuma.url", credential="uptime-kuma-url", is_beside_settings=True),
    Secret(
        path="uptime_kuma.alive_url", credential="uptime-kuma-alive-url", is_beside_settings=True
    ),
    Secret(path="git.token", credential="git-token", is_beside_settings=True, only_with="git.url"),
    Secret(
        path="git.webhook_secret",
        credential="git-webhook-secret",
        is_beside_settings=True,
        only_with="git.url",
    ),
    Secret(
        path="git.comments_token",
        credential="git-comments-token",
        is_beside_settings=True,
        only_with="git.url",
    ),
)


def find_file(secret: Secret, settings: Path, credentials: str | None) -> SecretFile | None:
    """Return the credential of a secret, or its file beside ``settings``. None if both are missing.

    The unit passes only a line break for an optional file that does not exist.
    """
    if credentials and (path := Path(credentials, secret.credential)).exists():
        return replace(secret.file(path), is_credential=True) if path.stat().st_size > 1 else None
    path = settings.with_name(secret.credential)
    exists = os.path.exists(path)  # noqa: PTH110 - never raises an error
    return secret.file(path) if secret.is_beside_settings and exists else None
