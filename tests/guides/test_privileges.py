"""The ``pveum`` commands of the guides give qlop's token the privileges that they promise."""

from pathlib import Path

import pytest

from pvesim.core.access import Identity
from tests.e2e import node_shell
from tests.e2e.served import serve_site, spec
from tests.guides.guide import Guide
from tests.guides.shell import Shell
from tests.pvesim import documented

pytestmark = [pytest.mark.real, pytest.mark.slow]  # starts processes

RUN_PROGRAMS = "VM.GuestAgent.Unrestricted"


@pytest.mark.guide("backups.md#backups", "Without backup jobs")
@pytest.mark.guide("health.md#healing", "The steps")
def test_privileges_are_added_to_those_of_the_installation(guide: Guide, tmp_path: Path) -> None:
    roles = {name: role for name, role in documented.ROLES.items() if name != documented.OPTIONAL}
    token = Identity(user=documented.QLOP, token="daemon")
    with serve_site(tmp_path, documented.granted(spec(), roles)) as site:
        access = site.cluster.world.access
        for role, path, privilege in (
            ("QlopAgents", "/vms/10000", RUN_PROGRAMS),
            ("QlopBackups", "/storage/nas", "Datastore.Allocate"),
        ):
            assert not access.may(token, path, privilege)
            assert node_shell.run(site.server, tmp_path, [guide.take(role)]) == ""
            assert access.may(token, path, privilege)

    shell = Shell(directory=tmp_path)
    shell.path("/etc/sudoers.d").mkdir(parents=True)
    guide.run(shell, "sudoers")
    assert "NOPASSWD: /usr/bin/systemctl" in shell.path("/etc/sudoers.d/qlop").read_text()
