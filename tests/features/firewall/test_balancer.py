"""allowFrom also counts for clients that come through a load balancer."""

from dataclasses import replace
from datetime import timedelta
from pathlib import Path

import pytest

from pvesim.guests import files as guest_files
from pvesim.real.network import closed_network
from qlop.features.balancer.run import haproxy
from qlop.model.ids import ServiceName
from tests.e2e.served import wait_until
from tests.features.balancer.machines import WEB, RealBalancer, application
from tests.features.balancer.manifests import BASE, SINGLE, desired, second_service
from tests.features.firewall.clinic import manifests, running

LB = ServiceName("lb")
EDITS = (
    ("  vmidRange:", "  networks: [{name: wards, addresses: [10.0.30.0/24]}]\n  vmidRange:"),
    ("  publish:", "  allowFrom: [wards]\n  publish:"),
)


def test_balancer_and_service_admit_each_other_and_the_clients() -> None:
    services = desired(*EDITS, ("  guest:", "  guest:\n    allowFrom: []")).services
    titles = {
        name: [one.title for one in service.access.allowed]
        for name, service in services.items()
        if service.access
    }

    assert titles == {LB: ["lb", "wards to 80/tcp"], WEB: ["lb to 8080/tcp", "wards", "web"]}


@pytest.mark.real
@pytest.mark.slow  # starts HAProxy
def test_haproxy_refuses_other_clients_and_remembers_them() -> None:
    other = second_service("{port: 8080}") + "  allowFrom: [wards]\n"
    site = desired(*EDITS, *SINGLE, more=other)
    service = site.services[LB]
    assert service.balancer is not None
    route = next(one for one in service.balancer.routes if one.service == WEB)
    with closed_network() as network, application(network.address) as app:
        balancer = RealBalancer(network.add_machine("lb", "10.0.20.21/24"))
        printer = network.add_machine("printer", "10.0.40.5/24")

        def allow(addresses: str) -> None:
            files = tuple(
                replace(file, content=addresses) if file.path == route.allow_file else file
                for file in service.files
            )
            assert not balancer.equip(replace(site, services={LB: replace(service, files=files)}))

        def status(options: str = "", host: str = "WEB.example:80") -> str:
            return printer.sh(
                f"curl -so /dev/null -w '%{{http_code}}' -H 'Host: {host}' {options} 10.0.20.21"
            )

        allow("0.0.0.0/1\n::/1\n")
        balancer.set(*app.servers)
        assert (status(), status(host="other")) == ("200", "403")
        command = haproxy.read_command(route)
        clients = haproxy.parse_clients(balancer.machine.run(command).out.decode())
        allow("10.0.30.0/24\n")
        wait_until(lambda: status() == "403")

        assert status("-d x -H 'X-Forwarded-For: 10.0.30.5'") == "403"
        wait_until(lambda: balancer.answers(site) == {"web": ("WORKS", 200)})
        assert "127.0.0.1" not in balancer.machine.run(command).out.decode()
        assert clients["10.0.40.5"] < (1, timedelta(minutes=5))


@pytest.mark.slow  # runs a daemon
async def test_list_of_the_balancer_follows_only_approved_rules(tmp_path: Path) -> None:
    balancer = "---\n" + (BASE / "lb.yaml").read_text()
    for old, new in SINGLE:
        balancer = balancer.replace(old, new)

    def site(allow: str) -> str:
        return (
            manifests(allow).replace("vmid: 10000", "vmid: 10000\n  publish: {port: 80}")
            + balancer
        )

    async with running(tmp_path) as clinic:
        world = clinic.cluster.world

        def text(name: str = "qlop-allow.web") -> str:
            return guest_files.read(world, world.guests[10003], f"/etc/haproxy/{name}").decode()

        await clinic.declare(site("[wards]"))
        await clinic.wait(200)
        assert "0.0.0.0/1" in text()
        await clinic.order()
        approved = ["10.0.20.21/32", "10.0.30.0/24", "10.10.10.10/32"]
        assert text().splitlines()[2:] == approved
        assert clinic.results[-1].status.access[0].is_enforced

        await clinic.by_hand("DELETE", "/cluster/firewall/ipset/qlop-web_v2_wards", force=1)
        await clinic.order("suspend web 4m", wait_s=200)
        assert text().splitlines()[2:] == approved

        await clinic.declare(site(""))
        assert "http-request deny" in text("haproxy.cfg")
        await clinic.order()
        assert "http-request deny" not in text("haproxy.cfg")
