"""From the package to the first message of a watcher, and on to a daemon that manages guests."""

import subprocess
import sys

import pytest

from tests.e2e.pseudo_terminal import PseudoTerminal
from tests.e2e.served import wait_until
from tests.e2e.test_setup import commands_in
from tests.packaging.machine import ENVIRONMENT, HAS_SYSTEMD

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # builds and installs the package
    pytest.mark.timeout(900),
    pytest.mark.skipif(not HAS_SYSTEMD, reason="only the real systemd reads the drop-in"),
]
WEBHOOK = """
from http.server import BaseHTTPRequestHandler, HTTPServer

class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        print(self.rfile.read(int(self.headers["Content-Length"])), flush=True)
        self.send_response(200)
        self.end_headers()

HTTPServer(("127.0.0.1", 8099), Handler).serve_forever()
"""
SOONER = "mkdir -p {0}; printf '[Service]\\nEnvironment={1}\\n' > {0}/sooner.conf".format(
    "/etc/systemd/system/qlop.service.d", "QLOP_NOTIFY_DELAY=1s QLOP_NOTIFY_GROUP_WAIT=1s"
)


@pytest.fixture
def received(machine, tmp_path):
    """The file with all messages."""
    command, file = machine.in_network(sys.executable, "-c", WEBHOOK), tmp_path / "received"
    with file.open("w") as output, subprocess.Popen(command, stdout=output) as server:
        yield file
        server.terminate()


def answer(terminal, answers):
    for question, text in answers.items():
        terminal.wait_for(question)
        terminal.type(f"{text}\n")


def test_setup_starts_a_watcher_and_later_replaces_it(machine, node, received):
    machine.run(f"{SOONER}\napt install ./dist/qlop_*.deb\n")
    with PseudoTerminal(
        ENVIRONMENT, program=machine.command("qlop setup --read-only pve1")
    ) as terminal:
        terminal.paste(node(commands_in(terminal.wait_for("Paste the output here"))))
        answer(
            terminal,
            {
                "Write manifests": "n",
                "Where should messages go?": "json://127.0.0.1:8099",
                "as a watcher?": "y",
                "Paste the push URL": "",
                "Open the page": "y",
                "Look for applications": "n",
            },
        )
        assert terminal.exit_code() == 0, terminal.text + machine.log()

    wait_until(lambda: "qlop has found" in received.read_text(), why=machine.log)
    machine.run("curl --fail --cacert /etc/qlop/page-certificate.pem https://localhost:9651/")
    assert "watches 12 guests" in machine.run("qlop status")

    with PseudoTerminal(ENVIRONMENT, program=machine.command("qlop setup pve1")) as terminal:
        answer(terminal, {"A copy is kept": "y", "from images?": "n"})
        shown = terminal.wait_for("Have you run these commands?")
        node(shown.partition("stays the same.")[2].split("\n\n")[1].splitlines())
        terminal.type("y\n")
        answer(terminal, {"Write manifests": "y", "Install and start the service": "y"})
        answer(terminal, {"Let qlop keep changes": "n", "Paste the push URL": ""})
        answer(terminal, {"Look for applications": "n"})
        assert terminal.exit_code() == 0, terminal.text + machine.log()

    machine.run("qlop adopt --all")
    wait_until(lambda: "12/12" in machine.run("qlop status"), why=machine.log)
