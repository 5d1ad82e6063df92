"""A daemon that follows a repository, and a runner that has only its address and a reading token."""

import contextlib
import http.client
import ssl
from collections.abc import Iterator
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path

from pvesim.cluster_spec import GuestSpec
from qlop.cli.setup import self_signed
from tests.e2e import served
from tests.e2e.served import service
from tests.sources import git_server

NOTES = "Hunter2"
"""This password is in the notes and the command line of the guest db."""
MAIN = {"all.yaml": served.PREAMBLE + service("app"), "db.yaml": service("db")}


@dataclass(slots=True)
class Runner:
    """``variables`` are all that a pipeline knows about qlop."""

    site: served.Site
    clone: git_server.Clone
    port: int
    variables: dict[str, str]

    def qlop(self, *arguments: str, **variables: str) -> served.CommandResult:
        return served.run({**self.variables, **variables}, *arguments)

    def propose(self, files: dict[str, str | None], ref: str = "refs/pull/7/head") -> str:
        """Push a commit that is on no branch, as a fork does, and return its id."""
        self.clone.git("switch", "--quiet", "-C", "request", "main")
        commit = self.clone.push(files)
        self.clone.git("push", "--quiet", "--force", "origin", f"HEAD:{ref}", ":request")
        self.clone.git("switch", "--quiet", "main")
        return commit

    def connect(self) -> http.client.HTTPSConnection:
        context = ssl.create_default_context(cafile=self.variables["QLOP_CA_FILE"])
        return http.client.HTTPSConnection("127.0.0.1", self.port, context=context, timeout=60)

    @property
    def login(self) -> dict[str, str]:
        return {"Authorization": f"Bearer {Path(self.variables['QLOP_TOKEN_FILE']).read_text()}"}

    def request(self, line: str, body: str | None = None) -> tuple[int, str]:
        """Send a request with the token, and without the command."""
        with contextlib.closing(self.connect()) as link:
            link.request(*line.split(), body, self.login)
            answer = link.getresponse()
            return answer.status, answer.read().decode(errors="replace")

    @contextlib.contextmanager
    def daemon(self, **changes: str) -> Iterator[served.Daemon]:
        with served.run_daemon(self.site, **changes) as daemon:
            served.wait_until(
                lambda: self.qlop("report", self.clone.git("rev-parse", "main")).returncode == 0,
                why=daemon.log,
            )
            yield daemon


@contextlib.contextmanager
def prepared(home: Path) -> Iterator[Runner]:
    """Yield a runner whose daemon is not started yet."""
    clone = git_server.clone(home / "people")
    clone.push({**MAIN})
    db = served.managed_vm("db", 10011)
    private = {"description": f"{NOTES}\n{db.config['description']}", "args": f"-name {NOTES}"}
    db = replace(db, config={**db.config, **private})
    certificate, key, token = home / "page.pem", home / "key.pem", home / "token"
    public, private = self_signed.make(["qlop.test"], datetime.now(UTC))
    certificate.write_text(public)
    key.write_text(private)
    port = served.free_port()
    unmanaged = GuestSpec(vmid=100, node="pve1", config={"name": "old"}, running=True)
    cluster = served.spec(served.managed_vm("app", 10010), db, unmanaged)
    with served.serve_site(home, cluster) as site:
        site.confirm_missing()
        site.environment |= {
            "QLOP_GIT_URL": str(clone.origin),
            "QLOP_GIT_INTERVAL": "5s",
            "QLOP_WEB_HTTPS_LISTEN": f"127.0.0.1:{port}",
            "QLOP_WEB_CERTIFICATE_FILE": str(certificate),
            "QLOP_WEB_KEY_FILE": str(key),
            "QLOP_WEB_TOKENS": str(home / "tokens"),
        }
        token.write_text(site.qlop("token", "pipeline").stdout.strip())
        token.chmod(0o666)  # As a file variable of GitLab.
        variables = {
            "QLOP_URL": f"https://127.0.0.1:{port}",
            "QLOP_TOKEN_FILE": str(token),
            "QLOP_CA_FILE": str(certificate),
        }
        yield Runner(site, clone, port, variables)
