"""The settings for the repository of the manifests, and for clusters that share it."""

import re
from datetime import timedelta
from pathlib import Path
from typing import Annotated
from urllib.parse import urlsplit

from pydantic import (
    BeforeValidator,
    Field,
    SecretStr,
    model_validator,
)

from qlop.adapters.settings.values import Section, Span, split_list

FLEET_NAME = r"[a-z0-9][a-z0-9-]{0,62}"
_SCP_URL = re.compile(r"[A-Za-z0-9._-]+@[A-Za-z0-9.-]+:[^\s]+")
"""The short form of SSH: ``git@host:path``."""
REF_NAME = re.compile(
    r"(?![-./]|.*(\.\.|//|@\{|\.lock(/|$)))[^ ~^:?*\[\\\x00-\x1f\x7f\ud800-\udfff]{1,1000}(?<![/.])"
)
"""The rule of ``git check-ref-format``. Git would read other names as options or patterns."""
OWNER_AND_NAME = 2
"""The names in the address of a repository. There may be others before them."""
SPACE = 0x20
"""Smaller codes are control characters."""


def _parse_git_url(value: object) -> object:
    """Accept HTTPS, SSH and an absolute path. The other ways to reach a repository are not safe."""
    if not isinstance(value, str):
        return value
    if value.startswith("/") or (_SCP_URL.fullmatch(value) and "://" not in value):
        return value
    parts = urlsplit(value)
    if parts.scheme not in {"https", "ssh"} or not parts.hostname:
        raise ValueError(
            f"{parts.scheme or 'this'} is not a valid way to reach a repository; write"
            " https://HOST/PATH, ssh://USER@HOST/PATH or /PATH"
        )
    if parts.password or (parts.scheme == "https" and parts.username):
        raise ValueError(
            "the URL must not contain a user or password, because others can read it;"
            " set git.user and git.token_file"
        )
    return value


def _parse_web_address(value: object) -> object:
    if not isinstance(value, str):
        return value
    parts = urlsplit(value.removesuffix("/").removesuffix(".git"))
    names = [name for name in parts.path.split("/") if name]
    if (
        parts.scheme != "https"
        or not parts.hostname
        or parts.username
        or len(names) < OWNER_AND_NAME
    ):
        raise ValueError(
            f"{value!r} is not the address of a repository; write https://HOST/OWNER/NAME"
        )
    return parts.geturl()


def _parse_ref(value: object) -> object:
    if isinstance(value, str) and not REF_NAME.fullmatch(value):
        raise ValueError(f"{value!r} is not a valid name of a branch or tag")
    return value


def _parse_directory(value: object) -> object:
    """Return a path inside a repository in its shortest form."""
    if not isinstance(value, str):
        return value
    parts = [part for part in value.split("/") if part not in {"", "."}]
    if value.startswith("/") or ".." in parts or any(ord(letter) < SPACE for letter in value):
        raise ValueError(f"{value!r} is not a directory in the repository; write desired-state")
    return "/".join(parts)


FleetName = Annotated[str, Field(pattern=f"^{FLEET_NAME}$")]
GitUrl = Annotated[str, BeforeValidator(_parse_git_url)]
GitRef = Annotated[str, BeforeValidator(_parse_ref)]
GitDirectory = Annotated[str, BeforeValidator(_parse_directory)]


class GitSettings(Section):
    """A git repository with the manifests, instead of `desired_state`."""

    url: GitUrl
    """The repository: `https://HOST/PATH`, `ssh://USER@HOST/PATH`, `USER@HOST:PATH`, or a path on this machine."""
    branch: GitRef = "main"
    """The branch to follow."""
    tag: GitRef | None = None
    """The tag to follow, instead of a branch."""
    path: GitDirectory | None = None
    """Directory of the manifests in the repository. Default: the whole repository."""
    interval: Span = timedelta(minutes=1)
    """How often to ask for new commits. A webhook is faster."""
    user: str = "git"
    """User for HTTPS. With a token, most servers accept any user name."""
    token: SecretStr | None = None
    """Token for HTTPS, with the right to read. Not allowed in the settings file: use the variable, `token_file`, or the systemd credential `git-token`."""
    token_file: Path | None = None
    """File with the token on one line. Other users must not be able to read it."""
    ca_file: Path | None = None
    """CA certificate of the git server, if this machine does not already trust that CA."""
    key_file: Path | None = None
    """Private key for SSH, without a passphrase."""
    known_hosts: Path | None = None
    """File with the host key of the server. Required for SSH."""
    signers: Path | None = None
    """File with the keys of people who may sign commits (`man ssh-keygen`, ALLOWED SIGNERS). If set, commits without a valid signature are refused."""
    webhook_secret: SecretStr | None = None
    """Secret of the webhook `/webhook/git`. Not allowed in the settings file: use the variable, `webhook_secret_file`, or the systemd credential `git-webhook-secret`."""
    webhook_secret_file: Path | None = None
    """File with this secret on one line. Other users must not be able to read it."""

    comments_url: Annotated[str, BeforeValidator(_parse_web_address)] | None = None
    """Address of the repository in a browser, `https://HOST/OWNER/NAME`, on Forgejo or Gitea. If set, qlop comments on pull requests."""
    comments_token: SecretStr | None = None
    """Token that may read the repository and write comments. Not allowed in the settings file: use the variable, `comments_token_file`, or the systemd credential `git-comments-token`."""
    comments_token_file: Path | None = None
    """File with this token on one line. Other users must not be able to read it."""

    @property
    def is_ssh(self) -> bool:
        """Return whether the repository is reached over SSH."""
        return not self.url.startswith(("/", "https:"))

    @property
    def ref(self) -> str:
        """Return the full name of the branch or tag."""
        return f"refs/tags/{self.tag}" if self.tag else f"refs/heads/{self.branch}"

    @property
    def ref_text(self) -> str:
        """Return the branch or tag for messages."""
        return f"tag {self.tag}" if self.tag else f"branch {self.branch}"

    @model_validator(mode="after")
    def _is_complete(self) -> GitSettings:
        if self.is_ssh and (self.key_file is None or self.known_hosts is None):
            raise ValueError("for SSH, set git.key_file and git.known_hosts")
        if self.comments_url is not None and self.comments_token is None:
            raise ValueError("for comments, set git.comments_token_file")
        return self


class KeepSettings(Section):
    """Whether the daemon may write changes from PVE into the manifests."""

    write: bool = False
    """Let the daemon push to the branch of `git.url`. Without git, it edits the files in `desired_state`."""
    wait: Span = timedelta(minutes=3)
    """With `changes.byHand: keep`: how long a guest must stay unchanged before qlop writes. Edits within this time make one commit."""


class FleetSettings(Section):
    """This cluster among [many that share a repository](standby.md#many-clusters)."""

    name: FleetName
    """Name of this cluster in the [fleet](standby.md#many-clusters), in lower case."""
    after: Annotated[tuple[FleetName, ...], BeforeValidator(split_list)] = ()
    """The clusters that get each commit before this cluster (the previous ring). This cluster uses a commit only after the commit has passed in all of them."""
    soak: Span = timedelta(minutes=15)
    """How long a commit must work in this cluster before qlop reports it as passed."""
    reports_url: GitUrl
    """The git repository to which all clusters push their reports. SSH uses `git.known_hosts`. HTTPS uses `git.token`, on the same server."""
    key_file: Path
    """Private SSH key of this cluster, without a passphrase. qlop uses the key to sign the reports, and to log in to their repository."""
    signers: Path
    """File with one line for each cluster: its name, and its public key."""

    @model_validator(mode="after")
    def _is_not_after_itself(self) -> FleetSettings:
        if self.name in self.after:
            raise ValueError(f"{self.name} would wait for itself; remove it from fleet.after")
        return self
