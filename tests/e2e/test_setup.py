"""``qlop setup`` connects qlop to a simulated cluster, and ``qlop doctor`` checks the result."""

import json
import os
import socket
import stat
from collections.abc import Iterator
from pathlib import Path

import pytest

from pvesim import cluster_spec
from pvesim.http.server import SimServer
from pvesim.lab import Lab
from qlop.reporting.render import pveum
from tests.e2e import node_shell
from tests.e2e.commands import qlop, served_cluster
from tests.e2e.pseudo_terminal import PseudoTerminal
from tests.e2e.served import SECRET, clean_environment, lose_node, wait_until

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # a simulated cluster in real time, thirty times as fast
    pytest.mark.timeout(240),
]

ROOT_TOKEN = "root@pam!qlop"
CLUSTER = """
base: hospital
guests:
  - {vmid: 100, node: pve1, running: true, config: {name: web, memory: 1024, scsi0: "local-lvm:4",
     net0: "virtio,bridge=vmbr0"}}
"""


@pytest.fixture
def server(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[SimServer]:
    with served_cluster(tmp_path, cluster_spec.load(CLUSTER), monkeypatch) as server:
        for name in [name for name in os.environ if name.startswith("QLOP_")]:
            monkeypatch.delenv(name)
        monkeypatch.setenv("QLOP_API_TOKEN_SECRET", SECRET)
        yield server


@pytest.fixture
def config(tmp_path: Path) -> Path:
    return tmp_path / "etc" / "qlop.yaml"


def printed_commands(terminal: PseudoTerminal, images: str = "n") -> list[str]:
    """Answer the question about images, and return the commands that ``qlop setup`` then shows."""
    terminal.wait_for("Let qlop create guests from images?")
    terminal.type(f"{images}\n")
    return commands_in(terminal.wait_for("Paste the output here"))


def commands_in(shown: str) -> list[str]:
    """Return the commands that a person copies from the output of ``qlop setup``."""
    block = shown.partition("pveum user token remove")[2].split("\n\n")[1]
    return block.splitlines()


def test_new_user_needs_one_command_and_one_paste(
    server: SimServer, config: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    arguments = ("setup", server.url, "--config", str(config))
    with PseudoTerminal(clean_environment({"COLUMNS": "400"}), *arguments) as terminal:
        printed = printed_commands(terminal)
        assert server.fingerprint in terminal.text
        assert "Unrestricted" not in str(printed)
        assert "Datastore.Allocate'" not in str(printed)
        output = node_shell.run(server, tmp_path / "node", printed)
        terminal.paste(output)
        terminal.wait_for("The certificate is that of a node of this cluster.")
        terminal.wait_for("Write manifests for all guests")
        terminal.type("y\n")
        terminal.wait_for("Where should messages go?")
        terminal.type("\n")
        terminal.wait_for("Let qlop keep changes")
        terminal.type("\n")
        terminal.wait_for("Paste the push URL")
        terminal.type("\n")
        terminal.wait_for("Open the page")
        terminal.type("\n")
        terminal.wait_for("FAILURES: 0")
        assert terminal.exit_code() == 0, terminal.text
    secret = config.with_name("api-token").read_text().strip()
    assert secret in output
    assert secret not in terminal.text

    assert "ca_file" in config.read_text()
    assert secret not in config.read_text()
    assert stat.S_IMODE(config.with_name("api-token").stat().st_mode) == 0o600
    assert {path.name for path in (config.parent / "desired-state").iterdir()} == {
        "cluster.yaml",
        "web.yaml",
    }
    del os.environ["QLOP_API_TOKEN_SECRET"]
    assert qlop(capsys, "plan", "--config", str(config))[0] == 0


def test_setup_in_a_script_needs_no_terminal(
    server: SimServer, config: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    arguments = ["setup", *server.urls, "--config", str(config), "--yes", "--no-start"]
    arguments += ["--token-id", ROOT_TOKEN]

    code, _, err = qlop(capsys, *arguments)
    assert (code, "Add --fingerprint" in err) == (1, True), err
    assert not config.exists()

    code, _, err = qlop(capsys, *arguments, "--fingerprint", "AB:" * 31 + "AB")
    assert (code, "Another machine may have answered" in err) == (1, True), err
    assert not config.exists()

    lose_node(server, "node pve1 down")
    wait_until(lambda: not is_listening(server.urls[0]))
    code, out, err = qlop(capsys, *arguments, "--fingerprint", server.fingerprint)
    assert (code, "FAILURES: 0" in out) == (0, True), out + err
    assert "Node pve1 is offline" in out
    server.do("node pve1 up")
    wait_until(lambda: is_listening(server.urls[0]))
    assert all(url in config.read_text() for url in server.urls)

    config.write_text(config.read_text() + "interval: 20s\n")
    before = config.read_text()
    arguments[1:4] = server.urls[:1]
    code, out, err = qlop(capsys, *arguments, "--fingerprint", server.fingerprint)
    assert code == 0, out + err
    assert "interval: 20s" in config.read_text()
    (copy,) = config.parent.glob("qlop.yaml.*")
    assert copy.read_text() == before


def test_setup_imports_nothing_if_the_manifests_are_in_git(
    server: SimServer, config: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    config.parent.mkdir()
    config.write_text("git: {url: /missing/cluster.git}\n")
    arguments = ["setup", *server.urls, "--config", str(config), "--yes", "--no-start"]
    arguments += ["--token-id", ROOT_TOKEN, "--fingerprint", server.fingerprint]

    _, out, _ = qlop(capsys, *arguments)

    assert [*config.parent.rglob("*.yaml")] == [config]
    assert "FAIL: /missing/cluster.git can't be used" in out
    assert "PASS: The cluster has a quorum." in out


def test_refused_secret_is_asked_again(
    server: SimServer, config: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv("QLOP_API_TOKEN_SECRET")
    arguments = ("setup", server.url, "--config", str(config), "--token-id", ROOT_TOKEN)
    with PseudoTerminal(clean_environment({}), *arguments) as terminal:
        printed_commands(terminal)
        terminal.paste("hello\n")
        terminal.wait_for("No secret found.")
        terminal.wait_for("Paste the output here")
        terminal.paste(f"{SECRET[:-1]}0\n")
        terminal.wait_for("Does PVE show this fingerprint too")
        terminal.type("y\n")
        terminal.wait_for("PVE refuses the API token")
        terminal.wait_for("Paste the output here")
        terminal.paste(f"│ value        │ {SECRET} │\n└──────┘\n")
        terminal.wait_for("Write manifests for all guests")
        terminal.interrupt()
        assert terminal.exit_code() == 130, terminal.text
    assert SECRET not in terminal.text
    assert config.exists()

    with PseudoTerminal(clean_environment({}), *arguments, "--no-import") as terminal:
        terminal.wait_for("Change its connection to the cluster?")
        terminal.type("\n")
        terminal.wait_for("Where should messages go?")
        terminal.type("\n")
        for question in ("Let qlop keep changes", "Paste the push URL", "Open the page"):
            terminal.wait_for(question)
            terminal.type("\n")
        assert "No outside monitor" in terminal.wait_for("FAILURES: 0")
        assert "Paste the output here" not in terminal.text
        assert "Does PVE show this fingerprint too" not in terminal.text


def test_secret_is_not_sent_to_a_machine_outside_the_cluster(
    server: SimServer, config: Path
) -> None:
    other = ":".join(["AB"] * 32)
    arguments = ("setup", server.url, "--config", str(config), "--token-id", ROOT_TOKEN)
    with PseudoTerminal(clean_environment({}), *arguments, "--no-images") as terminal:
        terminal.wait_for("Paste the output here")
        terminal.paste(f"sha256 Fingerprint={other}\n{SECRET}\n")
        terminal.wait_for("is not a node of this cluster")
        assert terminal.exit_code() == 1
    assert not config.with_name("api-token").exists()


def test_token_without_privileges_is_explained(
    server: SimServer,
    config: Path,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    output = node_shell.run(
        server, tmp_path / "node", [*pveum.user_commands(pveum.CALLER), 'echo "$secret"']
    )
    monkeypatch.setenv("QLOP_API_TOKEN_SECRET", json.loads(output)["value"])
    arguments = ["setup", server.url, "--config", str(config), "--yes", "--no-start"]
    arguments += ["--fingerprint", server.fingerprint]

    code, _, err = qlop(capsys, *arguments)

    assert (code, "PVE accepts the token, but it lacks privileges" in err) == (1, True), err
    node_shell.run(server, tmp_path / "node", err.partition("again:")[2].strip().splitlines())
    monkeypatch.delenv("QLOP_API_TOKEN_SECRET")
    code, out, err = qlop(capsys, *arguments)
    assert code == 0, out + err


def test_doctor_reports_problems_and_what_to_do(
    server: SimServer, config: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    arguments = ["setup", *server.urls, "--config", str(config), "--yes", "--no-start"]
    arguments += ["--token-id", ROOT_TOKEN, "--fingerprint", server.fingerprint]
    assert qlop(capsys, *arguments)[0] == 0
    lose_node(server, "node pve3 down")
    web = config.parent / "desired-state" / "web.yaml"
    web.write_text(web.read_text().replace("vmbr0", "vmbr7"))

    code, out, _ = qlop(capsys, "doctor", "--config", str(config), "--json")

    found = json.loads(out)
    problems = {
        result["message"].partition(":")[0]: result
        for result in found["results"]
        if result["outcome"] in {"warn", "fail"}
    }
    assert code == 1, problems
    assert any("pve3 is offline" in message for message in problems), problems
    assert any("vmbr7" in result["message"] for result in problems.values()), problems
    assert found["summary"]["fail"] == 2, "the bridge is missing on both nodes"

    server.do(f"token {ROOT_TOKEN} revoke")
    code, out, _ = qlop(capsys, "doctor", "--config", str(config))
    assert code == 1
    assert "PVE refuses the API token" in out


def test_doctor_prints_the_commands_for_missing_privileges(
    server: SimServer, config: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    arguments = ["setup", server.url, "--config", str(config), "--read-only", "--no-start"]
    with PseudoTerminal(clean_environment({"COLUMNS": "400"}), *arguments) as terminal:
        shown = terminal.wait_for("Paste the output here")
        terminal.paste(node_shell.run(server, tmp_path / "node", commands_in(shown)))
        terminal.wait_for("Write manifests for all guests")
        terminal.type("y\n")
        terminal.wait_for("SUMMARY")
        assert terminal.exit_code() == 0, terminal.text
    assert "The token can only read" in terminal.text
    os.environ.pop("QLOP_API_TOKEN_SECRET")

    _, out, _ = qlop(capsys, "doctor", "--config", str(config), "--json")
    (result,) = [
        result for result in json.loads(out)["results"] if "can only read" in result["message"]
    ]
    node_shell.run(server, tmp_path / "node", result["remedy"].splitlines()[1:])

    code, out, _ = qlop(capsys, "doctor", "--config", str(config))
    assert code == 0, out
    assert "The token has all privileges to manage guests." in out


def is_listening(url: str) -> bool:
    with socket.socket() as client:
        return client.connect_ex(("127.0.0.1", int(url.rpartition(":")[2]))) == 0


def test_served_cluster_leads_setup_only_to_loopback(server: SimServer) -> None:
    lab = Lab()
    lab.cluster, lab.now = server.cluster, server.cluster.now

    rows = lab.call("GET", "/cluster/status").data

    assert {row["ip"] for row in rows if row["type"] == "node"} == {"127.0.0.1"}
