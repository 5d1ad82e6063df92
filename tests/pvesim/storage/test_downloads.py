"""Downloads come from the simulated mirror, and end as they do in PVE."""

import hashlib
from dataclasses import replace

import pytest

from pvesim import cluster_spec
from pvesim.accidents import mirror_commands
from pvesim.cluster_spec import GIB, MirrorFileSpec
from pvesim.core.software import Os
from pvesim.http import mirror_server
from pvesim.lab import Lab

STORAGE, URL = "/nodes/pve1/storage/local", "https://files.example/a.img"
VOLUME = ("local:import/a.qcow2", "pve1")


@pytest.fixture
def lab():
    return Lab(replace(cluster_spec.hospital(), mirror=[MirrorFileSpec(url=URL, text="one")]))


def download(lab, url=URL, text="one"):
    form = {"content": "import", "filename": "a.qcow2", "url": url}
    if text:
        form |= {"checksum-algorithm": "md5", "checksum": hashlib.md5(text.encode()).hexdigest()}
    return lab.exit_of(lab.must("POST", f"{STORAGE}/download-url", **form))


def test_image_has_a_system_without_an_agent(lab):
    assert download(lab) == "OK"

    image = lab.cluster.world.volumes[VOLUME]
    assert (image.software.os, image.size_bytes) == (Os.PLAIN, 3 * GIB)


def test_existing_file_is_only_compared(lab):
    download(lab)
    mirror_commands.command(lab.cluster, ["files.example", "down"])

    assert download(lab) == "OK"
    assert download(lab, text="two").endswith(", aborting")
    assert download(lab, text="").startswith("refusing to override existing file")


@pytest.mark.parametrize(
    ("fault", "error"),
    [
        ("down", "Connection refused"),
        ("missing", "exit code 8"),
        ("corrupt", "checksum mismatch"),
        ("publish", "checksum mismatch"),
    ],
)
def test_failed_download_leaves_no_file(lab, fault, error):
    mirror_commands.command(lab.cluster, ["a.img", fault])

    assert error in download(lab)
    assert VOLUME not in lab.cluster.world.volumes


def test_download_fails_on_a_full_storage(lab):
    lab.by_hand("storage local fill 99.9%")

    assert "No space left on device" in download(lab)


def test_unknown_url_has_a_file(lab):
    assert download(lab, "https://other.example/b", text="") == "OK"


@pytest.mark.real
def test_loopback_is_fetched_only_while_the_mirror_is_served(lab):
    with mirror_server.served(lab.cluster.mirror):
        url = f"{lab.cluster.mirror.address}/files.example/a.img"
        assert "mismatch" in download(lab, url, text="two")

    assert "Connection refused" in download(lab, url)


def test_archive_of_the_index_is_downloaded(lab):
    name = lab.get("/nodes/pve1/aplinfo")[0]["template"]

    lab.do("POST", "/nodes/pve1/aplinfo", storage="local", template=name)

    assert (f"local:vztmpl/{name}", "pve1") in lab.cluster.world.volumes
    assert lab.call("POST", "/nodes/pve1/aplinfo", storage="local", template="x").status == 400


def test_oci_image_is_pulled_once(lab):
    form = {"reference": "registry.example:5000/lib/app:1.0"}
    lab.do("POST", f"{STORAGE}/oci-registry-pull", **form)

    again = lab.call("POST", f"{STORAGE}/oci-registry-pull", **form)

    assert again.reason == "refusing to override existing file 'app_1.0.tar'"
