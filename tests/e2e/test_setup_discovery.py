"""Setup offers ``qlop discover`` at its end, and probes nothing before two answers of a person."""

import json

import pytest

from pvesim import cluster_spec
from qlop.cli.demo import demo_network
from tests.e2e import node_shell, served
from tests.e2e.pseudo_terminal import PseudoTerminal
from tests.e2e.test_setup import commands_in

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(240)]  # starts processes

OFFER = "Look for applications to check?"
HINT = "To check whether the applications in your guests answer: qlop discover"
TAKEN = (("To write the checks", "all"), ("Require these titles", "n"))


def test_setup_probes_only_after_yes(tmp_path):
    spec = cluster_spec.only(cluster_spec.site("inherited-apps"), "intranet")
    with (
        served.serve_site(tmp_path, spec) as site,
        demo_network.simulated(site.cluster.world, tmp_path),
    ):
        truth = site.cluster.world.truth
        settings = {
            "QLOP_CONFIG": f"{tmp_path}/etc/qlop.yaml",
            "QLOP_SIMULATED_NETWORK": json.dumps(demo_network.settings(tmp_path)),
        }
        environment = served.clean_environment({**settings, "COLUMNS": "400"})
        words = ("setup", "--read-only", "--no-import", site.server.url)
        with PseudoTerminal(environment, *words, "--no-start") as terminal:
            printed = commands_in(terminal.wait_for("Paste the output here"))
            terminal.paste(node_shell.run(site.server, tmp_path / "node", printed))
            assert terminal.exit_code() == 0, terminal.text
        assert HINT in terminal.text

        def set_up_again(*answers: tuple[str, str]) -> str:
            with PseudoTerminal(environment, *words) as terminal:
                terminal.wait_for("Change its connection")
                terminal.type("y\n")
                for question in ("Where should messages go?", "Paste the push URL"):
                    terminal.wait_for(question)
                    terminal.paste("\n")
                for question, answer in answers:
                    terminal.wait_for(question)
                    assert not truth.connections or question in dict(TAKEN)
                    terminal.type(f"{answer}\n")
                assert terminal.exit_code() == 0, terminal.text
            return terminal.text

        with served.run_daemon(settings, words=("run", "--watch")) as daemon:
            served.wait_until(lambda: daemon.get("/readyz")[0] == 200, why=daemon.log)
            assert HINT in set_up_again((OFFER, "n"))
            script = served.run(settings, *words, "--yes")
            assert HINT in script.stdout + script.stderr
            assert not truth.connections

            set_up_again((OFFER, "y"), ("To connect", "y"), *TAKEN)

        assert {vmid for vmid, _ in truth.connections} == {114}
        assert not truth.other_connections
        assert "vmid: 114" in (tmp_path / "etc/state/checks.yaml").read_text()
