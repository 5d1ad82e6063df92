"""A new user follows the tutorial, from the package to the page. Then an alert fires."""

import re
from collections.abc import Callable

import pytest

from tests.e2e.pseudo_terminal import PseudoTerminal
from tests.e2e.served import wait_until
from tests.e2e.test_setup import printed_commands
from tests.guides import blocks
from tests.guides.guide import Guide
from tests.packaging import pve1
from tests.packaging.machine import ENVIRONMENT, Machine

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # builds and installs the package
    pytest.mark.timeout(900),
]
CONFIGURATIONS = ["grep -v '^#' /etc/pve/*.conf"]
"""Prints all options of all guests, without their notes."""
START_PROMETHEUS = """\
cp /usr/share/qlop/prometheus/alerts.yaml /etc/prometheus/qlop-alerts.yaml
cp --backup /usr/share/qlop/prometheus/prometheus.yml /etc/prometheus/prometheus.yml
echo 'ARGS="--web.listen-address=127.0.0.1:9090"' > /etc/default/prometheus
systemctl restart prometheus
"""


@pytest.mark.guide(
    "tutorial.md",
    "1. Install qlop",
    "2. Connect it to the cluster",
    "3. Put the manifests into git",
    "4. Adopt the guests",
    "5. Make a change by a commit",
    "7. Open the page",
)
@pytest.mark.guide("install.md", "2. Connect it to your cluster", "If something does not work")
def test_first_hour(guide: Guide, machine: Machine, node: Callable[[list[str]], str]) -> None:
    before = node(CONFIGURATIONS)
    machine.run(guide.take("scripts/package").removeprefix("scripts/package\n"))
    set_up(machine, on_both_pages(guide, "qlop setup pve1"), node)
    checks = machine.run(on_both_pages(guide, "qlop doctor"))
    assert "PASS: The daemon is running." in checks
    assert "is not in git" in checks

    machine.run(guide.take("qlop setup --git"))
    machine.run(guide.take("git clone"))
    assert "PASS: qlop has write access to the branch main" in machine.run("qlop doctor")
    assert "byHand: keep" in machine.run("cat cluster/cluster.yaml")
    machine.run(guide.take("qlop adopt"))
    check_output(machine, guide.take("qlop plan\n"), code=0)

    machine.run(guide.take("sed -i"))
    check_output(machine, guide.take("qlop plan ~"), code=2)
    assert "hospital\n" not in node(["cat /etc/pve/100.conf"])
    report = machine.run(guide.take("qlop report"))
    assert "not interrupted" in report
    assert "by Ani: Describe the web server" in report
    assert "#The web site of the hospital\n" in node(["cat /etc/pve/100.conf"])

    assert "12/12" in machine.run(guide.take("qlop status"))
    open_page(machine)
    see_alert(machine)
    assert node(CONFIGURATIONS) == before
    change_in_the_gui(machine, node)


def change_in_the_gui(machine: Machine, node: Callable[[list[str]], str]) -> None:
    """The daemon commits a change, and the person's next push works."""
    machine.run("sed -i -e '/^keep:/a\\  wait: 1s' -e '$a interval: 5s' /etc/qlop/qlop.yaml")
    machine.run("systemctl restart qlop")
    node(["pvesh set /nodes/pve2/qemu/100/config --memory 2048"])
    last = "git -C /srv/git/cluster.git log -1 --format='%cn: %s'"
    wait_until(lambda: "qlop: web: memory" in machine.run(last), why=machine.log)
    machine.run("cd cluster; echo '#' >> dns.yaml; git commit -am Comment; git pull; git push")
    assert "memory: 2GiB" in machine.run("cat cluster/web.yaml")


def on_both_pages(guide: Guide, command: str) -> str:
    (script,) = {guide.take(command), guide.take(command)}
    return script


def set_up(machine: Machine, script: str, node: Callable[[list[str]], str]) -> None:
    with PseudoTerminal(ENVIRONMENT, program=machine.command(script)) as terminal:
        terminal.paste(node(printed_commands(terminal)))
        for question in ("Write manifests for all guests", "Install and start the service"):
            terminal.wait_for(question)
            terminal.type("y\n")
        terminal.wait_for("Where should messages go?")
        terminal.type("\n")
        terminal.wait_for("Let qlop keep changes")
        terminal.type("y\n")
        terminal.wait_for("Paste the push URL")
        terminal.type("\n")
        for question in ("Open the page", "Look for applications"):
            terminal.wait_for(question)
            terminal.type("\n")
        assert terminal.exit_code() == 0, terminal.text + machine.log()
    assert not machine.path("/etc/systemd/system/qlop.service").exists(), "it would hide upgrades"


def check_output(machine: Machine, script: str, *, code: int) -> None:
    """Check that a command prints what the tutorial shows."""
    (block,) = [block for block in blocks.of_page("tutorial.md") if block.script == script]
    assert block.text.partition("\n")[2] in machine.run(script, code=code)


def open_page(machine: Machine) -> None:
    fetch = "curl --silent --show-error --fail http://127.0.0.1:9650/"
    page = machine.run(fetch)
    overview = machine.run(f"{fetch}page/overview")
    assert [name for name in pve1.VMS + pve1.CONTAINERS if name not in overview] == []
    for file in re.findall(r'<(?:script|link)[^>]* (?:src|href)="/?([^":]+)"', page):
        machine.run(f"{fetch}{file} --output /dev/null")


def see_alert(machine: Machine) -> None:
    """Let an alert of the package fire and end, with shorter waiting times."""
    machine.run("sed -Ei 's/(for|_interval): .*/\\1: 1s/' /usr/share/qlop/prometheus/*")
    machine.run("apt install --no-install-recommends prometheus\n")
    machine.run(START_PROMETHEUS)
    firing = """promtool query instant http://127.0.0.1:9090 'ALERTS{alertstate="firing"}'"""
    leading = "promtool query instant http://127.0.0.1:9090 qlop_leading"
    wait_until(lambda: "=> 1" in machine.run(leading, code=None), why=machine.log)
    wait_until(lambda: "QlopNotRunning" not in machine.run(firing), why=machine.log)

    machine.run("systemctl stop qlop")
    wait_until(lambda: "QlopNotRunning" in machine.run(firing), why=machine.log)
    machine.run("systemctl start qlop")
    wait_until(lambda: "QlopNotRunning" not in machine.run(firing), why=machine.log)
