"""``qlop setup`` creates and replaces a token under PVE's ``token-policy``."""

import asyncio
import contextlib
from datetime import UTC, datetime

import pytest

from pvesim import cluster_spec
from qlop.adapters.pve.http.client import ProxmoxerApi
from qlop.cli.settings import settings_file
from qlop.reporting.render import pveum
from qlop.upkeep.early_warnings import policies
from tests.e2e import node_shell
from tests.e2e.commands import served_cluster
from tests.e2e.pseudo_terminal import PseudoTerminal
from tests.e2e.served import clean_environment
from tests.e2e.test_setup import commands_in

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(240)]  # real shells


def test_token_that_must_expire_and_gets_no_new_date_is_replaced(tmp_path, monkeypatch):
    config = tmp_path / "etc" / "qlop.yaml"

    def set_up(*words, is_second=False):
        options = ("--read-only", "--no-import", "--no-start", "--config", str(config))
        with PseudoTerminal(clean_environment({"COLUMNS": "400"}), *words, *options) as terminal:
            if is_second:
                terminal.wait_for("Change its connection")
                terminal.type("y\n")
            shown = terminal.wait_for("Paste the output here")
            assert pveum.EXPIRY in shown
            typed = [
                one.replace("--privsep 1", f"--privsep 1 {pveum.EXPIRY}")
                for one in commands_in(shown)
            ]
            terminal.paste(node_shell.run(server, tmp_path / "node", typed))
            terminal.wait_for("The settings are in")

    def warnings():
        settings = settings_file.load(file=config, environ={}, overrides={}).settings
        with contextlib.closing(ProxmoxerApi(settings.api)) as api:
            found = asyncio.run(policies.check(api, settings, None, datetime.now(UTC)))
        return found[policies.TOKENS]

    with served_cluster(tmp_path, cluster_spec.hospital(), monkeypatch) as server:
        world = server.cluster.world
        world.options["token-policy"] = "require-expiry=1,disallow-expiry-extension=1"
        set_up("setup", server.url)
        world.access.users["qlop@pve"].tokens["daemon"].expire -= 25 * 86400
        (found,) = warnings()

        set_up(*found.hint.commands[0].words[1:], is_second=True)

        assert warnings() == ()
