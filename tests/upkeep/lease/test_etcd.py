"""The lease works in a real etcd that requires TLS and a client certificate."""

import asyncio
import json
import subprocess
import urllib.error
import urllib.request
from base64 import b64encode
from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest

from qlop.adapters.settings.high_availability import EtcdSettings
from qlop.adapters.system.tls import client_context
from qlop.ports import PortError
from qlop.upkeep.lease.cluster_lease import ClusterLease
from qlop.upkeep.lease.etcd_store import EtcdStore
from tests.adapters.name_server import name_server
from tests.e2e.served import free_port, managed_vm, serve_site, service, spec, wait_until

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(300)]  # a real server

Given = dict[str, str]


def post(etcd: Given, path: str, **sent: object) -> dict[str, Any]:
    """Call etcd as its administrator, and return its answer; empty if this failed."""
    context = client_context(Path(etcd["ca_file"]))
    context.load_cert_chain(etcd["cert_file"], etcd["key_file"])
    url = f"{etcd['endpoints'].split()[-1]}/v3/{path}"
    try:
        with urllib.request.urlopen(url, json.dumps(sent).encode(), 10, context=context) as answer:
            return {"header": {}, **json.load(answer)}
    except urllib.error.HTTPError as error:
        error.close()
    except OSError:
        pass
    return {}


@pytest.fixture
def etcd(tmp_path: Path, request: pytest.FixtureRequest) -> Iterator[Given]:
    """Yield the settings. The first of their endpoints is down."""
    create = (
        "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key -out cert"
        " -subj /O=test -addext subjectAltName=IP:127.0.0.1,DNS:etcd1"
    )
    subprocess.run(create.split(), cwd=tmp_path, check=True, capture_output=True)
    url, peer = f"https://127.0.0.1:{free_port()}", f"http://127.0.0.1:{free_port()}"
    start = (
        f"etcd --listen-client-urls {url} --advertise-client-urls {url} --listen-peer-urls {peer}"
        " --cert-file cert --key-file key --trusted-ca-file cert --client-cert-auth"
        " --heartbeat-interval 20 --election-timeout 200 --bcrypt-cost 4"
        f" {getattr(request, 'param', '')}"
    )
    files = {"ca_file": "cert", "cert_file": "cert", "key_file": "key"}
    given = {name: str(tmp_path / file) for name, file in files.items()}
    given |= {"endpoints": f"https://127.0.0.1:1 {url}", "key": "/qlop/hospital"}
    with subprocess.Popen(start.split(), cwd=tmp_path, stderr=subprocess.DEVNULL) as server:
        try:
            wait_until(lambda: post(given, "kv/range", key="YQ=="))
            yield given
        finally:
            server.kill()


def store(etcd: Given, **changes: str | None) -> EtcdStore:
    return EtcdStore(EtcdSettings.model_validate({**etcd, **changes}))


def test_lease_is_read_while_the_name_server_is_down(etcd: Given) -> None:
    by_name = store(etcd, endpoints=etcd["endpoints"].split()[-1].replace("127.0.0.1", "etcd1"))
    with name_server(etcd1=["127.0.0.1"]) as names:
        before = asyncio.run(by_name.read())
        names.addresses.clear()

        assert asyncio.run(by_name.read()) == before


def test_one_of_many_daemons_gets_the_lease(etcd: Given, tmp_path: Path) -> None:
    now_s = 0.0
    leases = [
        ClusterLease(store(etcd), holder="mgmt", standby_wait=timedelta(), steady=lambda: now_s)
        for _ in range(5)
    ]

    async def holders(of: list[ClusterLease]) -> list[ClusterLease]:
        await asyncio.gather(*(one.refresh() for one in of))
        return [one for one in of if not one.obstacle()]

    assert asyncio.run(holders(leases)) == []
    now_s += 30
    (first,) = asyncio.run(holders(leases))
    now_s += 30
    (second,) = asyncio.run(holders([one for one in leases if one is not first]))
    assert "held by mgmt" in asyncio.run(first.confirm())
    asyncio.run(second.release())

    before = asyncio.run(store(etcd).read())
    settings = {f"QLOP_ETCD_{name.upper()}": text for name, text in etcd.items()}
    with serve_site(tmp_path, spec(managed_vm("app", 10_010))) as site:
        site.declare(service("app", onBoot="true"))
        assert site.qlop("apply", **settings).returncode == 0
        assert "The lease is set up: 'free'" in site.qlop("doctor", **settings).stdout
    assert asyncio.run(store(etcd).read()) != before


def test_each_wrong_setting_has_its_message(etcd: Given) -> None:
    key, other = (b64encode(text).decode() for text in (b"/qlop/hospital", b"/patroni"))
    assert post(etcd, "kv/put", key=other, value=other)
    assert post(etcd, "auth/role/add", name="root")
    assert post(etcd, "auth/role/add", name="qlop")
    for allowed in (key, other):
        assert post(etcd, "auth/role/grant", name="qlop", perm={"permType": 2, "key": allowed})
    for user in ("root", "qlop"):
        assert post(etcd, "auth/user/add", name=user, password="right")
        assert post(etcd, "auth/user/grant", user=user, role=user)
    assert post(etcd, "auth/enable")
    etcd["password"] = "right"

    assert asyncio.run(store(etcd).read()).digest == "0"
    for name, value, message in (
        ("password", "wrong", "invalid user ID or password"),
        ("ca_file", None, "not trusted"),
        ("cert_file", None, "does not accept etcd.cert_file"),
        ("key_file", "/nowhere", "etcd.key_file can't be used"),
        ("key", "/patroni", "contains other data"),
        ("key", "/other", "permission denied"),
    ):
        with pytest.raises(PortError, match=message):
            asyncio.run(store(etcd, **{name: value}).read())


@pytest.mark.parametrize("etcd", ["--quota-backend-bytes 100000"], indirect=True)
def test_full_etcd_names_the_remedy_and_works_after_it(etcd: Given) -> None:
    lease = store(etcd, endpoints=etcd["endpoints"].split()[-1])
    wait_until(lambda: not post(etcd, "kv/put", key="YQ==", value="QUFB" * 8000))
    with pytest.raises(PortError, match=r"space exceeded.*--auto-compaction-retention"):
        asyncio.run(lease.write("free", "0"))

    status = post(etcd, "maintenance/status")["header"]
    assert post(etcd, "kv/compaction", revision=status["revision"], physical=True)
    assert post(etcd, "maintenance/defragment")
    alarm = {"action": "DEACTIVATE", "alarm": "NOSPACE", "memberID": status["member_id"]}
    assert post(etcd, "maintenance/alarm", **alarm)

    assert asyncio.run(lease.write("free", "0"))
