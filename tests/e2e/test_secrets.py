"""The API token appears nowhere, even if the cluster repeats it in its answers."""

from base64 import b64encode
from dataclasses import replace
from pathlib import Path
from urllib.parse import quote

import pytest

from pvesim.messages import SimRequest, SimResponse
from qlop.ports import Json
from tests.e2e.served import (
    SECRET,
    Daemon,
    Site,
    managed_vm,
    run_daemon,
    serve_site,
    service,
    spec,
    wait_until,
)

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # real processes, sockets and files
    pytest.mark.timeout(180),
]

CHANGED = service("changed", onBoot="true")
UNREAD = service("unread")
PAGES = ("/page/overview", "/status", "/plan", "/history", "/events", "/metrics", "/readyz", "/orders",
         "/explain/changed", "/explain/unread")  # fmt: skip
SPELLINGS = (SECRET, SECRET[:13], b64encode(SECRET.encode()).decode()[4:-4])


def echoed(request: SimRequest, response: SimResponse) -> SimResponse:
    """Return an answer that repeats the authorization header in all its texts."""
    header = request.authorization or ""
    text = f"refused: {header} {quote(header)} {b64encode(header.encode()).decode()}"
    is_refused = request.method != "GET" or request.path.endswith("/qemu/10011/config")
    if is_refused:
        return SimResponse(status=500, reason=text, message=text, errors={"onboot": text})
    if request.path == "/cluster/log":
        row: Json = {"uid": 1, "node": "pve1", "time": 1, "msg": text, "user": header, "pri": 3}
        return replace(response, data=[row], encoded=None)
    return response


def all_pages(daemon: Daemon) -> str:
    return "\n".join(daemon.get(page)[1] for page in PAGES)


def test_token_repeated_by_the_cluster_is_masked_everywhere(tmp_path: Path) -> None:
    guests = (managed_vm("changed", 10_010, onboot="0"), managed_vm("unread", 10_011))
    with serve_site(tmp_path, spec(*guests), speed=10) as site:
        site.cluster.answer = echoed
        site.declare(CHANGED, UNREAD)
        with run_daemon(site) as daemon:
            wait_until(lambda: "refused: " in daemon.get("/history")[1], why=daemon.log)
            wait_until(lambda: "config-unread" in daemon.get("/explain/unread")[1], why=daemon.log)
            shown = all_pages(daemon) + daemon.log()
            daemon.terminate()
            shown += daemon.log()

        files = stored(site)

    assert "refused: PVEAPIToken=***" in shown
    assert "refused: PVEAPIToken=***" in files
    assert [text for text in SPELLINGS if text in shown or text in files] == []


def stored(site: Site) -> str:
    """Return the content of all files that the daemon has written."""
    files = [path for path in site.journal.parent.rglob("*") if path.is_file()]
    return "\n".join(path.read_bytes().decode("latin-1") for path in files)
