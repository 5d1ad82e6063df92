"""An upload goes to its own node, because PVE does not forward it."""

import asyncio
import ssl
import time
from contextlib import ExitStack

import pytest
from pydantic import SecretStr

from pvesim import cluster_spec
from pvesim.cluster import Cluster
from pvesim.http.server import SimServer
from qlop.adapters.pve.calls import images, read_calls
from qlop.adapters.pve.http import no_answer
from qlop.adapters.pve.http.adapter import TrustingAdapter
from qlop.adapters.settings.connections import ApiSettings
from qlop.model.history.records import Finished
from qlop.ports import PortError, Upload
from qlop.upkeep.lease.quorate_api import QuorateApi
from tests import virtual_time
from tests.adapters.pve.http.test_client import REFUSED, client
from tests.features.images.site import UNPACKED, Site

UPLOAD = images.upload("pve2", "local:iso/a.iso", Upload(size=1, parts=lambda: [b"a"]))


@pytest.fixture
def connect():
    server = SimServer(Cluster(cluster_spec.hospital(), now=time.time()))
    token_id, _, secret = cluster_spec.DEFAULT_TOKEN.partition("=")

    def to(*numbers):
        settings = ApiSettings(
            endpoints=[[REFUSED, *server.urls][number] for number in numbers],
            token_id=token_id,
            token_secret=SecretStr(secret),
            fingerprints=[server.fingerprint],
        )
        return stack.enter_context(client(settings))

    with server.in_background(), ExitStack() as stack:
        yield to


@pytest.mark.real
@pytest.mark.parametrize(("numbers", "node"), [((1, 0, 2, 3), "pve2"), ((1, 0, 3), "pve1")])
def test_upload_prefers_the_endpoint_of_its_node(connect, numbers, node):
    api = connect(*numbers)

    assert asyncio.run(api.call(UPLOAD)).startswith(f"UPID:{node}:")
    rows = asyncio.run(api.call(read_calls.cluster_status()))
    assert [row["name"] for row in rows if row.get("local")] == ["pve1"], "reads stay"


@pytest.mark.real
def test_daemon_with_a_standby_uploads_to_the_node_while_it_has_the_lease(connect):
    obstacles = ["the lease is lost", ""]
    api = QuorateApi(connect(1, 2, 3), map(connect, (1, 2, 3)), obstacles.pop)

    assert asyncio.run(api.call(UPLOAD)).startswith("UPID:pve2:")
    with pytest.raises(PortError, match="the lease is lost"):
        asyncio.run(api.call(UPLOAD))


def test_upload_that_pve_has_discarded_fails_with_the_error_of_its_task():
    async def main():
        site = Site(UNPACKED, timing=cluster_spec.Timing(remote_storage_s=8))
        await site.run(120)
        _, settled, *_ = (one for one in site.journal.records() if isinstance(one, Finished))

        assert site.files == []
        assert "on pve1: failed to stat '/var/tmp/pveupload-" in settled.message

    virtual_time.run(main())


@pytest.mark.real
def test_last_wait_of_an_upload_grows_with_its_size(connect, monkeypatch):
    waits = []
    monkeypatch.setattr(TrustingAdapter, "extend", lambda _, seconds: waits.append(seconds))
    file = Upload(size=2 << 20, parts=lambda: [bytes(1 << 20)] * 2)

    asyncio.run(connect(2).call(images.upload("pve2", "local:iso/a.iso", file)))

    assert [one - waits[0] for one in waits] == [0, 0, 1]


def test_failed_upload_names_its_likely_cause():
    assert "proxy_request_buffering off" in no_answer.lost(UPLOAD, "a", TimeoutError()).message
    assert "was closed" in no_answer.interrupted("a", ssl.SSLEOFError(8, "EOF")).message
