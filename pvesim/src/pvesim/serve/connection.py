"""Describe how to connect to a served cluster, also for common clients."""

from collections.abc import Mapping
from dataclasses import asdict, dataclass, field
from typing import Any
from urllib.parse import urlsplit


@dataclass(frozen=True, slots=True, kw_only=True)
class Connection:
    """The addresses, the certificate and the API token of a served cluster.

    ``endpoints`` has one address for each node. ``ca_file`` is the certificate of the cluster.
    ``ca_bundle`` also has the certificates that this machine trusts. ``control`` is the address
    for the commands of ``pvesim do``. It answers even if all nodes are down.
    """

    endpoints: tuple[str, ...]
    ca_file: str
    ca_bundle: str
    fingerprint: str
    token_id: str
    token_file: str
    token_secret: str = field(repr=False)
    control: str
    mirror: str = ""
    """The address of the simulated mirror. ``/HOST/PATH`` there is the file of that URL."""

    @classmethod
    def of(cls, document: Mapping[str, Any]) -> Connection:
        """Return the connection in ``document``.

        Raises:
            TypeError: if the document has other fields.
        """
        return cls(**{**document, "endpoints": tuple(document["endpoints"])})

    def document(self) -> dict[str, Any]:
        """Return the connection as a document for JSON."""
        return asdict(self)

    @property
    def host(self) -> str:
        """Return the host of the first node."""
        return urlsplit(self.endpoints[0]).hostname or ""

    @property
    def port(self) -> int:
        """Return the port of the first node."""
        return urlsplit(self.endpoints[0]).port or 0

    @property
    def headers(self) -> dict[str, str]:
        """Return the HTTP headers that authenticate a request."""
        return {"Authorization": f"PVEAPIToken={self.token_id}={self.token_secret}"}

    @property
    def proxmoxer(self) -> dict[str, Any]:
        """Return the arguments of ``proxmoxer.ProxmoxAPI``."""
        user, _, name = self.token_id.partition("!")
        return {
            "host": self.host,
            "port": self.port,
            "user": user,
            "token_name": name,
            "token_value": self.token_secret,
            "verify_ssl": self.ca_file,
        }

    def environment(self) -> dict[str, str]:
        """Return the environment variables that common clients read."""
        user, _, name = self.token_id.partition("!")
        first = self.endpoints[0]
        return {
            # Terraform and OpenTofu, provider bpg/proxmox
            "PROXMOX_VE_ENDPOINT": f"{first}/",
            "PROXMOX_VE_API_TOKEN": f"{self.token_id}={self.token_secret}",
            # Terraform and OpenTofu, provider Telmate/proxmox
            "PM_API_URL": f"{first}/api2/json",
            "PM_API_TOKEN_ID": self.token_id,
            "PM_API_TOKEN_SECRET": self.token_secret,
            # Ansible, collection community.proxmox
            "PROXMOX_HOST": self.host,
            "PROXMOX_PORT": str(self.port),
            "PROXMOX_USER": user,
            "PROXMOX_TOKEN_ID": name,
            "PROXMOX_TOKEN_SECRET": self.token_secret,
            "PROXMOX_VALIDATE_CERTS": "true",
            # prometheus-pve-exporter
            "PVE_USER": user,
            "PVE_TOKEN_NAME": name,
            "PVE_TOKEN_VALUE": self.token_secret,
            # The certificates that OpenSSL, Go and requests trust
            "SSL_CERT_FILE": self.ca_bundle,
            "REQUESTS_CA_BUNDLE": self.ca_bundle,
        }
