"""A new user follows the tutorial on ``qlop sim``, beside a real installation."""

import contextlib
import re
import shlex
import subprocess
import urllib.request
from collections.abc import Callable, Iterator
from itertools import takewhile
from pathlib import Path

import pytest

from tests.e2e.pseudo_terminal import PseudoTerminal
from tests.e2e.served import clean_environment, wait_until
from tests.e2e.test_setup import printed_commands
from tests.guides.guide import Guide
from tests.warm_start import programs

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(400)]  # starts processes

HTTP_CHECK = "  health: [{http: {port: 80}, interval: 1s, timeout: 1s}]"


def pasted(environment: dict[str, str], words: list[str], text: str) -> str:
    """Return the output of a command of qlop that reads ``text``."""
    done = subprocess.run(
        [programs.python(), "-m", "qlop", *words],
        env=environment,
        input=text,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    )
    assert done.returncode == 0, text + done.stdout
    return done.stdout


@contextlib.contextmanager
def opened(environment: dict[str, str], words: list[str]) -> Iterator[Callable[..., str]]:
    """Open the shell of a command of qlop, and yield a function that runs a script in it."""
    with subprocess.Popen(
        [programs.python(), "-m", "qlop", *words],
        env=environment,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    ) as shell:

        def run(script: str, code: int = 0) -> str:
            assert shell.stdin is not None
            assert shell.stdout is not None
            shell.stdin.write(f"(set -eu\n{script}\n) </dev/null; printf '\\nEND\\n%s\\n' $?\n")
            shell.stdin.flush()
            output = "".join(takewhile(lambda line: line != "END\n", shell.stdout))
            assert shell.stdout.readline() == f"{code}\n", script + output
            return output

        yield run
    assert shell.returncode == 0


@pytest.mark.guide(
    "tutorial.md",
    "Without a cluster",
    "2. Connect it to the cluster",
    "3. Put the manifests into git",
    "5. Make a change by a commit",
    "6. Create a new VM",
    "On an empty cluster",
    "7. Open the page",
)
def test_tutorial_needs_no_cluster(guide: Guide, tmp_path: Path) -> None:
    real = tmp_path / "real"
    real.mkdir()
    paths = ("HOME", "QLOP_CONFIG", "QLOP_ORDERS", "QLOP_LEASE", "QLOP_API_TOKEN_SECRET_FILE")
    environment = clean_environment(
        {"PVESIM_DIRECTORY": str(tmp_path / "my sim"), "COLUMNS": "80"}
        | {name: str(real / name) for name in paths}
    )
    sim, node, shell = (
        shlex.split(line, comments=True)[1:] for line in guide.take("qlop sim").splitlines()
    )

    with PseudoTerminal(environment, *sim, "--port=0") as cluster:
        try:
            cluster.wait_for("To cause an accident")
            with PseudoTerminal(environment, *shell) as terminal:
                terminal.wait_for("(sim) ")
                terminal.type(guide.take("qlop setup pve1").replace("pve1", "$NODES"))
                commands = "\n".join(printed_commands(terminal, images="y"))
                terminal.paste(pasted(environment, node, commands))
                terminal.wait_for("Where should messages go?")
                terminal.type("\n")
                terminal.wait_for("Let qlop keep changes")
                terminal.type("y\n")
                for question in ("Paste the push URL", "Open the page"):
                    terminal.wait_for(question)
                    terminal.type("\n")
                assert "The cluster is simulated" in terminal.wait_for("(sim) ")
                terminal.type(guide.take("qlop new web"))
                for _ in ("address", "backup"):
                    terminal.wait_for("]: ")
                    terminal.type("\n")
                assert "Next: qlop apply" in terminal.wait_for("(sim) ")
            with opened(environment, shell) as run:
                assert "FAILURES: 0" in run(guide.take("qlop doctor"))
                assert "To log in: ssh debian@" in run(guide.take("qlop apply"))

                run(f"echo '{HTTP_CHECK}' >> \"$SIM/etc/qlop/desired-state/web.yaml\"")
                into_git = guide.take("qlop setup --git") + guide.take("git clone")
                run(into_git.replace("/srv", '"$SIM"/srv') + guide.take("sed -i"))
                assert "description  [no impact]" in run(guide.take("qlop plan"), code=2)
                report = run(guide.take("qlop report"))
                assert "not interrupted" in report
                assert "by Ani: Describe the web server" in " ".join(report.split())
                run(f"{guide.take('qlop new shop').rstrip()} --yes")  # As Enter at each question.
                assert "shop" in run(guide.take("git add shop.yaml"))
                status = guide.take("qlop status")
                wait_until(lambda: "Nothing is down." in run(status), why=lambda: run(status))
                assert "running, healthy" in run("qlop status --all")
            (page,) = re.findall(r"http://127\S+", terminal.text)
            with urllib.request.urlopen(f"{page}page/overview") as answer:
                assert b'"web"' in answer.read()
        finally:
            cluster.process.terminate()
            code = cluster.exit_code()

    assert code == 0
    assert list(real.iterdir()) == []
    with pytest.raises(OSError, match="refused"):
        urllib.request.urlopen(page)
