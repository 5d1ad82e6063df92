"""Invalid manifests, settings, journals and clusters have clear errors, and change nothing."""

import datetime as dt
import http.server
import ssl
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import override

import pytest

from pvesim.cluster import Cluster
from pvesim.cluster_spec import AclSpec, UserSpec
from pvesim.http import tls
from pvesim.http.server import SimServer
from tests.e2e.served import (
    PREAMBLE,
    Daemon,
    Site,
    managed_vm,
    run,
    run_daemon,
    serve_site,
    service,
    spec,
    wait_until,
)

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # real processes and sockets
    pytest.mark.timeout(180),
]

STEADY = service("steady", onBoot="true")
STEADY_GUEST = managed_vm("steady", 10_010, onboot="1")
WEB = service("web")


@pytest.fixture
def site(tmp_path: Path) -> Iterator[Site]:
    # Ten times as fast, because PVE takes three seconds to refuse a token.
    with serve_site(tmp_path, spec(STEADY_GUEST), speed=10) as found:
        found.declare(STEADY)
        yield found


def test_token_of_a_user_with_a_mail_address_is_no_bad_input(tmp_path: Path) -> None:
    user, secret = "ani@example.org@entra", "11111111-2222-3333-4444-555555555555"
    cluster = spec(STEADY_GUEST)
    cluster = replace(
        cluster,
        users=(*cluster.users, UserSpec(userid=user, tokens={"qlop": secret})),
        acl=(*cluster.acl, AclSpec(path="/", who=user, role="PVEAuditor")),
    )
    with serve_site(tmp_path, cluster) as site:
        site.declare(STEADY)
        site.environment.pop("QLOP_API_TOKEN_SECRET_FILE", None)
        site.environment |= {"QLOP_API_TOKEN_ID": f"{user}!qlop", "QLOP_API_TOKEN_SECRET": secret}

        listed = site.qlop("guests")

    assert listed.returncode == 0, listed.stderr
    assert "steady" in listed.stdout


BAD_MANIFESTS = [
    pytest.param(
        WEB.replace("memory:", "memmory:"),
        ["all.yaml:", "memmory", "did you mean `memory`?"],
        id="unknown-key",
    ),
    pytest.param(
        WEB.replace("512MiB", "512"), ["all.yaml:", "has no unit", "512MiB"], id="no-unit"
    ),
    pytest.param(WEB + "\tx: 1\n", ["all.yaml:", "tab"], id="tab"),
    pytest.param(WEB + "  power: [\n", ["all.yaml:"], id="invalid-yaml"),
    pytest.param(WEB + WEB, ["all.yaml:", "web"], id="duplicate-name"),
    pytest.param(
        service("one", vmid="10050") + service("two", vmid="10050"),
        ["all.yaml:", "10050"],
        id="duplicate-vmid",
    ),
    pytest.param("---\na: &a [x]\nb: *c\n", ["all.yaml:"], id="unknown-alias"),
]


@pytest.mark.parametrize(("broken", "words"), BAD_MANIFESTS)
def test_invalid_manifest_is_refused_with_file_and_reason(
    site: Site, broken: str, words: list[str]
) -> None:
    site.declare(STEADY, broken)

    done = site.qlop("validate")

    assert done.returncode == 1
    assert [word for word in words if word not in done.stdout + done.stderr] == []
    assert site.cluster.changes == []


HELD = [
    pytest.param(service("web", vmid="9000"), ["9000", "is used by"], id="vmid-in-use"),
    pytest.param(
        service("web", source="{clone: {template: nix}}", disks=""),
        ["nix", "template"],
        id="unknown-template",
    ),
    pytest.param(
        service("web", disks="[{slot: scsi0, storage: nix, size: 1GiB}]"),
        ["nix", "storage"],
        id="unknown-storage",
    ),
    pytest.param(
        service("web", memory="900GiB", power="running"), ["memory", "900"], id="too-much-memory"
    ),
]


@pytest.mark.parametrize(("wanted", "words"), HELD)
def test_impossible_guest_is_held_with_the_reason(
    site: Site, wanted: str, words: list[str]
) -> None:
    site.declare(STEADY, wanted)

    done = site.qlop("apply")

    assert done.returncode == 3, done.stdout + done.stderr
    assert "needs you: web: " in done.stdout
    assert [word for word in words if word not in done.stdout] == []
    assert site.cluster.changes == []


def test_last_valid_manifests_stay_active_if_new_ones_are_invalid_or_missing(site: Site) -> None:
    manifest = site.desired / "all.yaml"
    with run_daemon(site) as daemon:
        wait_until(daemon.is_converged, why=daemon.log)

        manifest.write_text("kind: [\n")
        _expect_no_change(site, daemon, "all.yaml")
        manifest.unlink()
        _expect_no_change(site, daemon, "no manifests in")
        site.desired.rmdir()
        _expect_no_change(site, daemon, "does not exist")

        site.declare(STEADY.replace("onBoot: true", "onBoot: false"))
        # The daemon no longer watches the deleted directory. It checks for a new one every
        # minute, or at once after SIGHUP.
        daemon.reload()
        wait_until(lambda: len(site.cluster.changes) == 1, why=daemon.log)
        wait_until(daemon.is_converged, why=daemon.log)


def _expect_no_change(site: Site, daemon: Daemon, error: str) -> None:
    """Check that the daemon reports an error, and keeps the last valid manifests."""
    wait_until(lambda: error in daemon.get("/status")[1], why=daemon.log)
    daemon.await_cycles()
    assert daemon.get("/healthz")[0] == 200
    assert daemon.metric("qlop_guests_wanted") == 1
    assert site.cluster.changes == []


def test_daemon_without_valid_manifests_waits_for_them(site: Site) -> None:
    site.declare("---\nnothing: good\n")
    with run_daemon(site) as daemon:
        wait_until(daemon.answers, why=daemon.log)
        wait_until(lambda: "manifests" in daemon.get("/readyz")[1], why=daemon.log)
        assert daemon.get("/readyz")[0] == 503
        assert daemon.get("/healthz")[0] == 200
        site.declare(STEADY)
        wait_until(daemon.is_converged, why=daemon.log)
        assert daemon.get("/readyz")[0] == 200


@pytest.mark.parametrize(
    ("changes", "words"),
    [
        pytest.param({"QLOP_API_TOKEN_SECRET_FILE": "wrong"}, ["token"], id="wrong-token"),
        pytest.param({"QLOP_API_CA_FILE": "other-ca"}, ["certificate"], id="wrong-ca"),
        pytest.param({"QLOP_API_CA_FILE": "no-ca"}, ["no-ca"], id="missing-ca"),
        pytest.param(
            {"QLOP_API_CA_FILE": "", "QLOP_API_FINGERPRINTS": "AB" * 32},
            ["fingerprint"],
            id="wrong-fingerprint",
        ),
        pytest.param({"QLOP_API_ENDPOINTS": "https://127.0.0.1:1"}, ["refused"], id="no-answer"),
    ],
)
def test_refused_connection_is_an_error_with_the_reason(
    site: Site, changes: dict[str, str], words: list[str]
) -> None:
    wrong = site.home / "wrong"
    wrong.touch(mode=0o600)
    wrong.write_text("99999999-8888-7777-6666-555555555555\n")
    (site.home / "other-ca").write_bytes(_certificate(days=10).certificate_pem)
    paths = {
        name: str(site.home / text) if text and name.endswith("_FILE") else text
        for name, text in changes.items()
    }
    settings = {name: text for name, text in {**site.environment, **paths}.items() if text}

    result = run(settings, "plan")

    assert result.returncode == 1
    output = (result.stdout + result.stderr).lower()
    assert [word for word in words if word not in output] == [], output


def test_expired_certificate_is_an_error(tmp_path: Path) -> None:
    with serve_site(tmp_path, spec(STEADY_GUEST)) as site:
        site.declare(STEADY)
        old = tmp_path / "old"
        old.mkdir()
        cluster = Cluster(spec(STEADY_GUEST), now=site.cluster.now)
        server = SimServer(cluster, directory=old, expired=True)
        with server.in_background():
            done = site.qlop(
                "plan", QLOP_API_ENDPOINTS=server.url, QLOP_API_CA_FILE=str(server.ca_file)
            )
    assert done.returncode == 1
    assert "expired" in done.stderr.lower(), done.stderr


class _Html(http.server.BaseHTTPRequestHandler):
    """A web server that is not PVE, and answers with a page for people."""

    def do_GET(self) -> None:
        body = b"<html><body><h1>Welcome to nginx!</h1></body></html>"
        self.send_response(200)
        self.send_header("Content-Type", "text/html")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    @override
    def log_message(self, format: str, *args: object) -> None:
        del format, args


@contextmanager
def _web_server(home: Path) -> Iterator[str]:
    certificate = _certificate(days=10)
    files = {"html.pem": certificate.certificate_pem, "html.key": certificate.key_pem}
    for name, content in files.items():
        (home / name).write_bytes(content)
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    context.load_cert_chain(home / "html.pem", home / "html.key")
    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), _Html)
    server.socket = context.wrap_socket(server.socket, server_side=True)
    thread = threading.Thread(target=server.serve_forever, daemon=True)
    thread.start()
    try:
        yield f"https://127.0.0.1:{server.server_port}"
    finally:
        server.shutdown()
        server.server_close()
        thread.join(5)


def _certificate(*, days: int) -> tls.Certificate:
    return tls.self_signed(
        ["localhost"],
        ["127.0.0.1"],
        not_before=dt.datetime.now(dt.UTC) - dt.timedelta(days=1),
        valid=dt.timedelta(days=days),
    )


def test_answer_in_html_is_an_error(site: Site) -> None:
    with _web_server(site.home) as url:
        ca_file = str(site.home / "html.pem")
        done = site.qlop("plan", QLOP_API_ENDPOINTS=url, QLOP_API_CA_FILE=ca_file)
        with run_daemon(site, QLOP_API_ENDPOINTS=url, QLOP_API_CA_FILE=ca_file) as daemon:
            wait_until(lambda: daemon.get("/status")[0] == 200, why=daemon.log)
            assert daemon.get("/readyz")[0] == 503
            assert daemon.get("/healthz")[0] == 200
    assert done.returncode == 1
    assert "html" in done.stderr.lower(), done.stderr


@pytest.mark.parametrize(
    ("content", "word"),
    [
        pytest.param(b"this is not a database\n" * 80, "not a database", id="text-file"),
        pytest.param(b"", "empty", id="empty"),
    ],
)
def test_invalid_journal_is_refused_and_not_changed(site: Site, content: bytes, word: str) -> None:
    site.journal.parent.mkdir()
    site.journal.write_bytes(content)

    done = site.qlop("apply")
    with run_daemon(site) as daemon:
        wait_until(lambda: word in daemon.log(), why=daemon.log)
        assert daemon.get("/readyz")[0] == 503

    assert done.returncode == 1
    assert word in done.stderr
    assert "It was not changed" in done.stderr
    assert site.journal.read_bytes() == content
    assert site.cluster.changes == []


def test_damaged_journal_is_refused_and_not_changed(site: Site) -> None:
    site.declare(STEADY.replace("onBoot: true", "onBoot: false"))
    assert site.qlop("apply").returncode == 0
    damaged = bytearray(site.journal.read_bytes())
    damaged[4096:8192] = bytes(range(256)) * 16
    site.journal.write_bytes(damaged)
    site.declare(STEADY)

    done = site.qlop("apply")

    assert done.returncode == 1
    assert "journal" in done.stderr
    assert site.journal.read_bytes() == bytes(damaged)
    assert len(site.cluster.changes) == 1


@pytest.mark.parametrize(
    ("changes", "word"),
    [
        pytest.param({"QLOP_INTERVAL": "5"}, "QLOP_INTERVAL", id="no-unit"),
        pytest.param({"QLOP_API_TOKEN_ID": "root"}, "USER@REALM!TOKEN", id="invalid-token-id"),
    ],
)
def test_invalid_setting_is_an_error_with_the_reason(
    site: Site, changes: dict[str, str], word: str
) -> None:
    done = site.qlop("plan", **changes)

    assert done.returncode == 1, done.stdout
    assert word in done.stdout + done.stderr


def test_wrong_usage_has_its_own_exit_code(site: Site) -> None:
    assert site.qlop("plan", "--nix").returncode == 64


def test_manifests_without_a_spec_remove_no_guests(site: Site) -> None:
    (site.desired / "all.yaml").write_text(PREAMBLE.partition("spec:")[0])

    assert site.qlop("plan").returncode == 1
    assert site.cluster.changes == []
