"""qlop reaches its nodes by name, and starts the guest that is its only name server."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from pvesim.cluster_spec import GuestSpec
from pvesim.messages import SimRequest, SimResponse
from tests.adapters.name_server import NameServer, name_server
from tests.e2e import served
from tests.e2e.served import Site

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # the daemon runs as a process, over HTTPS
    pytest.mark.timeout(180),
]

VM = GuestSpec(vmid=100, node="pve2", running=True, config={"name": "dns", "scsi0": "local-lvm:4"})
CONTAINER = GuestSpec(
    vmid=100,
    node="pve2",
    kind="lxc",
    running=True,
    config={"hostname": "dns", "rootfs": "local-lvm:4", "net0": "name=eth0,bridge=vmbr0,ip=dhcp"},
)
RESOLVER = """
import os, socket, time
of_system = socket.getaddrinfo
def look_up(host, *arguments, **options):
    if host.startswith("pve"):
        if os.path.exists({down!r}):
            time.sleep({hangs_s})
            raise socket.gaierror(socket.EAI_AGAIN, "Temporary failure in name resolution")
        host = "127.0.0.1"
    return of_system(host, *arguments, **options)
socket.getaddrinfo = look_up
"""


@pytest.fixture
def names() -> Iterator[NameServer]:
    with name_server(pve1=["127.0.0.1"], pve2=["127.0.0.1"], pve3=["127.0.0.1"]) as server:
        yield server


@pytest.fixture
def site(request: pytest.FixtureRequest, tmp_path: Path, names: NameServer) -> Iterator[Site]:
    """Yield a site whose names resolve while guest 100 runs. Otherwise the file `down` exists."""

    def follow_guest(_: SimRequest, response: SimResponse) -> SimResponse:
        if names.is_up():
            (tmp_path / "down").unlink(missing_ok=True)
        else:
            (tmp_path / "down").touch()
        return response

    with served.serve_site(tmp_path, served.spec(request.param)) as site:
        names.is_up = lambda: site.cluster.world.guests[100].is_running
        site.cluster.answer = follow_guest
        endpoints = [f"{node}:{site.server.ports[node]}" for node in names.addresses]
        site.environment["QLOP_API_ENDPOINTS"] = " ".join(endpoints)
        site.journal.parent.mkdir()
        site.declare()
        imported = site.qlop("import", "--all", "--out", str(site.desired))
        assert imported.returncode == 0, imported.stderr
        yield site


def resolver(site: Site, hangs_s: float) -> str:
    return RESOLVER.format(down=str(site.home / "down"), hangs_s=hangs_s)


@pytest.mark.parametrize("site", [VM], indirect=True)
def test_new_daemon_starts_the_crashed_name_server_while_look_ups_hang(
    site: Site, names: NameServer
) -> None:
    with served.run_daemon(site, bug=resolver(site, 0)) as daemon:
        served.wait_until(daemon.answers, why=daemon.log)
        daemon.await_cycles(1)
        assert site.qlop("adopt", "--all").returncode == 0
        daemon.terminate()
    site.do("guest 100 crash")
    (site.home / "down").touch()
    assert not names.is_up()

    with served.run_daemon(site, bug=resolver(site, 3600)) as daemon:
        served.wait_until(names.is_up, why=daemon.log)
        daemon.terminate()

    assert "can't be resolved" not in daemon.log()


@pytest.mark.parametrize("site", [CONTAINER], indirect=True)
def test_restart_of_the_name_server_ends_with_its_start(site: Site, names: NameServer) -> None:
    with served.run_daemon(site, bug=resolver(site, 0)) as daemon:
        served.wait_until(daemon.answers, why=daemon.log)
        daemon.await_cycles(1)
        assert site.qlop("adopt", "--all").returncode == 0

        restarted = site.qlop("restart", "dns", "--yes")

        assert restarted.returncode == 0, restarted.stdout + restarted.stderr
    assert "POST /nodes/pve2/lxc/100/status/start" in site.cluster.routes()
    assert names.is_up()


@pytest.mark.parametrize("site", [VM], indirect=True)
def test_commands_use_the_known_address_and_verify_the_name(site: Site, names: NameServer) -> None:
    site.do("guest 100 crash")
    port = site.server.ports["pve1"]
    file = site.journal.with_name("addresses.json")
    assert not names.is_up()

    doctor = " ".join(site.qlop("doctor").stdout.split())
    assert f"https://pve1:{port} can't be resolved. qlop uses its last address." in doctor
    assert "All reads of the status work." in doctor
    unknown = site.qlop("doctor", QLOP_API_ENDPOINTS=f"other:{port}")
    assert "the host name can't be resolved" in " ".join(unknown.stdout.split())

    file.write_text(json.dumps({"other": "127.0.0.1"}))
    refused = site.qlop("doctor", QLOP_API_ENDPOINTS=f"other:{port}")
    assert "qlop can't verify it for other" in " ".join(refused.stdout.split())
