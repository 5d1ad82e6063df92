"""Define the options of ``qlop new``."""

from dataclasses import dataclass
from typing import Annotated

import typer

DEFAULT_IMAGE = "debian-13"
NONE = "none"


def _option(name: str, metavar: str, text: str) -> object:
    return typer.Option(name, metavar=metavar, help=text, show_default=False)


@dataclass(frozen=True, slots=True, kw_only=True)
class Wishes:
    """What a person has chosen for the guest. qlop chooses what is empty."""

    container: Annotated[
        bool, typer.Option("--container", help="A container instead of a VM.")
    ] = False
    image: Annotated[
        str, _option("--image", "NAME", f"The system, by its short name; else {DEFAULT_IMAGE}.")
    ] = ""
    template: Annotated[
        str, _option("--template", "NAME", "Clone this Template, or this template in PVE.")
    ] = ""
    profile: Annotated[
        list[str] | None,
        _option("--profile", "NAME", "Inherit from this profile. May be given several times."),
    ] = None
    cores: Annotated[
        int | None, _option("--cores", "NUMBER", "Processor cores; else 2, or what is inherited.")
    ] = None
    memory: Annotated[str, _option("--memory", "SIZE", "Memory, such as 4GiB.")] = ""
    disk: Annotated[str, _option("--disk", "SIZE", "Size of the disk, such as 50GiB.")] = ""
    storage: Annotated[
        str, _option("--storage", "NAME", "Storage of the disk; else one without the backups.")
    ] = ""
    backup: Annotated[
        str, _option("--backup", "STORAGE", "Back up to this storage each night, or `none`.")
    ] = ""
    bridge: Annotated[
        str, _option("--bridge", "NAME", "The bridge; else the one that most guests use.")
    ] = ""
    vlan: Annotated[int | None, _option("--vlan", "TAG", "VLAN tag.")] = None
    address: Annotated[
        str,
        _option(
            "--address",
            "ADDRESS",
            "`dhcp`, an address such as 192.0.2.20/24, or `free` for one that no manifest, guest"
            " or node has. Without a terminal, the default is `dhcp`.",
        ),
    ] = ""
    gateway: Annotated[
        str, _option("--gateway", "ADDRESS", "The gateway; else that of its neighbours.")
    ] = ""
    user: Annotated[str, _option("--user", "NAME", "VM: the user that gets the SSH key.")] = ""
    ssh_key: Annotated[
        str,
        _option("--ssh-key", "FILE", "Public SSH keys, or `none`; else ~/.ssh/id_*.pub."),
    ] = ""
