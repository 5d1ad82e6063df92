"""Read the command line."""

import argparse
import os
import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from ipaddress import IPv4Address, IPv4Interface
from pathlib import Path
from urllib.parse import urlsplit

NAME = "qlop-accept"
"""The name of the user, of the pool, and of the storage for images."""
VMIDS, ADDRESSES = 12, 8
"""How many of each a run needs."""
_WITH_BACKUPS = 8
"""At most so many guests get a backup in the checks of each storage, and in the other checks."""
_DEBIAN = "https://cloud.debian.org/images/cloud/trixie/latest"


@dataclass(frozen=True, kw_only=True)
class Options:
    """The options of a run. `_parser` describes them."""

    endpoints: list[str]
    token_id: str
    token_file: Path | None
    ca_file: Path | None
    fingerprints: list[str]
    storages: list[str]
    backup_storage: str | None
    backups_stay: bool
    bridge: str
    vlan: int | None
    address: IPv4Interface | None
    gateway: IPv4Address | None
    test_bridge: str | None
    first_vmid: int
    only: list[str]
    guest_type: str | None
    skip_images: bool
    image: str
    checksum: str
    jobs: bool
    restore_deleted: bool
    trust_token: bool
    disturb_nodes: bool
    power_off: str | None
    power_on: str | None
    clean: str | None
    yes: bool
    patience: int
    qlop: str
    tiny: Path | None
    directory: Path

    @property
    def vmids(self) -> range:
        """Return the VMIDs of the run. One with a backup that stays is not used again."""
        more = _WITH_BACKUPS * (len(self.storages) + 1) if self.backups_stay else 0
        return range(self.first_vmid, self.first_vmid + VMIDS + more)

    @property
    def for_copies(self) -> range:
        """Return the VMIDs of test copies. The usual ones may have backups of adopted guests."""
        return self.vmids[-2:] if self.backups_stay else self.vmids[2:4]


def parse(words: Sequence[str], checks: Sequence[str]) -> Options:
    """Return the options. After a mistake, print it and exit with 2."""
    parser = _parser(checks)
    given = Options(**vars(parser.parse_args(words)))
    if bool(given.power_off) != bool(given.power_on):
        parser.error("--power-off and --power-on need each other")
    if any(one and "{node}" not in one for one in (given.power_off, given.power_on)):
        parser.error("--power-off and --power-on need {node}, for the name of the node")
    if given.power_off and not given.disturb_nodes:
        parser.error("--power-off needs --disturb-nodes")
    if given.backups_stay and not given.backup_storage:
        parser.error("--backups-stay needs --backup-storage")
    if given.test_bridge == given.bridge:
        parser.error("--test-bridge needs another bridge than --bridge")
    if len(set(given.storages)) < len(given.storages):
        parser.error("name each --storage only once")
    if given.gateway and not (given.address and given.gateway in given.address.network):
        parser.error("--gateway needs an --address in the same network")
    if given.address:
        first, network = int(given.address.ip), given.address.network
        taken = (network.network_address, network.broadcast_address, given.gateway)
        if any(one and first <= int(one) < first + ADDRESSES for one in taken):
            parser.error(f"--address is the first of {ADDRESSES} free ones, as in 10.0.0.200/24")
    return replace(given, jobs=True, restore_deleted=True) if given.disturb_nodes else given


def _endpoint(text: str) -> str:
    url = urlsplit(text if "://" in text else f"https://{text}")
    if url.scheme != "https" or not url.hostname or url.username:
        raise argparse.ArgumentTypeError("write a node as https://HOST:8006")
    return f"https://{url.netloc}{'' if url.port else ':8006'}"


def _like(pattern: str, example: str) -> Callable[[str], str]:
    def text(given: str) -> str:
        if not re.fullmatch(pattern, given, re.ASCII):
            raise argparse.ArgumentTypeError(f"invalid value. Write it like {example}")
        return given

    return text


def _between(low: int, high: int) -> Callable[[str], int]:
    def number(given: str) -> int:
        if not given.isdecimal() or not low <= int(given) <= high:
            raise argparse.ArgumentTypeError(f"write a number from {low} to {high}")
        return int(given)

    return number


def _path(text: str) -> Path:
    return Path(text).expanduser().absolute()


def _parser(checks: Sequence[str]) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="scripts/accept",
        usage="%(prog)s NODE --storage NAME --bridge NAME [--token-file FILE] [OPTION...]",
        description="Prove the installed qlop on your cluster, with tiny guests. Without"
        " --token-file, it only prints the commands that create its token.",
        epilog=f"Checks: {' '.join(checks)}. Exit codes: 0 all checks that ran have passed,"
        " 1 a check has failed, 2 nothing ran, 3 something could not be removed, 130 interrupted.",
        allow_abbrev=False,
    )
    name = _like(r"[A-Za-z][\w.-]*", "local-lvm or vmbr0")
    state = Path(os.environ.get("XDG_STATE_HOME") or Path.home() / ".local/state") / NAME
    # fmt: off
    add = parser.add_argument_group("cluster").add_argument
    add("endpoints", metavar="NODE", nargs="+", type=_endpoint, help="HOST or https://HOST:8006; the guests begin on the first")
    add("--token-file", metavar="FILE", type=_path, help="file with the secret of the token")
    add("--token-id", metavar="ID", type=_like(r"[\w.-]+@[\w.-]+![\w.-]+", "'USER@REALM!TOKEN'"), default=f"{NAME}@pve!run", help="default: %(default)s")
    add("--ca-file", metavar="FILE", type=_path, help="a copy of /etc/pve/pve-root-ca.pem")
    add("--fingerprint", metavar="SHA256", dest="fingerprints", action="append", default=[], type=_like(r"([0-9A-Fa-f]{2}:?){32}", "AB:CD:…, with 32 pairs"), help="instead of --ca-file; one for each NODE")
    add("--storage", metavar="NAME", dest="storages", action="append", required=True, type=name, help="a storage for disks; repeat it to test several")
    add("--backup-storage", metavar="NAME", type=name, help="a storage for backups")
    add("--backups-stay", action="store_true", help="for a backup server that does not let PVE delete backups; the run then takes more VMIDs, and lists the backups for you to delete")
    add("--first-vmid", metavar="N", type=_between(100, 999_999_900), default=900_000, help=f"the first of {VMIDS} unused VMIDs; default: %(default)s")
    add = parser.add_argument_group("network").add_argument
    add("--bridge", metavar="NAME", required=True, type=name, help="a bridge that connects the nodes")
    add("--vlan", metavar="TAG", type=_between(1, 4094), help="the VLAN of all guests")
    add("--address", metavar="IP/BITS", type=IPv4Interface, help=f"the first of {ADDRESSES} free addresses that this machine reaches; health checks need them")
    add("--gateway", metavar="IP", type=IPv4Address, help="the gateway of these addresses")
    add("--test-bridge", metavar="NAME", type=name, help="a bridge without ports and address on the first node, for the restore test")
    add = parser.add_argument_group("choice of checks").add_argument
    add("--only", metavar="CHECK", action="extend", nargs="+", choices=checks, default=[], help="run only these checks")
    add("--guest-type", choices=("vm", "container"), help="check only this type of guest; the guest that reads the data is always a VM")
    add("--skip-images", action="store_true", help="leave out the slow boots of a real cloud image")
    add("--image", metavar="URL", default=f"{_DEBIAN}/debian-13-generic-amd64.qcow2", help="the cloud image; default: Debian 13")
    add("--checksum", metavar="URL", default=f"{_DEBIAN}/SHA512SUMS", help="its checksum, or the file that has it")
    add("--jobs", action="store_true", help="let the token manage the jobs of PVE; it can then change all jobs and the firewall, and delete everything on the backup storage")
    add("--restore-deleted", action="store_true", help="also restore deleted guests; the token can then back up and restore all guests")
    add("--disturb-nodes", action="store_true", help="also drain and reboot a node, and use HA and the firewall; includes the last two; only without other guests")
    add("--power-off", metavar="COMMAND", help="cuts the power of {node}")
    add("--power-on", metavar="COMMAND", help="switches {node} on; must do no harm if it is on")
    add = parser.add_argument_group("other").add_argument
    add("--yes", action="store_true", help="do not ask")
    add("--clean", metavar="RUN", nargs="?", const="", type=_like(r"(accept-[0-9a-f]{6})?", "accept-1a2b3c"), help="only remove what the last run, or this run, has left")
    add("--trust-token", action="store_true", help="run although the token can change other guests or their data")
    add("--patience", metavar="N", type=_between(1, 100), default=1, help="wait N times as long, on a slow cluster")
    add("--qlop", metavar="PROGRAM", default="qlop", help="the qlop to test; default: the one in PATH")
    add("--tiny", metavar="DIR", type=_path, help="the tiny guests, if they were built on another machine")
    add("--directory", metavar="DIR", type=_path, default=state, help=f"for results and logs; default: ~/.local/state/{NAME}")
    # fmt: on
    return parser
