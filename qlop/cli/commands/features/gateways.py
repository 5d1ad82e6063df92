"""The commands of the VPN and of the web application firewall."""

import asyncio
import io
import re
import sys
from base64 import b64decode, b64encode
from collections.abc import Mapping
from ipaddress import IPv4Network
from itertools import islice
from pathlib import Path
from typing import Annotated

import typer

from qlop.cli import options
from qlop.cli.client import daemon_client
from qlop.cli.commands.installation import secret
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.model.features.gateways import KEY_PATTERN, Vpn

# ``qlop vpn``: create keys and peers, print their configuration, and show who was seen.

VpnName = Annotated[str, typer.Argument(metavar="VPN", help="Name of the Vpn document.")]
PeerName = Annotated[
    str, typer.Argument(metavar="PEER", help="Name of the device. With several VPNs: `VPN/NAME`.")
]
PublicKey = Annotated[str | None, typer.Option(help="The key that the device has created itself.")]
Qr = Annotated[bool, typer.Option("--qr", help="Show a QR code for the WireGuard app of a phone.")]

_ON_DEVICE = "THE-PRIVATE-KEY-OF-THIS-DEVICE"
_BLACK_BACKGROUND, _RESET = "\x1b[97;40m", "\x1b[0m"


def application() -> typer.Typer:
    """Return ``qlop vpn`` with its subcommands."""
    app = typer.Typer(help="Set up the peers of a VPN, and show them.", no_args_is_help=True)
    for command in (peers, new_key, new_peer):
        app.command()(command)
    app.command("config")(show_config)
    return app


def peers(
    *,
    config: options.Config = None,
    overrides: options.Overrides = None,
    as_json: options.Json = False,
) -> int:
    """Show who has access, and when each peer was seen last."""
    reply = daemon_client.ask(options.socket_of(config, overrides), "vpn")
    if reply is None:
        raise CommandError("The daemon is not running.", "in the gateway, run `wg show`")
    return daemon_client.show(reply, as_json=as_json)


def new_key(
    name: VpnName, directory: options.Directory = None, *, config: options.Config = None
) -> int:
    """Create the key of a gateway as an encrypted secret, and print the lines for its manifest."""
    public = _create_key(options.manifests_of(directory, config, None), f"{name}-key")
    terminal.show_note(f"Add these lines to the spec of Vpn {name}:")
    terminal.show_text(f'  key: {{secret: {name}-key}}\n  publicKey: "{public}"\n')
    return 0


def new_peer(
    name: PeerName,
    directory: options.Directory = None,
    *,
    public_key: PublicKey = None,
    config: options.Config = None,
) -> int:
    """Print the three lines of a new peer, with a free address.

    A peer is a device that may connect. Add the lines to `peers` of the Vpn document. Without
    `--public-key`, the command creates a key for the device, and saves it as an encrypted secret.
    """
    root = options.manifests_of(directory, config, None)
    chosen, _, name = name.rpartition("/")
    if not re.fullmatch(r"[a-z](?:[a-z0-9-]{0,38}[a-z0-9])?", name):
        raise typer.BadParameter("the name of a peer has up to 40 lowercase letters, digits and -")
    if public_key is not None and not re.fullmatch(KEY_PATTERN, public_key):
        raise typer.BadParameter("a public key has 44 characters, and the last one is =")
    chosen, vpn, _files = _read(root, chosen)
    for peer in vpn.peers:
        if peer.name == name or peer.public_key == public_key:
            raise CommandError(f"Peer {peer.name} already has this name or key.")
    used = {peer.address for peer in vpn.peers}
    addresses = map(str, islice(IPv4Network(vpn.subnet).hosts(), 1, None))
    address = next((one for one in addresses if one not in used), None)
    if address is None:
        raise CommandError(f"{vpn.subnet} has no free address.", "remove an expired peer")
    public_key = public_key or _create_key(root, f"{chosen}.{name}")
    terminal.show_note(
        f"Add these lines to the peers of Vpn {chosen}:"
        if vpn.peers
        else f"In Vpn {chosen}, change `peers: []` to `peers:`, and add these lines below it:"
    )
    terminal.show_text(
        f'    - name: {name}\n      address: {address}\n      publicKey: "{public_key}"\n'
    )
    return 0


def show_config(
    name: PeerName,
    directory: options.Directory = None,
    *,
    qr: Qr = False,
    key_file: secret.KeyFile = None,
    config: options.Config = None,
) -> int:
    """Print the WireGuard configuration of a peer, for its device.

    If the private key of the peer is saved as a secret, the configuration contains that key.
    """
    from qlop.features.gateways.show.vpn import device_config

    chosen, _, name = name.rpartition("/")
    chosen, vpn, files = _read(options.manifests_of(directory, config, None), chosen)
    peer = next((one for one in vpn.peers if one.name == name), None)
    if peer is None:
        raise CommandError(f"Vpn {chosen} has no peer {name}.", f"run `qlop vpn new-peer {name}`")
    private, stored = _ON_DEVICE, f"{chosen}.{name}"
    if stored in files:
        private = secret.decrypted(stored, files[stored], key_file, config)
        if not re.fullmatch(KEY_PATTERN, private) or _public_key(private) != peer.public_key:
            message = f"Secret {stored} does not belong to the publicKey of {name}."
            raise CommandError(message, "delete the file of this secret, or correct publicKey")
        terminal.show_note("This contains a private key. Give it to one device only.")
    elif qr:
        message = f"A QR code needs the private key, and secrets/{stored}.age does not exist."
        raise CommandError(
            message, "run the command without --qr, and enter the values in the app"
        )
    text = device_config(vpn, peer, private)
    sys.stdout.write(_qr_code(text) if qr else text)
    return 0


def _read(root: Path, chosen: str) -> tuple[str, Vpn, Mapping[str, bytes]]:
    """Return the name and settings of the chosen or only VPN, and the encrypted secrets."""
    from qlop.cycle.controller.manifests import reader_process

    desired = asyncio.run(reader_process.read_once(root)).desired
    if desired is None:
        raise CommandError("The manifests have errors.", f"run `qlop validate {root}`")
    found = [
        (name, one.vpn)
        for name, one in desired.services.items()
        if one.vpn and chosen in {"", name}
    ]
    if not found:
        raise CommandError(f"Vpn {chosen or 'document'} not found in {root}.")
    if len(found) > 1:
        raise CommandError("The manifests have several VPNs.", f"write {found[0][0]}/NAME")
    return *found[0], desired.secrets


def _create_key(root: Path, name: str) -> str:
    """Store a new private key as a secret, and return its public key."""
    from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey

    private = b64encode(X25519PrivateKey.generate().private_bytes_raw()).decode()
    terminal.show_note(f"Wrote {secret.store_new(root, name, private)}.")
    return _public_key(private)


def _public_key(private: str) -> str:
    from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey

    key = X25519PrivateKey.from_private_bytes(b64decode(private))
    return b64encode(key.public_key().public_bytes_raw()).decode()


def _qr_code(text: str) -> str:
    """Return a QR code with its own colors, so that it also works on a light terminal."""
    import segno

    drawn = io.StringIO()
    try:
        segno.make_qr(text, error="L").terminal(drawn, compact=True)
    except segno.DataOverflowError:
        raise CommandError("The VPN has too many routes for a QR code.", "omit --qr") from None
    return "".join(f"{_BLACK_BACKGROUND}{row}{_RESET}\n" for row in drawn.getvalue().splitlines())


# ``qlop waf``: show the findings of the web application firewalls.


def waf(
    *,
    config: options.Config = None,
    overrides: options.Overrides = None,
    as_json: options.Json = False,
) -> int:
    """Show which requests the web application firewall blocks, or would block."""
    reply = daemon_client.ask(options.socket_of(config, overrides), "waf")
    if reply is None:
        raise CommandError(
            "The daemon is not running.", "in the balancer, run `journalctl -u qlop-waf`"
        )
    return daemon_client.show(reply, as_json=as_json)
