"""The trust of ``qlop setup`` survives renewals, and changed certificates get advice that works."""

import asyncio
import contextlib
import ipaddress
import json
import os
import socket
import ssl
import threading
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, urlsplit

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from pvesim.cluster import Cluster
from pvesim.messages import SimRequest
from qlop.adapters.pve.http import tls
from qlop.cli.settings import settings_file
from qlop.model.messages.remedy import commands_in
from qlop.model.times.local_time import utc_text
from qlop.upkeep.early_warnings import endpoints
from tests.e2e.commands import qlop
from tests.simulated import node_commands
from tests.upkeep.early_warnings import site

pytestmark = [pytest.mark.real, pytest.mark.slow]  # real TLS on loopback

NOW = datetime.now(UTC)
ADDRESSES = {f"pve{number}": f"127.0.0.{number}" for number in (1, 2, 3)}
FULL = [f"{node}.example.test" for node in ADDRESSES]


class Authority:
    def __init__(self, name):
        self.key = ec.generate_private_key(ec.SECP256R1())
        self.name = x509.Name.from_rfc4514_string(f"O={name}")
        self.pem = self.own_certificate(999)

    def own_certificate(self, days):
        """Return a certificate of this CA. PVE renews it with the same name and key."""
        signs = x509.KeyUsage(False, False, False, False, False, True, True, False, False)
        own = self.sign(self.name, self.key, days, x509.BasicConstraints(True, None), signs)
        return own.public_bytes(Encoding.PEM).decode()

    def sign(self, name, key, days, *extensions):
        new = (
            x509.CertificateBuilder(self.name, name, key.public_key(), x509.random_serial_number())
            .not_valid_before(NOW - timedelta(days=10))
            .not_valid_after(NOW + timedelta(days=days))
            .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), False)
            .add_extension(
                x509.AuthorityKeyIdentifier.from_issuer_public_key(self.key.public_key()), False
            )
        )
        for one in extensions:
            new = new.add_extension(one, not isinstance(one, x509.SubjectAlternativeName))
        return new.sign(self.key, hashes.SHA256())


OWN, ACME, PRIVATE = map(Authority, ("PVE Cluster Manager CA", "ACME", "Hospital"))


class Nodes:
    """Serves the reads of a simulated cluster, with one certificate for each node."""

    def __init__(self, directory, capsys):
        self.directory, self.capsys, self.config = directory, capsys, directory / "qlop.yaml"
        self.cluster = Cluster(site.spec(), now=NOW.timestamp() - 60)
        self.port, self.contexts, self.rows, self.lock = 0, {}, {}, threading.Lock()
        self.listed = dict(ADDRESSES)
        self.issue(OWN)

    def issue(self, ca, only=ADDRESSES, days=80, name="{}.example.test"):
        for node in only:
            key, names = ec.generate_private_key(ec.SECP256R1()), [x509.DNSName(name.format(node))]
            if ca is OWN:
                names += [
                    x509.DNSName(node),
                    x509.IPAddress(ipaddress.ip_address(ADDRESSES[node])),
                ]
            subject = x509.Name.from_rfc4514_string(f"CN={node}")
            made = ca.sign(subject, key, days, x509.SubjectAlternativeName(names))
            file = self.directory / "node.pem"
            secret = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
            file.write_bytes(secret + made.public_bytes(Encoding.PEM))
            self.contexts[node] = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            self.contexts[node].load_cert_chain(file)
            self.rows[node] = {
                "filename": "pve-ssl.pem" if ca is OWN else "pveproxy-ssl.pem",
                "fingerprint": tls.fingerprint(made.public_bytes(Encoding.DER)),
                "san": [str(one.value) for one in names],
            }

    def answer(self, node, url, token):
        path, params = url.path.removeprefix("/api2/json"), dict(parse_qsl(url.query))
        if path.endswith("/certificates/info"):
            ca = {"filename": "pve-root-ca.pem", "pem": OWN.pem}
            return 200, [ca, self.rows[path.split("/")[2]]]
        request = SimRequest(
            method="GET", path=path, params=params, authorization=token, node=node
        )
        with self.lock:
            found = self.cluster.handle(request, datetime.now(UTC).timestamp())
        if path == "/cluster/status" and found.data:
            return 200, [{**row, "ip": self.listed.get(row["name"])} for row in found.data]
        return found.status, found.value()

    def serve(self, node, stack):
        answer = self.answer

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self):
                status, data = answer(node, urlsplit(self.path), self.headers["Authorization"])
                body = json.dumps({"data": data}).encode()
                self.send_response_only(status)
                self.send_header("Content-Type", "application/json")
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

        def handle(plain, *rest):
            with (
                contextlib.suppress(OSError),
                self.contexts[node].wrap_socket(plain, server_side=True) as secured,
            ):
                Handler(secured, *rest)

        server = stack.enter_context(ThreadingHTTPServer((ADDRESSES[node], self.port), handle))
        self.port = server.server_port
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        stack.callback(server.shutdown)

    def qlop(self, *words):
        _, out, err = qlop(self.capsys, *words, "--config", str(self.config))
        return " ".join((out + err).split())

    def setup(self, host="pve1", remedy=None):
        words = commands_in(remedy)[-1].words[1:] if remedy else ("setup", f"{host}:{self.port}")
        options = ("--yes", "--read-only", "--no-import")
        return self.qlop(*words, *options, "--fingerprint", self.rows["pve1"]["fingerprint"])

    @property
    def api(self):
        return settings_file.load(file=self.config, environ=os.environ, overrides={}).settings.api

    def warnings(self):
        api = self.api
        answers = [asyncio.run(endpoints.ask(api, one)) for one in api.endpoints]
        assert [bool(one.version or one.is_denied) for one in answers] == [True] * 3
        return [found for one in answers for found in endpoints.warnings(one, api, NOW)]


@pytest.fixture
def nodes(tmp_path, monkeypatch, capsys):
    resolve = socket.getaddrinfo

    def on_loopback(host, *arguments, **options):
        address = ADDRESSES.get(host.removesuffix(".example.test"), host)
        if address not in ADDRESSES.values():
            raise socket.gaierror
        return resolve(address, *arguments, **options)

    monkeypatch.setattr(socket, "getaddrinfo", on_loopback)
    monkeypatch.setattr(socket, "getfqdn", str)
    (tmp_path / "system.pem").write_text(ACME.pem)
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "system.pem"))
    monkeypatch.setenv("QLOP_API_TOKEN_SECRET", "secret")
    found = Nodes(tmp_path, capsys)
    with contextlib.ExitStack() as stack:
        for node in ADDRESSES:
            found.serve(node, stack)
        yield found


@pytest.mark.parametrize(
    ("host", "name"),
    [("pve1", "{}.example.test"), (FULL[0], "{}.example.test"), ("127.0.0.1", "*.example.test")],
)
def test_trust_survives_an_acme_renewal_with_all_nodes(nodes, host, name):
    nodes.listed["pve3"] = "127.0.0.9"  # An address of corosync that this machine can't reach.
    nodes.issue(ACME, name=name)
    assert "pins" not in nodes.setup(host)

    nodes.issue(ACME, name=name, days=29)

    assert [one.host for one in nodes.api.endpoints] == FULL
    assert nodes.warnings() == []


def test_switch_of_one_node_to_acme_is_reported_and_setup_mends_it(nodes):
    nodes.setup()
    nodes.issue(ACME, ["pve1"])

    (found,) = nodes.warnings()

    assert "from O=ACME, for pve1.example.test" in found.detail
    assert "api.ca_file" in found.detail
    assert found.title in nodes.qlop("doctor")
    nodes.setup(remedy=found.hint)
    nodes.issue(ACME, ["pve1"])
    nodes.issue(OWN, ["pve2"], days=13)
    assert nodes.warnings() == []
    nodes.issue(OWN, ["pve2"], days=9)
    assert [one.code for one in nodes.warnings()] == ["certificate-expires"]


def test_pin_is_announced_and_reported_before_pve_would_renew(nodes):
    nodes.issue(PRIVATE)
    nodes.issue(PRIVATE, ["pve1"], days=35)
    assert "qlop pins the certificates" in nodes.setup()
    nodes.issue(PRIVATE, ["pve2"])

    soon, changed = nodes.warnings()

    assert (soon.code, changed.code) == ("certificate-expires", "endpoint-refused")
    assert "not in api.fingerprints" in changed.detail
    (nodes.directory / "system.pem").write_text(PRIVATE.pem)
    nodes.setup(remedy=soon.hint)
    assert (nodes.api.fingerprints, nodes.warnings()) == ((), [])


@pytest.mark.parametrize(
    ("days", "code", "text"),
    [(2, "certificate-expires", "is valid until"), (-9, "endpoint-refused", "expired at")],
)
def test_end_of_the_copied_ca_is_named_and_setup_mends_it(nodes, days, code, text):
    nodes.setup()
    nodes.api.ca_file.write_text(OWN.own_certificate(11))
    assert nodes.warnings() == []
    assert f"valid until {utc_text(NOW + timedelta(days=11))}" in nodes.qlop("doctor")
    nodes.api.ca_file.write_text(OWN.own_certificate(days))

    warning, *_ = nodes.warnings()

    end = utc_text(NOW + timedelta(days=days))
    assert warning.code == code
    assert f"its CA, O=PVE Cluster Manager CA, {text} {end}" in warning.detail
    assert warning.detail in nodes.qlop("doctor")
    assert [one.words[:2] for one in commands_in(warning.hint)] == [("qlop", "setup")]
    nodes.setup(remedy=warning.hint)
    assert nodes.warnings() == []


def test_end_of_a_private_ca_needs_its_new_certificate(nodes, monkeypatch):
    nodes.issue(PRIVATE)
    (nodes.directory / "system.pem").write_text(PRIVATE.own_certificate(2))
    nodes.setup()

    warning, *_ = nodes.warnings()

    assert "its CA, O=Hospital, is valid until" in warning.detail
    assert "Get the new certificate of this CA" in nodes.qlop("doctor")
    nodes.issue(PRIVATE, ["pve1"], days=1)
    assert "CA" not in nodes.warnings()[0].detail
    monkeypatch.setenv("QLOP_API_CA_FILE", str(nodes.directory / "system.pem"))
    monkeypatch.setenv("QLOP_API_FINGERPRINTS", nodes.rows["pve1"]["fingerprint"])
    assert "not in api.fingerprints" in nodes.warnings()[1].detail


def test_expired_token_gets_a_new_date(nodes):
    nodes.setup()
    token = nodes.cluster.world.access.users[site.USER].tokens["daemon"]
    token.expire = int(NOW.timestamp()) + site.DAY
    assert f"The API token {site.TOKEN} expires" in nodes.qlop("doctor")
    token.expire -= 2 * site.DAY

    node_commands.run(nodes.cluster, commands_in(nodes.warnings()[0].hint)[0].text)

    assert nodes.warnings() == []


@pytest.mark.parametrize("command", ["doctor", "status"])
def test_commands_name_a_guest_that_could_not_start_again(nodes, command):
    nodes.setup()
    node_commands.run(nodes.cluster, "pvesm set old --disable 1")

    assert "no active storage old: web (100) would stay down" in nodes.qlop(command)
