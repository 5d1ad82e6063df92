"""Invalid exceptions are refused, and findings have limits and no text of the request."""

import json

import pytest

from qlop.guest_programs import waf
from tests.features.balancer.manifests import HOST, loaded
from tests.manifest import trees


@pytest.mark.parametrize(
    ("publish", "message"),
    [
        ("protocol: tcp, waf: block", "requires protocol: http"),
        ("waf: {exceptions: [{path: /}]}", "switch off the whole firewall"),
        ("waf: {exceptions: [{rules: [949110]}]}", "can't have an exception"),
        ('waf: {exceptions: [{field: "a,ctl:ruleEngine=Off"}]}', "not a valid name of a field"),
    ],
)
def test_invalid_firewall_is_refused(publish: str, message: str) -> None:
    assert message in trees.only(loaded((HOST, publish))).message


def record(*rules: int, client: str = "10.0.0.1") -> bytes:
    data = "Matched Data: Sutomo found within ARGS:nik3471: Sutomo"
    transaction = {
        "client_ip": client,
        "host_ip": "127.1.1.1",
        "request": {"method": "Sutomo", "uri": "/rm3471/Sutomo"},
        "producer": {"secrules_engine": "DetectionOnly"},
        "messages": [{"details": {"ruleId": str(rule), "data": data}} for rule in rules],
    }
    return json.dumps({"transaction": transaction}).encode()


def test_finding_has_no_text_that_could_identify_a_patient() -> None:
    finding = waf.Finding(
        "127.1.1.1", is_blocked=False, client="10.0.0.1", method="OTHER", rules=(942100,)
    )

    assert waf.parse(record(942100, 949110)) == (finding, {(942100, "/", "")})


def test_request_below_the_score_is_not_a_finding() -> None:
    assert waf.parse(record(920350)) is None


def test_flood_and_damaged_records_are_counted() -> None:
    collector = waf.Collector()
    flood = [record(942000 + one, 949110, client=f"10.0.0.{one}") for one in range(250)]
    collector.read([b"{damaged", *flood])

    findings, causes = collector.take()

    assert (findings.total(), len(findings), len(causes)) == (251, 41, 200)
