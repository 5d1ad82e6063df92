"""Handle the variables and the entry point of containers, also those from an OCI image.

It follows ``restore_oci_archive`` (pve-container, ``PVE/LXC/Create.pm``) and ``PVE/LXC/Config.pm``.
"""

import re

from pvesim.core.call import Call
from pvesim.guests import drives
from pvesim.messages import Row, bad_parameters
from pvesim.storage import files

OCI_ARCHIVE = b"oci-archive:"
"""The content of a pulled image begins with this. Its reference follows."""

_HIDDEN_SINCE = (9, 2, 22)
"""The oldest node that can have ``delete_read_restricted_options`` (pve-container 6.1.16)."""
_OPTIONS = ("entrypoint", "env")
_UNKNOWN = "property is not defined in schema and the schema does not allow additional properties"


def stored(call: Call, given: dict[str, str]) -> dict[str, str]:
    """Return options as PVE reads them from its file: a character for each byte, no space at the end.

    Raises:
        ApiError: 400 before PVE 9, and for a line break.
    """
    found = dict(given)
    for key in filter(given.__contains__, _OPTIONS):
        value = given[key]
        if files.version(call) < [9]:
            raise bad_parameters({key: _UNKNOWN})
        if re.search(r"[\x0a-\x0f]", value):
            raise bad_parameters({key: "value does not match the regex pattern"})
        if max(value) > "\xff":  # Perl writes all other texts in Latin-1.
            value = value.encode().decode("latin-1")
        found[key] = "\0".join(line.rstrip(" \t") for line in value.split("\0"))
    return found


def readable(call: Call, row: Row) -> Row:
    """Return the options, without ``env`` if the caller may not change it. Older nodes refuse all."""
    needed = f"/vms/{call.vmid}", "VM.Config.Options"
    if call.world.nodes[call.node].release >= _HIDDEN_SINCE and not call.may(*needed):
        return {key: value for key, value in row.items() if key != "env"}
    if "env" in row:
        call.demand(*needed)
    return row


def with_image(config: dict[str, str], archive: bytes) -> dict[str, str]:
    """Return the options of a new container. Those of an OCI image replace the caller's."""
    if not archive.startswith(OCI_ARCHIVE):
        return config
    tag = archive.decode().rpartition(":")[2]
    nics = (key for key in drives.numbered(config, "net") if "host-managed" not in config[key])
    return {
        **config,
        **{key: f"{config[key]},host-managed=1" for key in nics},
        "cmode": "console",
        "entrypoint": "docker-entrypoint.sh serve",
        "env": f"PATH=/usr/local/bin:/usr/bin:/bin\0APP_VERSION={tag}",
        "lxc.signal.halt": "SIGTERM",
    }
