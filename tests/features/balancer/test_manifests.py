"""Mistakes in load balancers are found with their line, and replicas change no file."""

import re
import shutil
from pathlib import Path

import pytest

from qlop.manifest.generated.balancer.checks import DNS_PROVIDERS
from qlop.model.ids import ServiceName
from tests.features.balancer.manifests import ADDRESS, HOST, Edit, desired, loaded, second_service


def with_provider(name: str) -> Edit:
    dns = f"{{provider: {name}, credentials: {{localSecret: dns}}}}"
    return (
        "  guest:",
        f"  acme: {{email: it@web.example, acceptTerms: true, dns: {dns}}}\n  guest:",
    )


@pytest.mark.real
def test_providers_are_those_in_the_real_program() -> None:
    program = Path(shutil.which("lego") or "lego").read_bytes()
    linked = re.findall(rb"providers/dns/(\w+)\.NewDNSProvider", program)

    assert {name.decode() for name in linked} == DNS_PROVIDERS


@pytest.mark.parametrize(
    ("edit", "text"),
    [
        ((ADDRESS, ""), "several guests need a shared address"),
        ((ADDRESS, "address: 10.0.20.11/24"), "10.0.20.11"),
        ((ADDRESS, "address: 10.0.99.1/24"), "not a host in the network"),
        ((ADDRESS, "address: 10.0.20.300/24"), "not a valid address"),
        (('"10.0.20.1{index}/24", gateway: 10.0.20.1', "dhcp"), "needs fixed addresses"),
        ((HOST, "balancer: other"), "write balancer: lb"),
        ((HOST, "tls: {localSecret: a}"), "tls requires host"),
        ((HOST, f"{HOST}, tls: {{acme: true}}"), "has no acme"),
        ((HOST, f"{HOST}, tls: {{secret: a}}"), "secrets/a.age is missing"),
        (with_provider("cloudflare"), "does not have the DNS provider cloudflare"),
        (with_provider("hetzer"), "write hetzner"),
        ((HOST, "listen: 8404"), "itself uses port 8404"),
        ((HOST, 'host: "a\\n  bind :1"'), "host name"),
        ((HOST, 'host: "a\\n"'), "host name"),
        ((HOST, "host: api.example"), "api uses port 80 with the same host"),
    ],
)
def test_mistake_is_reported(edit: Edit, text: str) -> None:
    found = loaded(edit, more=second_service("{port: 80, host: api.example}"))

    (finding,) = found.findings
    assert text in finding.text + finding.hint
    assert finding.origin is not None
    assert found.desired is None


def test_other_replicas_and_addresses_need_no_reload() -> None:
    changed, name = desired(("replicas: 3", "replicas: 5"), ("20.1{", "20.4{")), ServiceName("lb")

    assert changed.services[name].files == desired().services[name].files
