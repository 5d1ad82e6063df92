"""The checksum of a download is found in the formats of the publishers."""

import hashlib
import subprocess

import pytest

from pvesim.cluster_spec import MirrorFileSpec
from pvesim.core.mirror import Mirror
from qlop.features.images.run.checksum_file import BYTES_MAX, checksum_in, read_checksum
from qlop.ports import PortError
from tests import virtual_time
from tests.simulated.mirrors import SimMirrors

A, B, LONG = "a1" * 32, "b2" * 32, "c3" * 64
SIGNED = f"""-----BEGIN PGP SIGNED MESSAGE-----
Hash: SHA256

# a.img: 123 bytes
SHA256 (a.img) = {A}
-----BEGIN PGP SIGNATURE-----

iQIzBAEBCAAdFiEE
-----END PGP SIGNATURE-----
"""


@pytest.mark.parametrize(
    "text",
    [
        f"{B}  b.img\n{A}  a.img\n{B}  a.img.xz\n{B}  extra.img",
        f"{A} *a.img\r\n{B} *b.img\r\n",
        f"{A.upper()}  ./a.img",
        f"{B}  arm/a.img\n{A}  x86/a.img",
        f"{A}  /build/a.img",
        f"MD5 (a.img) = {A[:32]}\nSHA256 (a.img) = {A}",
        f"SHA2-256(a.img)= {A}",
        SIGNED,
        f"{A}\n",
    ],
)
def test_checksum_is_found(text):
    assert checksum_in(text, "/os/x86/a.img") == f"sha256:{A}"


@pytest.mark.parametrize("option", ["--text", "--binary", "--tag"])
def test_list_of_sha256sum_is_read(tmp_path, option):
    names = ["a.img", "os/a.img", "a b (1).img", "a\\b.img", "./c.img"]
    (tmp_path / "os").mkdir()
    for name in names:
        (tmp_path / name).write_text(name)
    text = subprocess.check_output(["sha256sum", option, *names], cwd=tmp_path, text=True)

    for name in names:
        found = checksum_in(text, f"/os/{name.removeprefix('./')}", "/os/SHA256SUMS")
        assert found == f"sha256:{hashlib.sha256(name.encode()).hexdigest()}", name


def test_longer_checksum_is_preferred():
    assert checksum_in(f"{A}  a.img\n{LONG}  a.img", "/a.img") == f"sha512:{LONG}"


@pytest.mark.parametrize(
    "text",
    ["", "<html>", f"{A}  b.img", f"{A}\n{B}", f"{A}  a.img\n{B}  a.img", f"{A[:40]}  a.img"],
)
def test_unclear_checksum_is_not_guessed(text):
    assert checksum_in(text, "/a.img") == ""


@pytest.mark.parametrize(
    ("text", "error"),
    [("<html>", "SHA-512 for a.img"), (A + " " * BYTES_MAX, "larger than")],
    ids=["html", "large"],
)
def test_file_without_the_checksum_is_an_error(text, error):
    mirrors = SimMirrors(Mirror([MirrorFileSpec(url="https://a.example/sums", text=text)]))

    with pytest.raises(PortError, match=error):
        virtual_time.run(
            read_checksum(mirrors, "https://a.example/sums", "https://a.example/a.img")
        )
