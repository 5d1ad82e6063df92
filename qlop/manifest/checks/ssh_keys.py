"""Check that the public SSH keys of a service reach its guests."""

import base64
import re
from collections.abc import Iterator

from qlop.manifest.inherit.resolve import ValueOrigins
from qlop.manifest.schema.service import ServiceSpec
from qlop.manifest.schema.values.pve_limits import SSH_KEY_PATTERN
from qlop.model.messages.finding import Finding


def check_ssh_keys(origins: ValueOrigins, spec: ServiceSpec) -> Iterator[Finding]:
    """Yield the findings. An existing container does not use its keys, so it gets no error."""
    for name, part, report in (
        ("cloudInit", spec.cloud_init, origins.error),
        ("container", spec.container, origins.warning),
    ):
        for position, line in enumerate((part and part.ssh_keys) or ()):
            at = (name, "sshKeys", position)
            if not is_whole(line):
                message = "the SSH key is incomplete or damaged, so PVE refuses it"
                yield report(at, "malformed", message, "copy the whole line of the .pub file")
            elif name == "cloudInit" and re.search(r"^(?:(?! #).)*(?::\s|:$| #.* AAAA)", line):
                message = "PVE writes this key into YAML unquoted, so cloud-init can't read it"
                yield origins.warning(at, "malformed", message, "remove ':' and '#' beside spaces")


def is_whole(line: str) -> bool:
    """Return whether a key has its type and more fields, each as long as it says (RFC 4251)."""
    found = re.fullmatch(SSH_KEY_PATTERN, line)
    kind, data = found.groups() if found else ("", "")
    try:
        rest = base64.b64decode(data)
    except ValueError:
        return False
    fields = []
    while rest and (end := 4 + int.from_bytes(rest[:4])) <= len(rest):
        fields.append(rest[4:end])
        rest = rest[end:]
    return not rest and len(fields) > 1 + (kind != "ssh-ed25519") and fields[0] == kind.encode()
