"""cloud-init finds its files on the CD."""

import io
import json

import pytest
from pycdlib.pycdlib import PyCdlib

from qlop.features.images.run.transfers import cd_bytes, with_name_servers


@pytest.mark.parametrize("names", ["rr_path", "joliet_path"])
@pytest.mark.parametrize("text", ["#cloud-config\nname: Ñ\n", ""])
def test_cd_has_the_label_and_the_long_names(names, text):
    cd, read = PyCdlib(), io.BytesIO()

    cd.open_fp(io.BytesIO(cd_bytes([("user-data", "x"), ("network-config", text)])))

    cd.get_file_from_iso_fp(read, **{names: "/network-config"})
    assert read.getvalue().decode() == text
    assert cd.pvd.volume_identifier.strip() == b"cidata"


@pytest.mark.parametrize(
    ("own", "expected"),
    [([], ["192.0.2.53"]), ([{"type": "nameserver", "address": ["10.0.0.2"]}], ["10.0.0.2"])],
)
def test_cd_has_the_name_servers_of_the_node_unless_it_has_its_own(own, expected):
    network = json.dumps({"version": 1, "config": [{"type": "physical"}, *own]})

    files = dict(
        with_name_servers([("user-data", "x"), ("network-config", network)], ["192.0.2.53"])
    )

    assert files["user-data"] == "x"
    assert json.loads(files["network-config"])["config"][1:] == [
        {"type": "nameserver", "address": expected}
    ]
