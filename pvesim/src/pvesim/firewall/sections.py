"""Find the sections of the firewall files, and check their digests.

``World.firewall`` has the options under a scope (``cluster``, ``node/pve1``, ``guest/100``), and
entries by name under ``groups/SCOPE``, ``ipset/SCOPE``, ``aliases/SCOPE`` and
``members/SCOPE/SET``. Each entry is a JSON object.
"""

import hashlib
import json
from collections.abc import Sequence

from pvesim.core.call import Call
from pvesim.core.engine import World
from pvesim.messages import ApiError, Row
from pvesim.outside import Json

CLUSTER = "cluster"


def scope_of(call: Call) -> str:
    """Return the file that a call is about."""
    if "vmid" in call.params:
        return f"guest/{call.vmid}"
    return f"node/{call.node}" if call.route.template.startswith("/nodes/") else CLUSTER


def entries(world: World, section: str) -> dict[str, Row]:
    """Return the entries of a section, sorted by name."""
    stored = world.firewall.get(section, {})
    return {name: json.loads(stored[name]) for name in sorted(stored)}


def store(world: World, section: str, name: str, entry: Row) -> None:
    """Write an entry, without its empty values."""
    kept = {key: value for key, value in entry.items() if value}
    world.firewall.setdefault(section, {})[name] = json.dumps(kept)


def home_of(world: World, kind: str, scope: str, reference: str) -> tuple[str, str] | None:
    """Return the scope and name of the set or alias that a rule names. ``None``: not found."""
    place, _, name = reference.lstrip("+").lower().rpartition("/")
    for home in {"guest": [scope], "dc": [CLUSTER]}.get(place, [scope, CLUSTER]):
        if name in world.firewall.get(f"{kind}/{home}", {}):
            return home, name
    return None


def digest(rows: Sequence[Row]) -> str:
    """Return the digest of a list."""
    text = "".join(f"{key}:{row[key]}\n" for row in rows for key in sorted(row) if key != "errors")
    return hashlib.sha1(text.encode(), usedforsecurity=False).hexdigest()


def with_digest(rows: Sequence[Row]) -> list[Json]:
    """Return a list as PVE answers it."""
    found = digest(rows)
    return [{**row, "digest": found} for row in rows]


def check_digest(call: Call, rows: Sequence[Row]) -> None:
    """Refuse a call that has the digest of another version of the list."""
    if call.text("digest") not in {"", digest(rows)}:
        raise ApiError("detected modified configuration - file changed by other user? Try again.")
