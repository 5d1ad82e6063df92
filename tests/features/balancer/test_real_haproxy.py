"""The generated files and commands work with the real HAProxy and keepalived."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import pytest

from pvesim.real.network import Network, closed_network
from qlop.model.features.balancer import CONFIG_FILE, saving_command
from qlop.model.ids import ServiceName
from tests.e2e.served import wait_until
from tests.features.balancer.machines import WEB, Application, RealBalancer, application, ask
from tests.features.balancer.manifests import HOST, SINGLE, desired, second_service

pytestmark = [pytest.mark.real, pytest.mark.slow]

LB = "10.0.20.21"
READS = ("GET /",) * 4


@pytest.fixture
def network() -> Iterator[Network]:
    with closed_network() as found:
        yield found


@pytest.fixture
def app(network: Network) -> Iterator[Application]:
    with application(network.address) as found:
        yield found


@pytest.fixture
def balancer(network: Network, app: Application) -> RealBalancer:
    found = RealBalancer(network.add_machine("lb", f"{LB}/24"))
    assert found.equip(desired(*SINGLE)) == ""
    found.set(*app.servers)
    return found


def test_drained_server_finishes_its_requests_and_is_only_a_reserve(
    balancer: RealBalancer, app: Application
) -> None:
    (first, second), process = app.servers, balancer.process()
    drained = replace(first, is_drained=True), second
    balancer.set(first)
    with ThreadPoolExecutor() as pool:
        slow = pool.submit(ask, LB, "POST /slow")
        wait_until(lambda: "POST /slow" in app.requests)
        balancer.set(*drained)
        assert balancer.read().slots[WEB, 1].requests == 1
        assert {*ask(LB, *READS)} == {"2"}
        app.finish.set()
        assert slow.result() == ["1"]
    assert balancer.process() == process

    assert balancer.equip(desired(*SINGLE, (HOST, f"{HOST}, timeout: 2m"))) == ""
    assert balancer.process() != process
    assert ({*ask(LB, *READS)}, balancer.read().servers) == ({"2"}, drained)
    balancer.machine.sh("systemctl restart haproxy")
    assert ({*ask(LB, *READS)}, balancer.read().servers) == ({"2"}, drained)

    app.sick.add(2)  # Nobody ends the drain, as if qlop were dead.
    wait_until(lambda: "1" in ask(LB, *READS))
    balancer.set(first, second)
    assert {*ask(LB, *READS)} == {"1"}


def test_renamed_backend_has_its_servers_from_the_first_request(
    balancer: RealBalancer, app: Application
) -> None:
    site, name = desired(*SINGLE, ("name: web}", "name: shop}")), ServiceName("lb")
    renamed = tuple(replace(one, service=ServiceName("shop")) for one in app.servers)
    files = tuple(
        replace(one, prepare=saving_command((*app.servers, *renamed), one.prepare))
        if one.path == CONFIG_FILE
        else one
        for one in site.services[name].files
    )
    site = replace(site, services={name: replace(site.services[name], files=files)})

    with ThreadPoolExecutor() as pool:
        write, answers = pool.submit(balancer.equip, site), set[str]()
        while not write.done():
            answers |= {*ask(LB, "GET /")}

    assert (write.result(), answers | {*ask(LB, *READS)}) == ("", {"1", "2"})
    assert balancer.read().servers == renamed


def test_only_reads_and_unsent_requests_are_repeated(
    balancer: RealBalancer, app: Application
) -> None:
    assert ask(LB, "GET /crash")[0] in {"1", "2"}
    # If the connection were closed without an answer, a browser would repeat the request.
    assert ask(LB, *READS, "POST /", "POST /", "POST /crash")[-1] == "502"
    assert (app.requests.count("GET /crash"), app.requests.count("POST /crash")) == (2, 1)
    assert {*ask(LB, "GET /client", "POST /client")} == {str([app.servers[0].address])}

    balancer.set(replace(app.servers[0], port=9), app.servers[1])
    assert ask(LB, "POST /", "POST /") == ["2", "2"]
    (metrics,) = ask(f"{LB}:8404", "GET /metrics")
    assert 'haproxy_backend_http_responses_total{proxy="web",code="5xx"} 1' in metrics
    assert 'haproxy_backend_active_servers{proxy="web"}' in metrics
    assert "replica-2" in metrics
    assert "replica-3" not in metrics


def test_server_is_up_only_if_its_port_and_the_port_of_its_check_answer(
    balancer: RealBalancer, app: Application
) -> None:
    first, second = app.servers
    elsewhere = desired(*SINGLE, ("http: {port: 8080", f"http: {{port: {second.port}"))
    assert balancer.equip(elsewhere) == ""
    balancer.set(first, replace(second, port=9))

    def states() -> list[bool]:
        return [balancer.read().slots[WEB, index].is_up for index in (1, 2)]

    wait_until(lambda: states() == [True, False])
    assert {*ask(LB, *READS)} == {"1"}
    app.sick.add(2)
    wait_until(lambda: states() == [False, False])


def test_wrong_configuration_is_refused_and_a_correct_one_follows(
    balancer: RealBalancer, app: Application
) -> None:
    process = balancer.process()
    error = balancer.equip(desired(*SINGLE, (HOST, f"{HOST}, haproxy: [compresion algo gzip]")))
    assert "unknown keyword 'compresion'" in error
    balancer.machine.sh("setsid socat TCP-LISTEN:81,fork - > /dev/null 2>&1 &")
    wait_until(lambda: ":81 " in balancer.machine.sh("ss -ltn"))
    assert "Another program uses port 81" in balancer.equip(desired(*SINGLE, (HOST, "listen: 81")))
    assert (balancer.process(), {*ask(LB, *READS)}) == (process, {"1", "2"})

    tcp = second_service("{port: 8080, protocol: tcp}")
    assert balancer.equip(desired(*SINGLE, (HOST, "sticky: true"), more=tcp)) == ""
    balancer.set(replace(app.servers[1], service=ServiceName("api")), *app.servers)
    assert len({*ask(LB, *READS, "POST /")} & {"1", "2"}) == 1
    assert ask(f"{LB}:8080", "GET /client") == ["['forged']"]


def test_shared_address_moves_when_haproxy_ends(network: Network, app: Application) -> None:
    pair = [RealBalancer(network.add_machine(f"lb-{i}", f"10.0.20.2{i}/24"), i) for i in (1, 2)]
    for one in pair:
        assert one.equip(desired()) == ""
        one.set(*app.servers)

    def holders() -> list[RealBalancer]:
        return [one for one in pair if "10.0.20.20/" in one.machine.sh("sleep 0.1; ip address")]

    wait_until(lambda: len(holders()) == 1, why=lambda: one.machine.sh("journalctl -u keepalived"))
    (first,) = holders()
    assert {*ask("10.0.20.20", *READS)} == {"1", "2"}

    first.machine.sh("systemctl stop haproxy")
    wait_until(lambda: holders() == [one for one in pair if one is not first])
    assert {*ask("10.0.20.20", *READS)} == {"1", "2"}
