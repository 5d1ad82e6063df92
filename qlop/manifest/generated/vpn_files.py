"""Generate the files of a VPN gateway. ``guest_programs/vpn.py`` applies them."""

from collections.abc import Iterator, Mapping
from hashlib import sha256
from ipaddress import IPv4Network

from qlop.manifest.convert import secrets
from qlop.manifest.generated import packages
from qlop.manifest.schema.secrets import FileSecret
from qlop.model.features import gateways
from qlop.model.features.files import NEW_FILE, DesiredFile
from qlop.model.features.gateways import Vpn

_UNIT = f"""\
[Unit]
Description=WireGuard gateway of qlop
After=network.target nftables.service

[Service]
ExecStart={" ".join(packages.command_of("vpn", "run"))}
# Without the program, no access would end.
ExecStopPost=-/bin/ip link delete qlop-vpn
Restart=always
RestartSec=3

[Install]
WantedBy=multi-user.target
"""


def files(vpn: Vpn, key: FileSecret, secret_files: Mapping[str, bytes]) -> Iterator[DesiredFile]:
    """Yield the files in the order in which they are written."""
    # A new key has a new name. So the old key stays in use until the new list is approved.
    key_path = f"{packages.FOLDER}/vpn-{sha256(vpn.public_key.encode()).hexdigest()[:8]}.key"
    yield packages.packages("vpn", ["iproute2", "nftables", "python3", "wireguard-tools"])
    yield from packages.program("vpn")
    yield DesiredFile(
        path=key_path,
        content=f"{secrets.placeholder(key, secret_files)}\n",
        secrets=(secrets.reference_of(key),),
        mode="0600",
        check=packages.command_of("vpn", "check-key", NEW_FILE, vpn.public_key),
    )
    yield DesiredFile(
        path=gateways.RULES_PATH,
        content=_rules(vpn),
        check=("nft", "-c", "-f", NEW_FILE),
    )
    yield DesiredFile(
        path=gateways.LIST_PATH,
        content=_settings(vpn, key_path) + "".join(map(gateways.line_of, vpn.peers)),
        mode=gateways.LIST_MODE,
        apply=packages.command_of("vpn", "apply"),
    )
    yield packages.unit("qlop-vpn.service", _UNIT)
    yield packages.started("vpn")


def _settings(vpn: Vpn, key_path: str) -> str:
    subnet = IPv4Network(vpn.subnet)
    return f"""\
public-key {vpn.public_key}
key-file {key_path}
port {vpn.port}
address {subnet[1]}/{subnet.prefixlen}
"""


def _rules(vpn: Vpn) -> str:
    """Return the firewall of the gateway. A peer can change its own routes, but not these rules."""
    return f"""\
table inet qlop_vpn
flush table inet qlop_vpn
table inet qlop_vpn {{
  chain input {{
    type filter hook input priority filter
    iifname "qlop-vpn" meta l4proto != icmp drop
  }}
  chain forward {{
    type filter hook forward priority filter; policy drop
    iifname "qlop-vpn" oifname != "qlop-vpn" ip daddr {{ {", ".join(vpn.routes)} }} accept
    oifname "qlop-vpn" ct state established,related accept
  }}
  chain postrouting {{
    type nat hook postrouting priority srcnat
    iifname "qlop-vpn" {"masquerade" if vpn.has_nat else "accept"}
  }}
}}
"""
