"""A static start page stands in front of an application, which can die on its own."""

from pvesim import cluster_spec
from pvesim.lab import Lab
from pvesim.serve.guest_network import connect_simulated

SPEC = cluster_spec.only(cluster_spec.site("inherited-apps"), "pharmacy")


def get(lab: Lab, path: str) -> str:
    with connect_simulated(lab.cluster.world, "10.10.10.10", ("10.10.20.109", 80)) as client:
        client.sendall(f"GET {path} HTTP/1.1\r\n\r\n".encode())
        return client.recv(4096).decode()


def test_only_the_start_page_has_the_headers_of_a_file() -> None:
    lab = Lab(SPEC)
    start, application = get(lab, "/"), get(lab, "/apotek/login")
    for header in ("Last-Modified: ", "Accept-Ranges: bytes"):
        assert (header in start, header in application) == (True, False)
    assert application.endswith("<title>apotek</title>")


def test_start_page_outlives_its_application() -> None:
    lab = Lab(SPEC)
    lab.by_hand("guest 109 crash-app")
    assert [get(lab, path).split()[1] for path in ("/", "/apotek")] == ["200", "502"]
