"""Act as an unattended script, or as a person who types its lines. Note only stable results."""

import asyncio
import contextlib
import io
import json
import re
import shlex
import socket
import sys

import pytest
import yaml

from qlop.cli import main
from tests.inherited.site import InheritedSite
from tests.released import facts

Steps = dict[str, dict[str, str]]
"""The facts of a story, by the title of their step."""

_CONFIRMING = {
    "approve": "--yes",
    "restart": "--yes",
    "restore": "--yes",
    "rollback": "--yes",
    "snapshot": "--yes",
    "drain": "--allow-restarts",
}
_YES_IS_ENTER = {"new", "drain"}


class Script:
    """Notes the facts of each command, request and look under the title of the present step."""

    def __init__(self, site: InheritedSite) -> None:
        self.site = site
        self.steps: Steps = {}
        self._facts: dict[str, str] = {}
        self._seen_tasks = set(site.cluster.world.tasks)

    def step(self, title: str) -> None:
        assert title not in self.steps, f"two steps are called {title!r}"
        self._facts = self.steps[title] = {}

    def run(self, line: str) -> str:
        """Run a command, and return its standard output. pytest shows it if the test fails."""
        output, errors = self._stream(), io.StringIO()
        with pytest.MonkeyPatch.context() as patch:
            words, keyboard = self._input(shlex.split(line)[1:], errors)
            patch.setattr(sys, "stdin", keyboard)
            patch.setattr(sys, "stdout", output)
            patch.setattr(sys, "stderr", errors)
            self.site.sleep_through(0)
            code = main.outcome(words)
        print(f"$ {line}  # {code}\n{output.getvalue()[:3000]}{errors.getvalue()}")  # noqa: T201
        self._note(line, {"exit code": str(code)})
        if "--json" in line:
            self._note_json(line, output.getvalue())
        elif "--ansible" in line:
            inventory = yaml.safe_load(output.getvalue().replace("!unsafe ", ""))
            self._note_json(line, json.dumps(inventory))
        self.site.wait(10)
        return output.getvalue()

    def request(self, line: str, token: str = "") -> None:
        """Send a request such as ``GET /status`` to the daemon's port."""
        status, body = self._answer(line, token)
        name = f"{line} with a token" if token else line
        self._note(name, {"status": str(status)})
        if body.startswith(("{", "[")):
            self._note_json(name, body)
        elif line == "GET /metrics":
            self._note(name, facts.of_metrics(body))

    def monitor(self) -> None:
        """Ask what Prometheus and Uptime Kuma ask."""
        for path in ("/metrics", "/cluster-ok", "/healthz", "/readyz"):
            self.request(f"GET {path}")

    def look(self) -> None:
        """Note the state of pvesim, and the tasks that qlop has started since the last look."""
        tasks = self.site.cluster.world.tasks
        new = [upid for upid in tasks if upid not in self._seen_tasks]
        self._seen_tasks.update(new)
        of_qlop = [tasks[upid] for upid in new if tasks[upid].user.startswith("qlop@")]
        self._note("pvesim", facts.of_cluster(self.site.cluster.world, of_qlop))

    def _stream(self) -> io.StringIO:
        return io.StringIO()

    def _input(self, words: list[str], _screen: io.StringIO) -> tuple[list[str], io.StringIO]:
        return words, io.StringIO()

    def _note_json(self, source: str, text: str) -> None:
        with contextlib.suppress(ValueError):  # A command that fails may print no document.
            self._note(source, dict.fromkeys(facts.of_json(json.loads(text)), facts.PRESENT))

    def _note(self, source: str, found: dict[str, str]) -> None:
        for name, value in found.items():
            assert f"{source}: {name}" not in self._facts, f"{source} is twice in one step"
            self._facts[f"{source}: {name}"] = value

    def _answer(self, line: str, token: str) -> tuple[int, str]:
        settings = yaml.safe_load((self.site.root / "qlop.yaml").read_text())
        host, _, port = settings["web"]["listen"].partition(":")
        headers = [f"{line} HTTP/1.0", f"Host: {host}:{port}", "Accept: application/json"]
        if token:
            headers.append(f"Authorization: Bearer {token}")
        connection = socket.create_connection((host, int(port)))

        async def exchange() -> bytes:
            reader, writer = await asyncio.open_connection(sock=connection)
            with contextlib.closing(writer):
                writer.write("\r\n".join([*headers, "Content-Length: 0", "", ""]).encode())
                return await reader.read()

        answer = self.site._beside(exchange())  # noqa: SLF001 - lets the daemon run meanwhile
        head, _, body = answer.decode().partition("\r\n\r\n")
        return int(head.split()[1]), body


class Person(Script):
    """Types the same lines at a terminal, and answers as their options do.

    Where an option only confirms, the person leaves it out, and types the word. All other
    questions get Enter, also those for which ``--yes`` only takes the default.
    """

    def _stream(self) -> io.StringIO:
        return _Terminal()

    def _input(self, words: list[str], _screen: io.StringIO) -> tuple[list[str], io.StringIO]:
        if "--json" in words:
            return words, _Keyboard(None)
        option = _CONFIRMING.get(words[0])
        left_out = {option, "--yes"} if words[0] in _YES_IS_ENTER else {option}
        typed = [word for word in words if word not in left_out]
        return typed, _Keyboard(_screen if option in words else None)


class _Terminal(io.StringIO):
    def isatty(self) -> bool:
        return True


class _Keyboard(_Terminal):
    """Confirms the last question on the screen. Without a screen, it presses Enter."""

    def __init__(self, screen: io.StringIO | None) -> None:
        super().__init__()
        self._screen = screen

    def readline(self, _size: int = -1) -> str:
        if self._screen is None:
            return "\n"
        if self._screen.getvalue().rstrip().endswith("Approve this too? [y/N]:"):
            return "\n"  # `--yes` leaves this request out.
        return ["y", *re.findall(r"[Tt]ype (\S+) to", self._screen.getvalue())][-1] + "\n"
