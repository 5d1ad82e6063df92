"""A team with a protected ``main`` on Gitea, a daemon on the inherited site, and a runner."""

import contextlib
import os
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

from pvesim.core.state import Guest
from qlop.cli.setup import self_signed
from tests.e2e import served
from tests.e2e.runner import Runner
from tests.forge import gitea
from tests.forge.gitea import Gitea
from tests.guides.test_recipes import in_actions
from tests.inherited.site import part
from tests.sources.git_server import Clone

_AS_NOBODY = (
    "setpriv --reuid nobody --regid nogroup --clear-groups"
    " --inh-caps +dac_read_search --ambient-caps +dac_read_search"
)
"""The capability lets the runner read the source of qlop, wherever that is."""


@dataclass(slots=True)
class Team:
    forge: Gitea
    site: served.Site
    clone: Clone
    runner: Runner

    def guest(self, vmid: int) -> Guest:
        self.site.do("wait 0")
        return self.site.cluster.world.guests[vmid]

    def begin(self, branch: str) -> None:
        self.clone.git("fetch", "--quiet", "origin")
        self.clone.git("switch", "--quiet", "--no-track", "-c", branch, "origin/main")

    def edit(self, file: str, old: str, new: str) -> str:
        """Push an edit to the branch of the clone, and return its commit."""
        text = (self.clone.directory / file).read_text()
        assert old in text, text
        return self.clone.push({file: text.replace(old, new, 1)}, f"Edit {file}")

    def check(self, commit: str) -> tuple[bool, str]:
        """Run the check of a request, and tell Gitea its result."""
        has_passed, text = self.job("plan", commit)
        self.forge.set_check(commit, has_passed=has_passed)
        return has_passed, text

    def job(self, name: str, commit: str) -> tuple[bool, str]:
        """Run a job of the manual's workflow as another user, who has no file of qlop's machine."""
        script, variables = in_actions(self.runner, name, commit, "")
        home = self.site.home
        if os.getuid() == 0:
            unshare, as_other = [], _AS_NOBODY
        else:
            unshare, as_other = ["--map-root-user"], "unshare --map-user=65534 --map-group=65534"
        enter = f'mount -t tmpfs none {home}; cd {home}; exec {as_other} bash -eo pipefail -c "$0"'
        done = subprocess.run(
            [
                "unshare",
                "--mount",
                *unshare,
                "sh",
                "-ec",
                enter,
                f'test "$(id -u)" = 65534\n{script}',
            ],
            env={"PATH": f"{sys.prefix}/bin:/usr/bin:/bin", "LC_ALL": "C.UTF-8", **variables},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            check=False,
        )
        return done.returncode == 0, done.stdout + done.stderr


@contextlib.contextmanager
def at_work(root: Path, *guests: str) -> Iterator[Team]:
    """Yield the team after the adoption of its guests, with ``byHand: keep``."""
    home = root / "machine"
    home.mkdir()
    with gitea.serving() as forge, served.serve_site(home, part(*guests)) as site:
        clone = forge.clone(root / "clone")
        clone.git("switch", "--quiet", "-c", "main")
        done = site.qlop("import", "--all", "--cluster", "hospital", "--out", str(clone.directory))
        assert done.returncode == 0, done.stderr
        cluster = (clone.directory / "cluster.yaml").read_text()
        clone.push({"cluster.yaml": cluster.replace("byHand: ask", "byHand: keep")}, "Import")
        forge.protect_main()

        runner = _connect(site, forge, clone)
        with served.run_daemon(site) as daemon:
            served.wait_until(lambda: "subject-held" in daemon.log(), why=daemon.log)
            assert site.qlop("adopt", "--all").returncode == 0, daemon.log()
            served.wait_until(
                lambda: site.qlop("plan").returncode == 0, why=lambda: site.qlop("plan")
            )
            yield Team(forge, site, clone, runner)


def _connect(site: served.Site, forge: Gitea, clone: Clone) -> Runner:
    """Give the daemon its settings for Gitea and for HTTPS, and the runner a reading token."""
    home, port = site.home, served.free_port()
    public, private = self_signed.make(["qlop.test"], datetime.now(UTC))
    (home / "page.pem").write_text(public)
    (home / "key.pem").write_text(private)
    del site.environment["QLOP_DESIRED_STATE"]
    site.environment |= {
        "QLOP_GIT_URL": f"{forge.repository_url}.git",
        "QLOP_GIT_TOKEN": forge.tokens[gitea.ROBOT],
        "QLOP_GIT_CA_FILE": str(forge.ca_file),
        "QLOP_GIT_INTERVAL": "5s",
        "QLOP_GIT_COMMENTS_URL": forge.repository_url,
        "QLOP_GIT_COMMENTS_TOKEN": forge.tokens[gitea.ROBOT],
        "QLOP_KEEP_WRITE": "true",
        "QLOP_KEEP_WAIT": "1s",
        "QLOP_LOG_LEVEL": "info",
        "QLOP_INTERVAL": "2s",
        "QLOP_WEB_HTTPS_LISTEN": f"127.0.0.1:{port}",
        "QLOP_WEB_CERTIFICATE_FILE": str(home / "page.pem"),
        "QLOP_WEB_KEY_FILE": str(home / "key.pem"),
        "QLOP_WEB_TOKENS": str(home / "tokens"),
    }
    (home / "token").write_text(site.qlop("token", "pipeline").stdout.strip())
    variables = {
        "QLOP_URL": f"https://127.0.0.1:{port}",
        "QLOP_TOKEN_FILE": str(home / "token"),
        "QLOP_CA_FILE": str(home / "page.pem"),
    }
    return Runner(site, clone, port, variables)
