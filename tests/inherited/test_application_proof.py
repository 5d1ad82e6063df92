"""A discovered check proves only what it has seen. Port 80 of some guests leads to a real nginx."""

import json
from dataclasses import replace

import pytest
import yaml

from qlop.model.guest.health import HttpCheck
from tests.inherited.examples import bench as benches
from tests.inherited.site import InheritedSite, adopted, watched
from tests.inherited.test_discover import apps, checks_file, connections, entries
from tests.inherited.test_updates import ask_for_updates, is_patched
from tests.protocols.proxy import Proxy, nginx
from tests.simulated.prober import SimProber

pytestmark = [pytest.mark.real, pytest.mark.slow]

START_PAGE = "location /apotek { proxy_pass http://application; }"
TO_STATUS_PAGE = (
    "location / { proxy_pass http://application; error_page 502 http://status.test/; }"
)
TITLE = "Apotek &amp; Klinik \u2013 Login"


def lead_to(proxy: Proxy, address: str, monkeypatch, port: int = 80) -> None:
    simulated = SimProber.probe

    async def probe(self, asked, check):
        if asked == address and check.port == port and isinstance(check, HttpCheck):
            return proxy.ask(check)
        return await simulated(self, asked, check)

    monkeypatch.setattr(SimProber, "probe", probe)


def said(site: InheritedSite, line: str, answer: str = "") -> str:
    return " ".join(site.type(line, answer).split())


def pages(site: InheritedSite, vmid: int) -> list[dict]:
    return [one["http"] for one in entries(site)[vmid]["health"] if "http" in one]


def with_mail_server(spec, name: str):
    services = {"mariadb": ["3306/mysql"], "postfix": ["25/smtp"]}
    guests = (
        replace(one, services=services) if one.config.get("name") == name else one
        for one in spec.guests
    )
    return replace(spec, guests=tuple(guests))


def test_snapshot_of_an_update_stays_whatever_the_checks_prove(tmp_path, monkeypatch):
    names = ("pharmacy", "lis", "zabbix")
    with (
        nginx(tmp_path / "nginx", START_PAGE) as proxy,
        benches.opened(tmp_path, with_mail_server(apps(*names), "lis")) as bench,
    ):
        site = bench.site
        lead_to(proxy, "10.10.20.109", monkeypatch)
        shown = said(site, "qlop discover --yes")
        site.push("Add health checks")
        assert "no application is checked: lis (106), pharmacy (109)." in shown
        assert "path: /app/login" in shown
        site.wait(60)
        assert "Applications checked: 1 of 3. Only the system: 2." in said(site, "qlop status")

        before = {name: {*site.guest(name).snapshots} for name in names}
        ask_for_updates(bench, *names)
        site.push("Patch the guests")
        bench.grant_as_printed()
        bench.skip_to("mon", 23)
        bench.wait_until(lambda: all(is_patched(bench, name) for name in names))
        proxy.stop_application()
        site.do("guest 106 crash-app", wait_s=1200)

        kept = [name for name in names if {*site.guest(name).snapshots} - before[name]]
        assert kept == [*names]


def test_start_page_with_a_deciding_check_does_not_end_the_snapshot_of_an_update(tmp_path):
    with benches.opened(tmp_path, apps("pharmacy")) as bench:
        site = bench.site
        site.add("pharmacy", "health: [{http: {port: 80}}]")
        site.do("guest 109 bad-update down")
        ask_for_updates(bench, "pharmacy")
        site.push("Patch the guest")
        bench.grant_as_printed()
        bench.skip_to("mon", 23)
        bench.wait_until(lambda: is_patched(bench, "pharmacy"))
        site.wait(1200)

        assert len(site.guest("pharmacy").snapshots) == 1
        assert "is kept until" in said(site, "qlop explain pharmacy")


@pytest.mark.parametrize("header", ["", "add_header X-Cache-Status STALE;"])
def test_update_fails_if_a_file_replaces_the_application(tmp_path, monkeypatch, header):
    """A cached page keeps the snapshot too, but it shows no failure."""
    config = (
        "location / { proxy_pass http://application; error_page 502 =200 /index.php; }"
        f" location = /index.php {{ {header} }}"
    )
    with (
        nginx(tmp_path / "nginx", config) as proxy,
        benches.opened(tmp_path, apps("pharmacy")) as bench,
    ):
        site = bench.site
        (tmp_path / "nginx/index.php").write_text("<?php require 'config.php';")
        lead_to(proxy, "10.10.20.109", monkeypatch)
        site.type("qlop discover --yes")
        site.push("Add health checks")
        before = {*site.guest("pharmacy").snapshots}
        ask_for_updates(bench, "pharmacy")
        site.push("Patch the guest")
        bench.grant_as_printed()
        bench.skip_to("mon", 23)
        bench.wait_until(lambda: is_patched(bench, "pharmacy"))
        proxy.stop_application()
        site.wait(1200)

        assert bool(site.told("only the web server answers")) == (not header), site.messages
        assert {*site.guest("pharmacy").snapshots} - before


def test_old_check_is_judged_by_each_answer_and_a_path_makes_it_a_proof(tmp_path):
    with adopted(tmp_path, spec=apps("pharmacy")) as site:
        for check, count in (
            ("{http: {port: 80}, reportOnly: true}", 0),
            ("{http: {port: 80, path: /apotek, status: 200-299}, reportOnly: true}", 1),
            ("{http: {port: 80}}", 1),
        ):
            site.add("pharmacy", f"health: [{check}]")
            site.wait(60)
            assert f"Applications checked: {count} of 1." in said(site, "qlop status")


def test_redirect_to_an_error_page_is_an_outage(tmp_path, monkeypatch):
    with (
        nginx(tmp_path / "nginx", TO_STATUS_PAGE) as proxy,
        watched(tmp_path, spec=apps("wiki")) as site,
    ):
        lead_to(proxy, "10.10.20.121", monkeypatch)
        site.type("qlop discover --yes", terminal=False)
        site.wait(60)
        assert pages(site, 121) == [{"port": 80, "status": "200-299"}]
        assert "Applications checked: 1 of 1." in said(site, "qlop status")

        proxy.stop_application()
        site.wait(180)
        assert site.told("/ answers 302, not 200 to 299")


def test_title_tells_an_error_page_with_the_status_200(tmp_path, monkeypatch):
    with (
        nginx(tmp_path / "nginx", TO_STATUS_PAGE) as proxy,
        watched(tmp_path, spec=apps("wiki")) as site,
    ):
        lead_to(proxy, "10.10.20.121", monkeypatch)
        site.type("qlop discover", "y")
        site.wait(60)
        assert pages(site, 121) == [{"port": 80, "status": "200-299", "contains": TITLE}]

        proxy.page = "<title>Database error</title>"
        site.wait(180)
        assert site.told("does not contain")


def test_only_a_typed_answer_tightens_the_checks_of_an_earlier_version(tmp_path, monkeypatch):
    old = "guests:\n- vmid: 121\n  health:\n  - {http: {port: 80}, interval: 30s}  # Ani's\n"
    with (
        nginx(tmp_path / "nginx", TO_STATUS_PAGE) as proxy,
        watched(tmp_path, spec=apps("wiki")) as site,
    ):
        lead_to(proxy, "10.10.20.121", monkeypatch)
        checks_file(site).write_text(old)
        for terminal in (False, True):
            site.type("qlop discover --yes", terminal=terminal)
            assert checks_file(site).read_text() == old

        proxy.status = 302
        site.wait(120)
        assert "Applications checked: 0 of 1." in said(site, "qlop status")
        assert site.titles("DOWN") == []

        proxy.status = 200
        assert "(status 200-299, instead of 200-399)" in " ".join(
            site.type("qlop discover", "y").split()
        )
        assert pages(site, 121) == [{"port": 80, "status": "200-299", "contains": TITLE}]
        assert "# Ani's" in checks_file(site).read_text()

        checks_file(site).write_text(old.replace("port: 80", "port: 80, status: 200-299"))
        site.wait(60)
        site.type("qlop discover wiki", "y")
        assert pages(site, 121) == [{"port": 80, "status": "200-299", "contains": TITLE}]


@pytest.mark.parametrize("keeps", [True, False])
def test_manifest_gets_the_tighter_form_only_of_a_check_that_reports(tmp_path, keeps):
    with adopted(tmp_path, spec=apps("unifi"), keeps=keeps) as site:
        deciding = {"http": {"port": 8443, "scheme": "https", "verify": False}}
        site.add(
            "unifi",
            f"health: [{json.dumps(deciding)}, {{http: {{port: 8080}}, reportOnly: true}}]",
        )
        site.type("qlop discover", "y")

        text = site.in_git("unifi.yaml") if keeps else site.manifest("unifi").read_text()
        tight = {"port": 8080, "status": "200-299", "contains": "unifi"}
        assert yaml.safe_load(text)["spec"]["health"] == [
            deciding,
            {"http": tight, "reportOnly": True},
        ]


def test_second_run_notes_the_database_beside_an_old_check(tmp_path):
    with watched(tmp_path, spec=with_mail_server(apps("lis"), "lis")) as site:
        checks_file(site).write_text("guests: [{vmid: 106, health: [{protocol: smtp}]}]")
        site.type("qlop discover --yes", terminal=False)
        site.wait(60)

        assert entries(site)[106]["health"] == [{"protocol": "smtp"}]
        assert "Applications checked: 0 of 1. Only the system: 1." in said(site, "qlop status")
        assert json.loads(site.type("qlop discover --yes --json"))["proposals"] == []


def test_note_of_a_database_follows_its_guest_to_a_new_vmid(tmp_path):
    with adopted(tmp_path, spec=with_mail_server(apps("lis"), "lis")) as site:
        site.type("qlop discover --yes")
        site.push("Add health checks")
        site.type("qlop restore lis --swap --yes --wait")
        site.sleep_through(120)

        assert site.cluster.world.guests[10000].is_running
        assert "Applications checked: 0 of 1. Only the system: 1." in said(site, "qlop status")


def test_port_finds_a_web_application_and_refuses_a_printer(tmp_path):
    with watched(tmp_path, spec=apps("dns")) as site:
        site.do("guest 120 unit web 3000/http 5000/other 7443/https 7080/http 7000/other")
        for port in (9100, 2575, 0, 70000):
            site.type(f"qlop discover dns --yes --port {port}", fails=True)
        assert connections(site) == {}

        site.type("qlop discover dns --yes --port 7443 --port 7080", terminal=False)
        assert site.exit_code == 0
        found = [(one["port"], one.get("scheme")) for one in pages(site, 120)]
        assert found == [(3000, None), (7080, None), (7443, "https")]

        shown = said(site, "qlop discover dns --yes --port 7000 --port 7001")
        assert site.exit_code == 3
        assert "write a `tcp` or `protocol` check" in shown
        assert "Port 7001 is not open." in shown
