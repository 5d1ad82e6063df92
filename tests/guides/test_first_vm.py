"""Three commands of the tutorial lead from an empty cluster to a running VM."""

import re
from dataclasses import replace
from pathlib import Path

import pytest

from pvesim import cluster_spec
from pvesim.cluster_spec import ClusterSpec, NodeSpec
from tests.e2e import node_shell, served
from tests.e2e.pseudo_terminal import PseudoTerminal
from tests.e2e.served import Site
from tests.e2e.test_new import KEY
from tests.e2e.test_setup import printed_commands
from tests.guides import blocks
from tests.guides.guide import Guide
from tests.guides.shell import Shell

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(400)]  # starts processes


def empty(nodes: int) -> ClusterSpec:
    """Return nodes as the installer of PVE 8 leaves them: ``local`` takes no disk images."""
    local = replace(cluster_spec.LOCAL, content=("iso", "vztmpl", "backup"))
    return ClusterSpec(
        nodes=[NodeSpec(name=f"pve{index + 1}", ip="127.0.0.1") for index in range(nodes)],
        storages=(local, cluster_spec.LOCAL_LVM),
        users=(cluster_spec.root(),),
    )


def new_machine(site: Site) -> dict[str, str]:
    """Return the environment of a user with an SSH key, and without settings or a token."""
    (site.home / ".ssh").mkdir()
    (site.home / ".ssh" / "id_ed25519.pub").write_text(f"{KEY}\n")
    kept = ("QLOP_SIMULATED_MIRROR", "QLOP_LOG_AUDIT_SOCKET")
    assert all(site.environment[name] for name in kept)
    return {name: site.environment[name] for name in kept} | {
        "QLOP_CONFIG": str(site.home / "etc" / "qlop" / "qlop.yaml"),
        "HOME": str(site.home),
        "SUDO_USER": "",
        "COLUMNS": "400",
    }


@pytest.mark.parametrize("nodes", [1, 3])
@pytest.mark.alternative("nodes")
@pytest.mark.guide("tutorial.md", "2. Connect it to the cluster", "On an empty cluster")
def test_first_vm_needs_three_commands(guide: Guide, tmp_path: Path, nodes: int) -> None:
    with served.serve_site(tmp_path, empty(nodes), speed=30) as site:
        settings = new_machine(site)
        shell = Shell(directory=tmp_path, environment=settings)
        words = guide.take("qlop setup").replace("pve1", site.server.url).split()[1:]
        with PseudoTerminal(served.clean_environment(settings), *words, "--no-start") as terminal:
            printed = printed_commands(terminal, images="y")
            assert "as root in every VM" in terminal.text
            terminal.paste(node_shell.run(site.server, tmp_path / "node", printed))
            assert terminal.exit_code() == 0, terminal.text
        assert terminal.text.endswith("qlop new web\n")

        written = guide.run(shell, "qlop new", typed="\n\n")
        manifest = shell.path("/etc/qlop/desired-state/web.yaml").read_text()
        shown = manifest.replace(KEY.split()[1], "AAAA…")
        assert shown in [block.text for block in blocks.of_page("tutorial.md")]
        assert len(manifest.splitlines()) <= 13
        assert written.endswith(f"{manifest}Next: qlop apply\n")

        applied = guide.run(shell, "qlop apply")
        assert "download https://cloud.debian.org/" in applied
        found = re.search(r"web runs \((\d+) on pve\d\). To log in: ssh debian@[\d.]+\n$", applied)
        assert found, applied
        assert site.cluster.world.guests[int(found[1])].is_running
        assert "FAILURES: 0" in guide.run(shell, "qlop doctor")


def test_plan_file_shows_the_build_in_a_few_lines_and_covers_it(tmp_path: Path) -> None:
    spec = replace(empty(2), storages=(cluster_spec.LOCAL, cluster_spec.LOCAL_LVM))
    with served.serve_site(tmp_path, spec, speed=30) as site:
        assert site.qlop("new", "web", "--ssh-key", KEY).returncode == 0

        later = site.qlop("plan", "--out", str(tmp_path / "plan")).stdout.partition("Then")[2]
        before = site.qlop("explain", "template/debian-13").stdout
        applied = site.qlop("apply", "--plan", str(tmp_path / "plan"))
        after = site.qlop("explain", "template/debian-13").stdout

    assert applied.returncode == 0, applied.stdout
    assert "Waiting for the file" in before
    assert "https://cloud.debian.org/" in before
    assert "version 1 of" in after
    steps = re.findall(r"^    (\w+ template \S+|start \w+|.*@v1)", later, re.MULTILINE)
    assert steps == [
        "build template debian-13",
        "test template debian-13",
        "test template debian-13",
        "copy template debian-13",
        "clone template 10000",
        "start web",
    ]
