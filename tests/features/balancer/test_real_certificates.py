"""Certificates from secrets, and from the ACME server Pebble, reach a client that verifies them."""

import json
from collections.abc import Iterator
from datetime import UTC, datetime

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization

from pvesim.real.machine import Machine
from pvesim.real.network import Network, closed_network
from qlop.model.desired.state import Desired
from tests.e2e.served import wait_until
from tests.features.balancer.machines import RealBalancer, application, ask
from tests.features.balancer.manifests import HOST, SINGLE, Edit, desired

pytestmark = [pytest.mark.real, pytest.mark.slow]

FIRST, SECOND, CA = "10.0.20.21", "10.0.20.22", "10.0.30.5"
ACME_FILE = "/etc/haproxy/qlop-certificates/web.example/acme.pem"
PEBBLE = {
    "listenAddress": ":14000",
    "managementListenAddress": ":15000",
    "certificate": "/root/ca.crt",
    "privateKey": "/root/ca.key",
    "httpPort": 80,
}


@pytest.fixture
def network() -> Iterator[Network]:
    with closed_network() as found:
        yield found


def certificate(machine: Machine, file: str, name: str) -> str:
    """Create a certificate, and return it with its key."""
    return machine.sh(
        "cd /root; openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90"
        f" -subj /CN={file} -addext subjectAltName={name} -out {file}.crt -keyout {file}.key;"
        f" cat {file}.crt {file}.key"
    )


def fetch(client: Machine, address: str, trusted: str) -> str:
    """Return the status of a request over verified HTTPS."""
    return client.sh(
        f"curl -s -o /dev/null -w '%{{http_code}}' --cacert /root/{trusted}.crt -d a=1"
        f" --resolve web.example:443:{address} https://web.example/ || sleep 0.3"
    )


def as_expired(pem: str) -> str:
    """Return a certificate and its key with dates in the past. OpenSSL 3.0 has no option for it."""
    old = x509.load_pem_x509_certificate(pem.encode())
    key = serialization.load_pem_private_key(pem.encode(), None)
    dates = datetime(2020, 1, 1, tzinfo=UTC), datetime(2020, 4, 1, tzinfo=UTC)
    builder = x509.CertificateBuilder(old.issuer, old.subject, key.public_key(), 1)
    builder = builder.not_valid_before(dates[0]).not_valid_after(dates[1])
    for one in old.extensions:
        builder = builder.add_extension(one.value, one.critical)
    signed = builder.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM)
    return signed.decode() + pem.partition("-----END CERTIFICATE-----\n")[2]


def test_certificate_is_replaced_only_by_a_usable_one(network: Network) -> None:
    def version(number: int) -> Desired:
        return desired(*SINGLE, (HOST, f"{HOST}, tls: {{localSecret: web, version: {number}}}"))

    machine = network.add_machine("lb", f"{FIRST}/24")
    balancer = RealBalancer(machine)
    old, new = (certificate(machine, file, "DNS:web.example") for file in ("old", "new"))
    other_key = machine.sh("cat /root/new.crt /root/old.key")
    with application(network.address) as app:
        assert balancer.equip(version(1), old) == ""
        # A renamed service has a new file, but its host is in use.
        expired = as_expired(new)
        renamed = desired(
            *SINGLE, (HOST, f"{HOST}, tls: {{localSecret: web}}"), ("name: web}", "name: shop}")
        )
        assert "the check refused" in balancer.equip(renamed, expired)
        balancer.set(*app.servers)
        for wrong in (certificate(machine, "other", "DNS:other.example"), other_key, "text"):
            assert "the check refused" in balancer.equip(version(2), wrong)
        assert (fetch(machine, FIRST, "old"), ask(FIRST, "POST /")) == ("200", ["308"])

        assert balancer.equip(version(2), new) == ""
        wait_until(lambda: fetch(machine, FIRST, "new") == "200")
    ((start, end),) = balancer.read("/etc/haproxy/qlop-certificates/web.pem").certificates.values()
    assert (end - start).days == 90


def start_ca(network: Network, more: str = "") -> tuple[Machine, tuple[Edit, Edit]]:
    """Start Pebble, for which every name is the first guest. Return the edits that use it."""
    ca = network.add_machine("ca", f"{CA}/24")
    certificate(ca, "ca", f"IP:{CA}")
    ca.write("/root/pebble.json", json.dumps({"pebble": PEBBLE}))
    ca.sh(
        "cd /root; export PEBBLE_VA_NOSLEEP=1 PEBBLE_WFE_NONCEREJECT=0\n"
        f"setsid pebble-challtestsrv -dns01 :53 -defaultIPv4 {FIRST} -defaultIPv6 '' > dns 2>&1 &\n"
        "setsid pebble -config pebble.json -dnsserver 127.0.0.1:53 > log 2>&1 &\n"
        "curl -sS --retry 60 --retry-delay 1 --retry-connrefused --cacert ca.crt -o root.crt"
        f" https://{CA}:15000/roots/0"
    )
    acme = (
        f"{{email: it@web.example, acceptTerms: true, directory: 'https://{CA}:14000/dir',"
        f" caCertificate: {json.dumps(ca.read('/root/ca.crt'))}{more}}}"
    )
    return ca, (("  guest:", f"  acme: {acme}\n  guest:"), (HOST, f"{HOST}, tls: {{acme: true}}"))


def test_both_guests_get_a_certificate_and_renew_it(network: Network) -> None:
    ca, edits = start_ca(network)
    pair = [RealBalancer(network.add_machine(f"lb-{i}", f"10.0.20.2{i}/24"), i) for i in (1, 2)]
    second = pair[1].machine
    assert [one.equip(desired(*edits)) for one in pair] == ["", ""]
    wait_until(
        lambda: {fetch(ca, address, "root") for address in (FIRST, SECOND)} == {"503"},
        why=lambda: second.sh("journalctl -u qlop-acme"),
    )
    assert ACME_FILE in pair[1].read(ACME_FILE).certificates

    before = second.read(ACME_FILE)
    second.sh("sh /etc/qlop-guest/acme.sh")
    assert second.read(ACME_FILE) == before
    second.sh(  # The stored certificate ends now.
        "cd /var/lib/qlop-acme/*/certificates;"
        " openssl x509 -in web.example.pem -signkey web.example.key -days 0 -out web.example.crt;"
        " sh /etc/qlop-guest/acme.sh"
    )
    assert second.read(ACME_FILE) != before
    assert fetch(ca, SECOND, "root") == "503"


def test_certificate_is_ordered_with_a_dns_record(network: Network) -> None:
    dns = ", dns: {provider: exec, credentials: {localSecret: dns},"
    dns += f" resolver: {CA}, checkPropagation: false}}"
    ca, edits = start_ca(network, dns)
    machine = network.add_machine("lb", f"{FIRST}/24")
    record = r'"{\"host\": \"$2\", \"value\": \"$3\"}"'
    machine.write("/root/dns", f"#!/bin/sh\ncurl -s -d {record} {CA}:8055/set-txt\n", mode=0o700)
    settings = "EXEC_PATH=/root/dns\nEXEC_POLLING_INTERVAL=1"

    assert RealBalancer(machine).equip(desired(*SINGLE, *edits), settings) == ""
    wait_until(
        lambda: fetch(ca, FIRST, "root") == "503",
        why=lambda: machine.sh("journalctl -u qlop-acme"),
    )
