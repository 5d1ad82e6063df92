"""The last good commit stays in force after each fault, with each way to reach a repository."""

import contextlib
import os
import select
import socket
import socketserver
import sys
import threading
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import override

import pytest

from qlop.sources import git_copy
from qlop.sources.git_mirror import Fetched
from tests.adapters.pve.http.https_server import make_certificate
from tests.adapters.remote import sshd
from tests.sources import git_server
from tests.sources.git_server import CLUSTER, TOKEN, Clone
from tests.sources.test_git_mirror import fetch, mirror_of, refusal

pytestmark = [pytest.mark.real, pytest.mark.slow]  # git runs many times


@dataclass(slots=True)
class Link:
    """A network that breaks each connection after ``limit`` bytes."""

    limit: int = sys.maxsize

    @contextlib.contextmanager
    def to(self, port: int) -> Iterator[int]:
        """Yield a port whose connections are passed on to ``port``."""
        relay = self._relay

        class Handler(socketserver.BaseRequestHandler):
            """Passes on one connection."""

            @override
            def handle(self) -> None:
                with socket.create_connection(("127.0.0.1", port)) as other:
                    relay({self.request: other, other: self.request})

        with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as server:
            threading.Thread(target=server.serve_forever, args=(0.02,)).start()
            try:
                yield server.server_address[1]
            finally:
                server.shutdown()

    def _relay(self, peers: dict[socket.socket, socket.socket]) -> None:
        left = self.limit
        with contextlib.suppress(ConnectionError):
            while left > 0:
                source = select.select([*peers], [], [])[0][0]
                if not (data := source.recv(16384)):
                    return
                peers[source].sendall(data)
                left -= len(data)


@contextlib.contextmanager
def served(
    protocol: str, origin: Path, link: Link, directory: Path
) -> Iterator[tuple[str, dict[str, object]]]:
    """Yield the URL of ``origin``, and the other settings for it."""
    if protocol == "file":
        yield str(origin), {}
    elif protocol == "ssh":
        with sshd.listening(directory, "restrict") as server, link.to(server.port) as port:
            known = server.known_hosts
            known.write_text(known.read_text().replace(f":{server.port}", f":{port}"))
            url = f"ssh://{server.login().user}@127.0.0.1:{port}{origin}"
            yield url, {"key_file": server.key_file, "known_hosts": known}
    else:
        certificate = make_certificate(directory)
        with (
            git_server.https(origin.parent, certificate) as url,
            link.to(int(url.rpartition(":")[2])) as port,
        ):
            settings: dict[str, object] = {"ca_file": certificate.ca_file, "token": TOKEN}
            yield f"https://127.0.0.1:{port}/{origin.name}", settings


@contextlib.contextmanager
def half_readable(clone: Clone, name: str) -> Iterator[None]:
    """Let the server fail in the middle of a file."""
    blob = clone.git("rev-parse", f"HEAD:{name}")
    file = clone.origin / "objects" / blob[:2] / blob[2:]
    content = file.read_bytes()
    file.chmod(0o644)
    file.write_bytes(content[: len(content) // 2])
    yield
    file.write_bytes(content)


@pytest.mark.parametrize("protocol", ["file", "ssh", "https"])
def test_last_good_commit_stays_in_force(
    protocol: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("NO_PROXY", "127.0.0.1")
    clone, link = git_server.clone(tmp_path / "people"), Link()
    clone.push({"cluster.yaml": CLUSTER})
    with served(protocol, clone.origin, link, tmp_path) as (url, settings):
        mirror = mirror_of(tmp_path, url, **settings)
        fetch(mirror)

        old = clone.push({"photo": os.urandom(500_000).hex()})
        link.limit = 200_000
        with half_readable(clone, "photo") if protocol == "file" else contextlib.nullcontext():
            assert refusal(mirror).code == "git-failed", "half a fetch"

        link.limit = 0
        moved = clone.origin.rename(tmp_path / "moved")
        assert refusal(mirror).code == "git-failed", "lost server"
        link.limit = sys.maxsize
        moved.rename(clone.origin)
        assert fetch(mirror) == Fetched(commit=old)

        new = clone.push({}, "Rewritten", "--amend")
        assert fetch(mirror) == Fetched(commit=new, rewritten=old)

        clone.push({}, "Not signed")
        signers = tmp_path / "signers"
        signers.write_text(f"ani {sshd.keygen(tmp_path / 'ani').with_suffix('.pub').read_text()}")
        signed = mirror_of(tmp_path, url, signers=signers, **settings)
        assert refusal(signed).code == "git-unsigned"

        monkeypatch.setattr(git_copy, "BYTES_MAX", 1_500_000)
        clone.push({"disk.img": os.urandom(2_000_000).hex()})
        assert refusal(mirror).code == "git-too-large"

        clone.git("reset", "--quiet", "--hard", "HEAD^")
        corrected = clone.push({})
        assert fetch(mirror).commit == corrected
