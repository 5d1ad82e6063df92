"""Requests pass the real HAProxy, nginx, ModSecurity and Core Rule Set."""

import contextlib
import http.client
import re
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from pvesim.real.network import closed_network
from tests.e2e.served import run_daemon
from tests.features.balancer import published_site
from tests.features.balancer.machines import RealBalancer, application, ask
from tests.features.balancer.manifests import HOST, SINGLE, desired
from tests.features.gateways.examples import audit_trail, wait_until
from tests.guides.guide import Guide
from tests.guides.shell import Shell
from tests.real_guests.real_site import real_site, vm
from tests.time_limits import TIMEOUT_S

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(400)]

LB = "10.0.20.21"
SQL = "Sutomo'+or+'1'='1"
ATTACK = f"GET /patients/Sutomo?name={SQL}"
BLOCK = "{mode: block, maxBody: 2MiB, exceptions: [{path: /notes, field: text}, {path: /search, rules: [942100]}]}"
FORM, JSON = "application/x-www-form-urlencoded", "application/fhir+json"
POSTS = (
    ("/", FORM, "name=Ma'ruf", 200),
    ("/", JSON, '{"name": "Siti"}', 200),
    ("/", JSON, '{"name": "<script>alert(1)</script>"}', 403),
    ("/", JSON, "{invalid", 403),
    ("/", FORM, f"padding={'a' * 1_100_000}&name={SQL}", 403),
    ("/", FORM, f"{'a=1&' * 1000}name={SQL}", 403),
    ("/", FORM, "a" * 2_100_000, 413),
    ("/notes/7", FORM, f"text={SQL}", 200),
    ("/notes/7", FORM, f"name={SQL}", 403),
    ("/notes-admin", FORM, f"text={SQL}", 403),
    ("/search", FORM, f"name={SQL}", 200),
    ("/search/%2e%2e/login", FORM, f"name={SQL}", 403),
)


def post(path: str, content_type: str, body: bytes | list[bytes]) -> int:
    """Return the status of the answer. A list is sent in chunks."""
    with contextlib.closing(http.client.HTTPConnection(LB, timeout=TIMEOUT_S)) as client:
        with contextlib.suppress(
            ConnectionError
        ):  # A refusal may come before the end of the body.
            client.request(
                "POST", path, body, {"Host": "web.example", "Content-Type": content_type}
            )
        return client.getresponse().status


def test_no_request_passes_unchecked_and_no_post_is_repeated() -> None:
    with (
        closed_network() as network,
        application(network.address) as app,
        ThreadPoolExecutor() as pool,
    ):
        machine = network.add_machine("lb", f"{LB}/24")
        balancer = RealBalancer(machine)
        assert balancer.equip(desired(*SINGLE, (HOST, f"{HOST}, waf: report"))) == ""
        balancer.set(*app.servers)
        assert ask(LB, ATTACK, "GET /client")[1] == str([network.address])
        assert ask(LB, "GET /crash", "POST /", "POST /crash")[-1] == "502"
        assert [app.requests.count(one) for one in (ATTACK, "GET /crash", "POST /crash")] == [
            1,
            2,
            1,
        ]

        slow = pool.submit(ask, LB, "POST /", "POST /slow")
        wait_until(lambda: "POST /slow" in app.requests)
        assert balancer.equip(desired(*SINGLE, (HOST, f"{HOST}, waf: {BLOCK}"))) == ""
        wait_until(lambda: "shutting down" in machine.sh("pgrep -a nginx"))
        wait_until(lambda: ask(LB, *[ATTACK] * 8) == ["403"] * 8)
        site = desired(*SINGLE)
        wait_until(lambda: balancer.answers(site) == {"web": ("WORKS", 200)})
        for path, content_type, body, status in POSTS:
            answers = [post(path, content_type, one) for one in (body.encode(), [body.encode()])]
            assert answers == [status] * 2, (path, body[:40])
        wait_until(lambda: not machine.sh("ls /var/lib/nginx/body"))
        assert not slow.done(), "a reload ends no request"

        passed = app.requests.count(ATTACK)
        machine.sh("systemctl stop qlop-waf")
        assert (slow.result()[-1], app.requests.count("POST /slow")) == ("502", 1)
        app.finish.set()
        wait_until(lambda: ask(f"{LB}:8404", "GET /healthz") == ["503"])
        assert (ask(LB, ATTACK), app.requests.count(ATTACK)) == (["503"], passed)
        wait_until(lambda: balancer.answers(site) == {"web": ("REFUSED", 503)})
        assert not machine.sh("grep -rls Sutomo /var /run /tmp || true")

        assert balancer.equip(desired(*SINGLE)) == ""
        wait_until(lambda: ask(LB, "GET /") != ["503"])


@pytest.mark.guide("load-balancer.md#web-application-firewall")
def test_daemon_reports_attacks_and_rules_that_do_not_work(guide: Guide, tmp_path: Path) -> None:
    web = vm(
        "web",
        "10.10.20.11/24",
        cloudInit="{user: admin}",
        power="stopped",
        publish="{port: 80, waf: block}",
    )
    with real_site(tmp_path, speed=20) as real, audit_trail(tmp_path / "log") as trail:
        real.site.declare(web, published_site.BALANCER)
        with run_daemon(
            real.site, QLOP_LOG_AUDIT_SOCKET=str(tmp_path / "log"), QLOP_INTERVAL="2s"
        ) as daemon:
            wait_until(lambda: "web: block" in daemon.get("/waf")[1], why=daemon.log)
            wait_until(
                lambda: not real.guest("lb").run(["ls", "/etc/qlop-guest/balancer.units"]).status
            )
            assert ask(published_site.ADDRESS, ATTACK) == ["403"]
            real.guest("lb").sh(
                "rm /usr/share/modsecurity-crs/rules/REQUEST-949*; systemctl reload qlop-waf"
            )
            wait_until(
                lambda: "test attack on web was not blocked" in daemon.get("/status")[1],
                why=daemon.log,
            )
            shown = guide.run(Shell(directory=tmp_path, environment=real.site.environment))
            assert daemon.metric('qlop_gateway_working{guest="lb",kind="waf"}') == 0
            assert "was not blocked" in real.site.qlop("doctor").stdout
            elsewhere = f"{trail} {daemon.log()} {daemon.get('/status')} {daemon.get('/metrics')}"

    (record,) = [one for one in trail if one["event"] == "waf-finding"]
    expected = {
        "service": "web",
        "client": real.network.address,
        "attacks": ["SQL injection"],
        "is_blocked": True,
    }
    assert expected.items() <= record.items()
    assert re.search(r"web +1 +942100 +SQL injection +/patients +name ", shown)
    assert "Sutomo" not in shown + elsewhere
    assert "patients" not in elsewhere
