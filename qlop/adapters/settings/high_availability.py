"""The settings for several daemons of one cluster."""

from pathlib import Path
from typing import Annotated

from pydantic import (
    BeforeValidator,
    Field,
    SecretStr,
)

from qlop.adapters.settings.values import EtcdEndpoint, HostsSection, Listen, TokenId, split_list


class StandbySettings(HostsSection):
    """The other daemon of a [hot standby](standby.md)."""

    peer: Listen
    """`HOST:PORT` of the other daemon, as in its `web.listen`."""
    peer_token_id: TokenId
    """`api.token_id` of the other daemon. The active daemon sets this token to expired, so that the other daemon can't change the cluster."""
    lease_token_id: TokenId
    """The API token with which both daemons hold the lease. It needs `User.Modify`, so it [can replace all tokens of its user](standby.md#the-privilege)."""
    lease_token_secret: SecretStr
    """Secret of this token. Not allowed in the settings file: use the variable, `lease_token_secret_file`, the systemd credential `lease-token`, or a file `lease-token` beside the settings file."""
    lease_token_secret_file: Path | None = None
    """File with this secret on one line. Other users must not be able to read it."""


class EtcdSettings(HostsSection):
    """An etcd cluster for the lease, instead of the directory mapping in PVE."""

    endpoints: Annotated[tuple[EtcdEndpoint, ...], BeforeValidator(split_list)] = Field(
        min_length=1
    )
    """Members of an etcd cluster [for the lease](standby.md#the-lease-in-etcd), each as `https://HOST:2379`."""
    key: str = Field(min_length=1)
    """Key of the lease, such as `/qlop/hospital`. Each PVE cluster needs its own."""
    ca_file: Path | None = None
    """CA certificate of etcd, if this machine does not already trust that CA."""
    cert_file: Path | None = None
    """Client certificate, if etcd requires one."""
    key_file: Path | None = None
    """Private key of this certificate, without a passphrase."""
    user: str = "qlop"
    """User in etcd. Only used with a password."""
    password: SecretStr | None = None
    """Password of the user. Not allowed in the settings file: use the variable, `password_file`, the systemd credential `etcd-password`, or a file `etcd-password` beside the settings file."""
    password_file: Path | None = None
    """File with the password on one line. Other users must not be able to read it."""
