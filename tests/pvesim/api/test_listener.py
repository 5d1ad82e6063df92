"""A port that closes leaves no connection behind, at whichever step its handshake is."""

import asyncio
import contextlib
import gc
import socket
import ssl
import time

import pytest

from pvesim import cluster_spec
from pvesim.cluster import Cluster
from pvesim.http.server import SimServer

pytestmark = pytest.mark.real


async def _close_after(turns, server, client):
    await server.start()
    client.connect(("127.0.0.1", server.ports["pve1"]))
    client.setblocking(False)
    for _ in range(turns):
        with contextlib.suppress(ssl.SSLWantReadError):
            client.do_handshake()
        await asyncio.sleep(0)
    server.do("node pve1 down")
    await server.update_ports()
    await server.stop()


@pytest.mark.parametrize("turns", range(16))
def test_node_that_fails_during_a_handshake_closes_the_connection(turns, tmp_path, caplog):
    server = SimServer(Cluster(cluster_spec.hospital(), now=time.time()), directory=tmp_path)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(cadata=server.cluster.world.certificate["pem"])
    client = context.wrap_socket(
        socket.socket(), server_hostname="localhost", do_handshake_on_connect=False
    )
    before = _open_transports()

    with client, asyncio.Runner() as runner:
        runner.run(_close_after(turns, server, client))
        left = _open_transports() - before

    assert left == set()
    assert caplog.messages == []


def _open_transports():
    found = (one for one in gc.get_objects() if type(one).__name__ == "_SelectorSocketTransport")
    return {one for one in found if not one.is_closing()}
