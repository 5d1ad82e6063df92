"""Write the CD from which cloud-init reads the settings of a VM."""

import io
from collections.abc import Iterable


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
