"""On a terminal, a drain asks once for all restarts, and for both ways."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from qlop.model.guest.guest import GuestKind
from tests.e2e import served
from tests.e2e.pseudo_terminal import PseudoTerminal

pytestmark = [pytest.mark.real, pytest.mark.slow]  # starts processes


@pytest.mark.machine_clock  # A command on a terminal has it, and dates its approvals by it.
def test_one_yes_empties_the_node_and_fills_it_again(tmp_path: Path) -> None:
    vm = replace(served.managed_vm("db", 10000, vga="std,clipboard=vnc"), running=True)
    keys = {"power": "running", "placement": "{preferred: [pve1]}", "update": "{readyAfter: 0s}"}
    with served.serve_site(tmp_path, served.spec(vm), speed=100) as site:
        site.declare(
            served.service("db", **keys), served.service("web", GuestKind.CONTAINER, **keys)
        )

        def on_node() -> int:
            guests = site.cluster.world.guests.values()
            return sum(one.is_running and one.node == "pve1" for one in guests)

        def run(command: str, answer: str, code: int) -> str:
            with PseudoTerminal(site.environment, *command.split()) as terminal:
                if answer:
                    terminal.wait_for("Type yes")
                    terminal.type(f"{answer}\n")
                assert terminal.exit_code() == code, terminal.text
                assert terminal.text.count("Type yes") == bool(answer)
                return terminal.text

        with served.run_daemon(site, QLOP_INTERVAL="1s") as daemon:
            served.wait_until(lambda: "journal-incomplete" in str(daemon.get("/status")))
            assert "; create web, by" in site.qlop("confirm-missing", "--yes").stdout
            served.wait_until(daemon.is_converged, why=lambda: site.qlop("status").stdout)
            run("drain pve1 --yes", "", 3)
            assert "`qlop approve web`" in run("drain pve1", "no", 3)
            assert on_node() == 2
            run("drain pve1", "yes", 0)
            assert on_node() == 0
            served.wait_until(daemon.is_converged)
            assert "The drain of node pve1 has ended" in run("revoke pve1", "", 0)
            served.wait_until(lambda: on_node() == 2)
            served.wait_until(daemon.is_converged)
            run("drain pve1", "yes", 0)
            served.wait_until(daemon.is_converged)
            edited = served.service(
                "web",
                GuestKind.CONTAINER,
                container="{tty: 3}",
                changes="{writeAhead: true}",
                **keys,
            )
            site.declare(served.service("db", **keys), edited)
            served.wait_until(lambda: "Waiting for an approval" in str(daemon.get("/status")))
            assert "changes of container.tty" in " ".join(run("revoke pve1", "yes", 0).split())
            served.wait_until(lambda: on_node() == 2)
            served.wait_until(daemon.is_converged)
            run("drain pve1", "yes", 0)
            orders = json.loads(daemon.get("/status")[1])["orders"]
            first = next(one["id"] for one in orders if one["kind"] == "drain")
            assert site.qlop("revoke", first).stdout.count("Ended: ") == 2
