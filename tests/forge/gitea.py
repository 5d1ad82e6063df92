"""Run a real Gitea on loopback, with one repository and its team."""

import contextlib
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

import requests

from tests.adapters.pve.http.https_server import make_certificate
from tests.e2e.served import free_port, wait_until
from tests.sources.git_server import Clone
from tests.time_limits import TIMEOUT_S

OWNER, AUTHOR, ROBOT = "ani", "budi", "qlop"
REPOSITORY = f"{OWNER}/cluster"
CHECK = "qlop / plan"
"""The name of the check that a pull request must pass."""

_SETTINGS = """
RUN_MODE = prod
WORK_PATH = {home}
[server]
PROTOCOL = https
HTTP_ADDR = 127.0.0.1
HTTP_PORT = {port}
ROOT_URL = https://127.0.0.1:{port}/
CERT_FILE = {home}/server.pem
KEY_FILE = {home}/server.pem
DISABLE_SSH = true
OFFLINE_MODE = true
[database]
DB_TYPE = sqlite3
SQLITE_JOURNAL_MODE = WAL
[security]
INSTALL_LOCK = true
[cron.update_checker]
ENABLED = false
[actions]
ENABLED = false
[log]
MODE = file
"""


@dataclass(slots=True)
class Gitea:
    url: str
    ca_file: Path
    tokens: dict[str, str] = field(default_factory=dict)

    @property
    def repository_url(self) -> str:
        return f"{self.url}/{REPOSITORY}"

    def call(self, method, path, body=None, user=OWNER) -> requests.Response:
        """Call the API. A path without a leading slash is in the repository."""
        if not path.startswith("/"):
            path = f"/repos/{REPOSITORY}/{path}"
        return requests.request(
            method,
            f"{self.url}/api/v1{path}",
            json=body,
            headers={"Authorization": f"token {self.tokens[user]}"},
            verify=self.ca_file,
            timeout=TIMEOUT_S,
        )

    def do(self, method, path, body=None, user=OWNER):
        answer = self.call(method, path, body, user)
        assert answer.ok, answer.text
        return answer.json() if answer.content else None

    def clone(self, directory: Path, user: str = AUTHOR) -> Clone:
        directory.mkdir(parents=True)
        configuration = [
            f"http.sslCAInfo={self.ca_file}",
            f"http.extraHeader=Authorization: token {self.tokens[user]}",
            f"user.name={user.title()}",
            f"user.email={user}@example.org",
        ]
        clone = Clone(directory, directory, configuration)
        clone.git("clone", "--quiet", f"{self.repository_url}.git", ".")
        return clone

    def protect_main(self) -> None:
        """Let nobody push to main, and merge only what has passed the check."""
        rule = {
            "rule_name": "main",
            "enable_push": False,
            "enable_status_check": True,
            "status_check_contexts": [CHECK],
            "block_admin_merge_override": True,
        }
        self.do("POST", "branch_protections", rule)

    def branches(self) -> dict[str, str]:
        """Return the commit of each branch."""
        return {branch["name"]: branch["commit"]["id"] for branch in self.do("GET", "branches")}

    def open_request(self, branch: str) -> int:
        request = {"head": branch, "base": "main", "title": f"Merge {branch}"}
        return self.do("POST", "pulls", request, user=AUTHOR)["number"]

    def set_check(self, commit: str, *, has_passed: bool) -> None:
        state = "success" if has_passed else "failure"
        self.do("POST", f"statuses/{commit}", {"context": CHECK, "state": state})

    def try_merge(self, number: int, way: str = "merge") -> requests.Response:
        return self.call("POST", f"pulls/{number}/merge", {"Do": way})

    def merge(self, number: int, way: str = "merge") -> str:
        """Merge as soon as Gitea has looked for conflicts, and return the new commit of main."""
        wait_until(lambda: self.try_merge(number, way).ok, why=lambda: self.try_merge(number).text)
        return self.do("GET", f"pulls/{number}")["merge_commit_sha"]

    def comments(self, number: int) -> list[str]:
        return [comment["body"] for comment in self.do("GET", f"issues/{number}/comments")]

    def answers(self) -> bool:
        with contextlib.suppress(requests.ConnectionError):
            return self.call("GET", "/version").ok
        return False


@contextlib.contextmanager
def serving() -> Iterator[Gitea]:
    """Yield a Gitea with an empty private repository, to which all three users may push."""
    with tempfile.TemporaryDirectory(prefix="qlop-gitea-") as folder:
        home, port = Path(folder), free_port()
        gitea = Gitea(f"https://127.0.0.1:{port}", make_certificate(home, complete=True).ca_file)
        (home / "app.ini").write_text(_SETTINGS.format(home=home, port=port))
        # Its user may be unable to reach the folder of the project.
        shutil.copy(Path(sys.prefix, "bin/gitea"), home)
        command = [f"{home}/gitea", "--config", f"{home}/app.ini"]
        options = {"cwd": home, "env": {"PATH": "/usr/bin:/bin", "HOME": folder}}
        if os.getuid() == 0:  # Gitea refuses to run as root.
            subprocess.run(["chown", "-R", "nobody", folder], check=True)
            options |= {"user": "nobody", "group": "nogroup", "extra_groups": []}

        subprocess.run([*command, "migrate"], check=True, capture_output=True, **options)
        for user in (OWNER, AUTHOR, ROBOT):
            words = f"admin user create --username {user} --email {user}@example.org"
            words += " --random-password --must-change-password=false --access-token"
            printed = subprocess.check_output([*command, *words.split()], text=True, **options)
            gitea.tokens[user] = printed.partition("Access token was")[2].split()[2]

        with subprocess.Popen([*command, "web"], **options) as server:
            try:
                wait_until(gitea.answers)
                gitea.do("POST", "/user/repos", {"name": "cluster", "private": True})
                for user in (AUTHOR, ROBOT):
                    gitea.do("PUT", f"collaborators/{user}", {"permission": "write"})
                yield gitea
            finally:
                server.kill()
