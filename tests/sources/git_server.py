"""Real git repositories, and servers for them."""

import contextlib
import os
import shutil
import ssl
import subprocess
import threading
from base64 import b64decode
from collections.abc import Iterator
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import override

from tests.adapters.pve.http.https_server import Certificate

TOKEN = "t0ken/with:signs@"
CLUSTER = "apiVersion: qlop/v1\nkind: Cluster\nmetadata: {name: h}\nspec: {nodes: [pve1]}\n"


@dataclass(slots=True)
class Clone:
    """The clone of a person, and the bare repository ``origin`` that they push to."""

    directory: Path
    origin: Path
    configuration: list[str] = field(default_factory=list)

    def git(self, *arguments: str) -> str:
        """Run git in the clone, without the settings of the developer who runs the tests."""
        environment = {name: text for name, text in os.environ.items() if name[:4] != "GIT_"}
        environment |= {"GIT_CONFIG_GLOBAL": os.devnull, "GIT_CONFIG_NOSYSTEM": "1"}
        own = ["user.name=Ani", "user.email=ani@example.org", *self.configuration]
        given = [part for text in own for part in ("-c", text)]
        done = subprocess.run(
            ["git", "-C", str(self.directory), *given, *arguments],
            check=False, capture_output=True, text=True, env=environment,
        )  # fmt: skip
        assert done.returncode == 0, done.stderr
        return done.stdout.strip()

    def push(self, files: dict[str, str | None], subject: str = "Change", *options: str) -> str:
        """Write files (None deletes one), commit and push them, and return the commit."""
        for name, text in files.items():
            path = self.directory / name
            path.parent.mkdir(parents=True, exist_ok=True)
            if text is None:
                path.unlink()
            else:
                path.write_text(text, encoding="utf-8")
        self.git("add", "--all")
        self.git("commit", "--quiet", "--allow-empty", "-m", subject, *options)
        self.git("push", "--quiet", "--force", "origin", "HEAD")
        return self.git("rev-parse", "HEAD")

    def make_server_shallow(self) -> None:
        """Replace the server by one that has only the newest of some more commits."""
        for subject in ("Lost", "Kept"):
            self.git("commit", "--quiet", "--allow-empty", "-m", subject)
        shutil.rmtree(self.origin)
        self.git(
            "clone", "--quiet", "--bare", "--depth=1", self.directory.as_uri(), str(self.origin)
        )


def clone(directory: Path, object_format: str = "sha1") -> Clone:
    """Create an empty repository with the branch ``main``, and a clone of it."""
    origin, own = directory / "origin.git", directory / "clone"
    found = Clone(own, origin)
    own.mkdir(parents=True)
    options = ("--quiet", "--initial-branch=main", f"--object-format={object_format}")
    found.git("init", *options)
    found.git("init", *options, "--bare", str(origin))
    found.git("remote", "add", "origin", str(origin))
    return found


@contextlib.contextmanager
def https(root: Path, certificate: Certificate) -> Iterator[str]:
    """Serve all repositories in ``root`` to users with ``TOKEN``. Yield the URL."""

    class Handler(BaseHTTPRequestHandler):
        """Passes requests to ``git http-backend``."""

        @override
        def log_message(self, format: str, *args: object) -> None:
            """Write no log."""

        def do_GET(self) -> None:
            self._answer(b"")

        def do_POST(self) -> None:
            self._answer(self.rfile.read(int(self.headers["Content-Length"])))

        def _answer(self, body: bytes) -> None:
            given = self.headers.get("Authorization", "").removeprefix("Basic ")
            if b64decode(given).decode() != f"git:{TOKEN}":
                self.send_response(401)
                self.send_header("WWW-Authenticate", 'Basic realm="git"')
                self.send_header("Content-Length", "0")
                self.end_headers()
                return
            path, _, query = self.path.partition("?")
            if ".git/" not in path:  # As GitLab does.
                self.send_response(301)
                self.send_header("Location", self.path.replace("/info/", ".git/info/"))
                self.send_header("Content-Length", "0")
                self.end_headers()
                return
            output = subprocess.run(
                ["git", "http-backend"],
                input=body, check=True, capture_output=True,
                env={
                    "PATH": os.environ["PATH"],
                    "GIT_PROJECT_ROOT": str(root),
                    "GIT_HTTP_EXPORT_ALL": "1",
                    "REMOTE_USER": "git",
                    "PATH_INFO": path,
                    "QUERY_STRING": query,
                    "REQUEST_METHOD": self.command,
                    "CONTENT_TYPE": self.headers.get("Content-Type", ""),
                    "HTTP_CONTENT_ENCODING": self.headers.get("Content-Encoding", ""),
                    "GIT_PROTOCOL": self.headers.get("Git-Protocol", ""),
                },
            ).stdout  # fmt: skip
            head, _, content = output.partition(b"\r\n\r\n")
            fields = dict(row.split(": ", 1) for row in head.decode().split("\r\n"))
            self.send_response(int(fields.pop("Status", "200").split()[0]))
            for name, text in fields.items():
                self.send_header(name, text)
            self.send_header("Content-Length", str(len(content)))
            self.end_headers()
            self.wfile.write(content)

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificate.file)
        server.socket = context.wrap_socket(server.socket, server_side=True)
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        try:
            yield f"https://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()
            thread.join()
