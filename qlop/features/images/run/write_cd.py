"""Write the CD from which cloud-init reads the settings of a VM."""

import io
import json
from collections.abc import Iterable, Sequence


def with_name_servers(
    files: Iterable[tuple[str, str]], servers: Sequence[str]
) -> Iterable[tuple[str, str]]:
    """Return the files with ``servers``, unless they have their own. PVE's drive does the same."""
    found = dict(files)
    network = json.loads(found["network-config"])
    if servers and all(part["type"] != "nameserver" for part in network["config"]):
        network["config"].append({"type": "nameserver", "address": [*servers]})
    return {**found, "network-config": json.dumps(network)}.items()


def cd_bytes(files: Iterable[tuple[str, str]]) -> bytes:
    """Return an ISO file with the label ``cidata`` that has these names and texts."""
    from pycdlib.pycdlib import PyCdlib  # noqa: PLC0415 - its import would delay every command

    cd, written = PyCdlib(), io.BytesIO()
    cd.new(vol_ident="cidata", joliet=3, rock_ridge="1.09")
    for number, (name, text) in enumerate(files):
        data = text.encode()
        cd.add_fp(
            io.BytesIO(data), len(data), f"/FILE{number}.;1", rr_name=name, joliet_path=f"/{name}"
        )
    cd.write_fp(written)
    cd.close()
    return written.getvalue()
