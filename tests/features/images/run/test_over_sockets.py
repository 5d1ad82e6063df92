"""Files come from a real HTTP server, and are uploaded to the simulated cluster over TLS."""

import asyncio
import bz2
import gzip
import hashlib
import lzma
import ssl
import threading
import time
from compression import zstd
from contextlib import closing, contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest

from pvesim import cluster_spec
from pvesim.cluster import Cluster
from pvesim.core.mirror import MirrorFile
from pvesim.http.server import SimServer
from qlop.adapters.pve.calls import images
from qlop.adapters.pve.http.client import ProxmoxerApi
from qlop.adapters.settings.connections import ApiSettings
from qlop.features.images.run import unpack
from qlop.features.images.run.http_mirrors import HttpMirrors
from qlop.features.images.run.progress import Meter
from qlop.ports import ErrorKind, PortError, Upload

pytestmark = pytest.mark.real

URL, VOLUME = "https://files.example/a", "local:import/a.raw"
HALF = bytes(range(256)) * 1000 + b"\r\n--"
COMPRESS = {
    "xz": lambda data: lzma.compress(data, preset=0),
    "gz": gzip.compress,
    "bz2": bz2.compress,
    "zst": zstd.compress,
}


@pytest.fixture
def server(tmp_path_factory):
    cluster = Cluster(cluster_spec.hospital(), now=time.time())
    made = SimServer(cluster, speed=100, directory=tmp_path_factory.mktemp("server"))
    with made.in_background():
        yield made


def api_of(server, **more):
    token_id, secret = cluster_spec.DEFAULT_TOKEN.split("=")
    settings = {"endpoints": server.url, "token_id": token_id, "token_secret": secret}
    return closing(ProxmoxerApi(ApiSettings(**settings, ca_file=server.ca_file, **more)))


def transfer(server, folder, content, compression, checksum=""):
    """Upload a file of the mirror through pve1 to pve2, and return what arrives there."""
    server.cluster.mirror.files[URL] = MirrorFile(content=content)
    unpacker = unpack.Unpacker(mirrors=HttpMirrors(server.cluster.mirror.address), folder=folder)
    checksum = f"sha256:{checksum or hashlib.sha256(content).hexdigest()}"

    async def main():
        with api_of(server) as api:
            async with unpacker.unpacked(URL, checksum, compression, Meter()) as file:
                assert [*folder.iterdir()] == []
                upid = await api.call(images.upload("pve2", VOLUME, file))
        while server.cluster.world.tasks[upid].end_at is None:  # noqa: ASYNC110 - another thread
            await asyncio.sleep(0.01)

    asyncio.run(main())
    return server.cluster.world.volumes[VOLUME, "pve2"].data


@pytest.mark.parametrize("compression", COMPRESS)
def test_file_with_two_streams_is_unpacked_to_another_node(
    server, tmp_path, compression, monkeypatch
):
    monkeypatch.setattr(unpack, "PART_BYTES", 100_000)

    assert transfer(server, tmp_path, COMPRESS[compression](HALF) * 2, compression) == HALF * 2


def damaged(content):
    return content[:40] + bytes(8) + content[48:]


@pytest.mark.parametrize(
    ("content", "compression", "checksum", "error"),
    [
        (COMPRESS["xz"](HALF), "xz", "00" * 32, "checksum mismatch"),
        (damaged(COMPRESS["xz"](HALF)), "xz", "", "can't be unpacked"),
        (COMPRESS["xz"](HALF)[:-20], "xz", "", "can't be unpacked"),
        (COMPRESS["gz"](HALF)[:-20], "gz", "", "can't be unpacked"),
        (b"<html>", "zst", "", "can't be unpacked"),
    ],
    ids=["checksum", "damaged", "cut-xz", "cut-gz", "html"],
)
def test_bad_file_starts_no_task(server, tmp_path, *, content, compression, checksum, error):
    with pytest.raises(PortError, match=error) as raised:
        transfer(server, tmp_path, content, compression, checksum)

    assert raised.value.kind is ErrorKind.INVALID
    assert server.cluster.world.tasks == {}


def test_download_leaves_space_for_the_journal(server, tmp_path, monkeypatch):
    monkeypatch.setattr(unpack, "RESERVE_BYTES", 2**60)

    with pytest.raises(PortError, match="can't keep the download"):
        transfer(server, tmp_path, gzip.compress(HALF), "gz")


def test_closed_client_ends_an_upload_that_would_never_end(server):
    began, ended = threading.Event(), threading.Event()

    def parts():
        try:
            while True:
                began.set()
                yield b"x"
        finally:
            ended.set()

    async def main():
        with api_of(server) as api:
            call = images.upload("pve1", VOLUME, Upload(size=2**40, parts=parts))
            sending = asyncio.create_task(api.call(call))
            await asyncio.to_thread(began.wait)
        with pytest.raises(PortError, match="upload was interrupted"):
            await sending

    asyncio.run(main())

    assert server.cluster.world.tasks == {}


class Answers(BaseHTTPRequestHandler):
    """``/to?URL`` redirects, ``/cut`` breaks off, and other paths are their own content."""

    def do_GET(self):
        path, _, target = self.path.partition("?")
        self.send_response(302 if path in {"/to", "/loop"} else 200)
        self.send_header("Location", target or "/loop")
        self.send_header("Content-Length", str(len(self.path) + (path == "/cut")))
        self.end_headers()
        self.wfile.write(self.path.encode())

    def log_message(self, *_):
        pass


@contextmanager
def web(certified_by=None):
    with HTTPServer(("127.0.0.1", 0), Answers) as made:
        if certified_by is not None:
            context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
            context.load_cert_chain(certified_by, certified_by.with_name("pve-ssl.key"))
            made.socket = context.wrap_socket(made.socket, server_side=True)
        threading.Thread(target=made.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield f"http{'s' if certified_by else ''}://127.0.0.1:{made.server_port}"
        finally:
            made.shutdown()


@pytest.fixture(autouse=True)
def no_proxy(monkeypatch):
    for name in ("http_proxy", "https_proxy", "no_proxy"):
        monkeypatch.delenv(name, raising=False)
        monkeypatch.delenv(name.upper(), raising=False)


def read(url, *, is_verified=False, simulated=None):
    async def main():
        async with HttpMirrors(simulated).open(url, is_verified=is_verified) as file:
            return await file.read() + await file.read()

    return asyncio.run(main()).decode()


def test_redirect_keeps_a_signed_query():
    with web() as address:
        assert read(f"{address}/to?/a?sign=%2F%7e") == "/a?sign=%2F%7e"


@pytest.mark.parametrize(("path", "error"), [("loop", "too often"), ("cut?sesame", "no valid")])
def test_bad_answer_is_an_error_without_the_query(path, error):
    with web() as address, pytest.raises(PortError, match=error) as raised:
        read(f"{address}/{path}")

    assert "sesame" not in str(raised.value)


def test_unknown_certificate_is_refused(server):
    with web(server.ca_file) as address, pytest.raises(PortError, match="certificate"):
        read(f"{address}/a")


def test_https_redirects_to_http_only_for_a_file_with_a_checksum(server, monkeypatch):
    monkeypatch.setenv("SSL_CERT_FILE", str(server.ca_file))
    with web(server.ca_file) as secure, web() as plain:
        assert read(f"{secure}/to?{plain}/a", is_verified=True) == "/a"
        with pytest.raises(PortError, match="from https to http"):
            read(f"{secure}/to?{plain}/a")


def test_proxy_of_the_environment_is_used(monkeypatch):
    with web() as proxy, web() as address:
        monkeypatch.setenv("http_proxy", proxy)

        assert read(f"{address}/a") == f"{address}/a"


def test_simulated_network_without_a_mirror_sends_nothing():
    with web() as address, pytest.raises(PortError, match="simulated_mirror is not set"):
        read(f"{address}/a", simulated="")
