"""The examples of balancers, the VPN and load tests."""

from dataclasses import replace

from qlop.model.features import balancer, gateways
from tests.inherited.examples import case
from tests.inherited.examples.bench import Bench
from tests.inherited.examples.case import PRIVILEGES, Case, Need

BALANCER = case.example("balancer", "load-balancer.md#load-balancer")
_HEALTH = case.key("health check", "intranet", "health: [{http: {port: 80}}]")


def _in_both_balancers(bench: Bench, path: str, *texts: str) -> bool:
    files = [bench.file(name, path) for name in ("lb-1", "lb-2")]
    return all(text in file for text in texts for file in files)


def _publishes(bench: Bench, text: str, backend: str) -> bool:
    is_used = backend in bench.backends("lb-1") & bench.backends("lb-2")
    return is_used and _in_both_balancers(bench, balancer.CONFIG_FILE, text)


def _has_waf(bench: Bench, *texts: str) -> bool:
    return _in_both_balancers(bench, gateways.SERVICE_FILE.format("intranet"), *texts)


def _make_vpn_key(bench: Bench) -> None:
    bench.allow_secrets()
    printed = bench.run("qlop vpn new-key vpn .").splitlines()
    lines = [line.strip() for line in printed if line.strip().startswith(("key:", "publicKey:"))]
    bench.paste("\n".join(lines), "Vpn-vpn")


def _change_is_tested_first(bench: Bench) -> None:
    bench.edit("intranet", "memory: 3GiB")
    bench.wait_until(lambda: bench.option("intranet", "memory") == "3072", minutes=30)


def _slow_change_is_tested_in_production(bench: Bench) -> None:
    """The simulated k6 wants a core for each 25 users."""
    bench.edit("intranet", "{cpu: {cores: 1}, loadTest: {users: 50}}")
    bench.wait_until(lambda: bench.option("intranet", "cores") == "1", minutes=30)


_ON_COPY = Case(
    examples={"load-balancer.md#load-tests": "intranet"},
    guests=("intranet",),
    needs=(case.TEST_NETWORK, _HEALTH, PRIVILEGES),
    act=_change_is_tested_first,
    effect=Bench.started_copies,
    approves=True,
    interrupts=("intranet",),
)

CASES = (
    Case(
        examples={
            "load-balancer.md#load-balancer": "",
            "load-balancer.md#load-balancer:2": "erp-app",
        },
        guests=("erp-app",),
        needs=(
            case.key("`address`", "erp-app", "networks: [{slot: net0, address: 10.10.20.104/24}]"),
            PRIVILEGES,
        ),
        effect=lambda bench: _publishes(bench, "shop.example.org", "10.10.20.104:80"),
    ),
    Case(
        examples={"load-balancer.md#certificates": "intranet"},
        guests=("intranet",),
        needs=(BALANCER, case.certificate("simrs-tls", "simrs.hospital.example"), PRIVILEGES),
        effect=lambda bench: _publishes(bench, ":443 ssl", "10.10.20.114:8080"),
    ),
    Case(
        examples={"load-balancer.md#first-report": "intranet"},
        guests=("intranet",),
        needs=(BALANCER, PRIVILEGES),
        effect=lambda bench: _has_waf(bench, "DetectionOnly"),
    ),
    Case(
        examples={"load-balancer.md#then-block": "intranet"},
        guests=("intranet",),
        needs=(BALANCER, PRIVILEGES),
        effect=lambda bench: _has_waf(bench, "SecRuleEngine On", "/notes", "942100"),
        approves=True,
    ),
    _ON_COPY,
    replace(_ON_COPY, examples={"load-balancer.md#your-own-script": "intranet"}),
    Case(
        examples={"load-balancer.md#in-production": "intranet"},
        guests=("intranet", "erp-app"),
        site=(case.with_options("erp-app", name="load-generator"),),
        needs=(
            _HEALTH,
            case.key(
                "maintenance window",
                "intranet",
                'windows: [{days: [mon], start: "01:00", end: "04:00"}]',
            ),
            PRIVILEGES,
        ),
        act=_slow_change_is_tested_in_production,
        effect=lambda bench: bench.site.told("too slow"),
        approves=True,
        interrupts=("intranet",),
    ),
    Case(
        examples={"firewall.md#set-up-the-gateway": ""},
        guests=("debian-12-cloud",),
        needs=(
            Need(words="with your own two lines", with_it=_make_vpn_key),
            replace(PRIVILEGES, words="the privilege for [files]"),
        ),
        effect=lambda bench: "10.10.20.10" in bench.file("vpn", gateways.RULES_PATH),
    ),
)
