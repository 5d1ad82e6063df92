"""cloud-init finds its files on the CD."""

import io

import pytest
from pycdlib.pycdlib import PyCdlib

from qlop.features.images.run.write_cd import cd_bytes


@pytest.mark.parametrize("names", ["rr_path", "joliet_path"])
@pytest.mark.parametrize("text", ["#cloud-config\nname: Ñ\n", ""])
def test_cd_has_the_label_and_the_long_names(names, text):
    cd, read = PyCdlib(), io.BytesIO()

    cd.open_fp(io.BytesIO(cd_bytes([("user-data", "x"), ("network-config", text)])))

    cd.get_file_from_iso_fp(read, **{names: "/network-config"})
    assert read.getvalue().decode() == text
    assert cd.pvd.volume_identifier.strip() == b"cidata"
