"""Measure how qlop fetches, unpacks and uploads an image, against ``xz -dc | curl``.

Both send to the same server on loopback, which discards the data. qlop runs in a process of its
own with all modules of the daemon, and its time includes the download and the checksum.
"""

import asyncio
import hashlib
import importlib
import lzma
import multiprocessing
import random
import re
import resource
import shlex
import ssl
import subprocess
import tempfile
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ProcessPoolExecutor
from contextlib import closing, contextmanager
from datetime import UTC, datetime, timedelta
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any, override

from pvesim.http import tls
from qlop.adapters.pve.calls import images
from qlop.adapters.pve.http.client import ProxmoxerApi
from qlop.adapters.settings.connections import ApiSettings
from qlop.features.images.run.http_mirrors import HttpMirrors
from qlop.features.images.run.progress import Meter
from qlop.features.images.run.unpack import Unpacker
from qlop.model.ids import NodeName

MIB = 1024**2
STREAM_MIB, DATA_MIB = 64, 8
"""The image repeats a stream, of which one part has data and the rest is empty."""


class _Handler(SimpleHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self) -> None:
        left, buffer = int(self.headers["Content-Length"]), memoryview(bytearray(MIB))
        while left and (count := self.rfile.readinto(buffer[:left])):
            left -= count
        self.send_response(400 if left else 200)
        self.send_header("Content-Length", "13")
        self.end_headers()
        self.wfile.write(b'{"data":null}')

    @override
    def log_message(self, format: str, *args: Any) -> None:
        """Write no log."""


def measure(mib: int = 4096) -> dict[str, Any]:
    """Return the figures. ``wall_ratio`` should be at most 1.2, and ``qlop_mb`` below 200."""
    with tempfile.TemporaryDirectory() as home:
        folder = Path(home)
        image, size = folder / "disk.raw.xz", mib // STREAM_MIB * STREAM_MIB * MIB
        image.write_bytes(_stream() * (mib // STREAM_MIB))
        with image.open("rb") as file:
            checksum = f"sha256:{hashlib.file_digest(file, 'sha256').hexdigest()}"
        with _server(folder, None) as mirror, _server(folder, _context(folder)) as sink:
            pipe_s, pipe_cpu_s = _pipe(image, size, sink)
            with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as process:
                work = process.submit(_qlop, image, checksum, mirror, sink)
                qlop_s, qlop_cpu_s, qlop_mb = work.result()
        return {
            "image_mb": size / 1e6,
            "compressed_mb": image.stat().st_size / 1e6,
            "pipe_s": pipe_s,
            "qlop_s": qlop_s,
            "wall_ratio": qlop_s / pipe_s,
            "cpu_ratio": qlop_cpu_s / pipe_cpu_s,
            "qlop_mb": qlop_mb,
        }


def _stream() -> bytes:
    """Return data that shrinks to about a third, as programs do, followed by zeros."""
    rng = random.Random(1)  # noqa: S311 - no secret
    words = [rng.randbytes(8) for _ in range(65536)]
    data = b"".join(rng.choices(words, k=DATA_MIB * MIB // 8))
    filters = [{"id": lzma.FILTER_LZMA2, "preset": 1, "dict_size": 8 * MIB}]
    return lzma.compress(data.ljust(STREAM_MIB * MIB, b"\0"), filters=filters)


def _context(folder: Path) -> ssl.SSLContext:
    since = datetime.now(UTC) - timedelta(days=1)
    made = tls.self_signed(["localhost"], ["127.0.0.1"], not_before=since, valid=timedelta(days=2))
    (folder / "ca.pem").write_bytes(made.certificate_pem)
    (folder / "key.pem").write_bytes(made.key_pem)
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    context.load_cert_chain(folder / "ca.pem", folder / "key.pem")
    return context


@contextmanager
def _server(folder: Path, context: ssl.SSLContext | None) -> Iterator[str]:
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(_Handler, directory=str(folder))) as server:
        if context is not None:
            server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"{'https' if context else 'http'}://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


def _pipe(image: Path, size: int, sink: str) -> tuple[float, float]:
    curl = [
        "curl", "-fsS", "--noproxy", "*", "--cacert", str(image.with_name("ca.pem")), "-X", "POST",
        "-H", f"Content-Length: {size}", "-H", "Transfer-Encoding:", "-H", "Expect:",
        "-T", "-", f"{sink}/upload",
    ]  # fmt: skip
    script = f"set -o pipefail; xz -dc {shlex.quote(str(image))} | {shlex.join(curl)}"
    began, before = time.perf_counter(), _cpu_s(resource.RUSAGE_CHILDREN)
    subprocess.run(["bash", "-c", script], check=True, stdout=subprocess.DEVNULL)  # noqa: S603, S607 - ours
    return time.perf_counter() - began, _cpu_s(resource.RUSAGE_CHILDREN) - before


def _qlop(image: Path, checksum: str, mirror: str, sink: str) -> tuple[float, float, float]:
    importlib.import_module("qlop.daemon.main")
    settings = ApiSettings.model_validate(
        {
            "endpoints": sink,
            "token_id": "qlop@pve!bench",
            "token_secret": "11111111-2222-3333-4444-555555555555",
            "ca_file": image.with_name("ca.pem"),
        }
    )

    async def transfer() -> None:
        unpacker = Unpacker(mirrors=HttpMirrors(mirror), folder=image.parent)
        with closing(ProxmoxerApi(settings)) as api:
            async with unpacker.unpacked(
                f"{mirror}/{image.name}", checksum, "xz", Meter()
            ) as file:
                await api.call(images.upload(NodeName("pve1"), "local:import/a.raw", file))

    began, before = time.perf_counter(), _cpu_s(resource.RUSAGE_SELF)
    asyncio.run(transfer())
    peak = re.search(r"VmHWM:\s*(\d+)", Path("/proc/self/status").read_text(encoding="ascii"))
    assert peak is not None
    return (
        time.perf_counter() - began,
        _cpu_s(resource.RUSAGE_SELF) - before,
        int(peak[1]) * 1024 / 1e6,
    )


def _cpu_s(who: int) -> float:
    usage = resource.getrusage(who)
    return usage.ru_utime + usage.ru_stime
