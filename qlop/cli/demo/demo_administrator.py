"""Do the steps that qlop leaves to an administrator when a site is new."""

import re
import subprocess
import sys
from base64 import b64encode
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey

from qlop.model.privileges import LEASE_FREE, LEASE_MAP, LEASE_MAPPING

if TYPE_CHECKING:
    from pvesim.core.engine import World

_VPN_KEY = "vpn-key"
_PUBLIC_KEY = re.compile(rb'(localSecret: vpn-key\}\s+publicKey: ")[^"]+')
_HOST = re.compile(rb"(host: \w+)\.queenlatifa\.\w+")


def prepare_cluster(world: "World") -> None:
    """Create the mapping for the lease, and switch on the firewall of the cluster."""
    world.mappings["dir"] = {LEASE_MAPPING: {"map": LEASE_MAP, "description": LEASE_FREE}}
    world.firewall["cluster"] = {"enable": "1"}


def adapt_manifests(manifests: Path, secrets: Path) -> None:
    """Give a copy of the example its own VPN key, and names that a browser finds without DNS."""
    key = X25519PrivateKey.generate()
    secrets.mkdir(mode=0o700, exist_ok=True)
    (secrets / _VPN_KEY).touch(mode=0o600)
    (secrets / _VPN_KEY).write_bytes(b64encode(key.private_bytes_raw()))
    public = b64encode(key.public_key().public_bytes_raw())
    for file in manifests.rglob("*.yaml"):
        before = file.read_bytes()
        after = _PUBLIC_KEY.sub(rb"\g<1>" + public, _HOST.sub(rb"\1.localhost", before))
        if after != before:
            file.chmod(0o644)
            file.write_bytes(after)


def approve(ids: Sequence[str], settings: Path, environment: Mapping[str, str]) -> bool:
    """Run ``qlop approve``, and return whether it has succeeded."""
    options = ("--config", str(settings), "--reason", "the start of the demo")
    command = [sys.executable, "-m", "qlop", "approve", *ids, *options]
    done = subprocess.run(command, env=environment, capture_output=True, check=False)  # noqa: S603  # our own program
    return done.returncode == 0
