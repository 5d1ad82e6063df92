"""The settings with which qlop reaches the API, nodes and guests."""

import json
from datetime import timedelta
from pathlib import Path
from typing import Annotated

from pydantic import (
    BeforeValidator,
    Field,
    SecretStr,
    model_validator,
)

from qlop.adapters.settings.values import (
    Endpoint,
    Fingerprint,
    HostsSection,
    Section,
    Span,
    TokenId,
    split_list,
)


class ApiSettings(HostsSection):
    """How qlop reaches the API of Proxmox VE.

    Without ``ca_file`` and ``fingerprints``, qlop trusts the CAs of the system. Certificates are
    always verified.
    """

    endpoints: Annotated[tuple[Endpoint, ...], BeforeValidator(split_list)] = Field(min_length=1)
    """API endpoints of the nodes, each as `https://HOST:8006`. If one is down or has no quorum, qlop uses the next one."""
    token_id: TokenId
    """The API token, `USER@REALM!TOKEN`."""
    token_secret: SecretStr
    """Secret of the token. Not allowed in the settings file: use the variable, `token_secret_file`, the systemd credential `api-token`, or a file `api-token` beside the settings file."""
    token_secret_file: Path | None = None
    """File with the secret on one line. Other users must not be able to read it."""
    ca_file: Path | None = None
    """CA certificate of the cluster: a copy of `/etc/pve/pve-root-ca.pem`."""
    fingerprints: Annotated[tuple[Fingerprint, ...], BeforeValidator(split_list)] = ()
    """SHA-256 fingerprints of the nodes' certificates, instead of `ca_file`."""
    timeout: Span = timedelta(seconds=30)
    """Timeout of an API call. PVE's own timeout for other nodes is 30s."""


class SshSettings(HostsSection):
    """An optional [SSH key](ssh-key.md), with which qlop notices every change in PVE sooner."""

    hosts: Annotated[tuple[str, ...], BeforeValidator(split_list)] = ()
    """Nodes to connect to. Default: the hosts of `api.endpoints`."""
    port: int = Field(default=22, ge=1, le=65535)
    """SSH port of the nodes."""
    user: str = "qlop-read"
    """User on the nodes."""
    key_file: Path
    """The private key."""
    known_hosts: Path
    """File with the host keys of the nodes. qlop does not connect to a node whose key is not in this file."""


class NodeSshSettings(SshSettings):
    """An SSH key that can only run qlop's script for the [maintenance of nodes](nodes.md#the-ssh-key)."""

    user: str = "root"
    """User on the nodes."""


class GuestSshSettings(Section):
    """How qlop logs in to guests with SSH, to run commands there."""

    port: int = Field(default=22, ge=1, le=65535)
    """SSH port of the guests."""
    user: str = "qlop"
    """User in the guests."""
    key_file: Path
    """The private key, without a passphrase."""
    known_hosts: Path
    """File with the host keys of the guests. qlop does not log in to guests without a key here."""


class ProbeSshSettings(Section):
    """How to log in to the SSH servers from which firewall rules are probed."""

    user: str = "qlop"
    """User on the SSH servers from which qlop tests firewall rules. The user needs port forwarding, but no shell."""
    key_file: Path
    """The private key, without a passphrase."""
    known_hosts: Path
    """File with the host keys of these servers."""


class SimulatedNetworkSettings(Section):
    """How to reach simulated guests. With this setting, no check reaches a real machine."""

    socket: Path
    """Unix socket of the simulator, for health checks and probes."""
    address: str
    """Address of qlop in the simulated network."""

    @model_validator(mode="before")
    @classmethod
    def _from_text(cls, value: object) -> object:
        if not isinstance(value, str):
            return value
        try:
            return json.loads(value)
        except ValueError:
            raise ValueError('write JSON: {"socket": "PATH", "address": "ADDRESS"}') from None


class DumpSettings(Section):
    """How to test database dumps, and how to reach them on other machines."""

    key_file: Path
    """File with the private age key that belongs to `recipients.test` in the DatabaseDump manifests. Other users must not be able to read it."""
    sftp_key_file: Path | None = None
    """SSH key for destinations with `sftp`. Default: `guest_ssh.key_file`."""
    sftp_known_hosts: Path | None = None
    """File with the host keys of these destinations. Default: `guest_ssh.known_hosts`."""
