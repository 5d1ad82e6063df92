"""The values of a firewall rule are checked as ``verify_rule`` in ``PVE/Firewall.pm`` does."""

import pytest

from pvesim.lab import Lab

FOURTEEN = ",".join(map(str, range(1, 15)))
CASES = [
    ("proto=tcp dport=80-90", "dport=80:90", "invalid port '80-90'"),
    ("proto=tcp dport=htps", "dport=https", "invalid port 'htps'"),
    ("proto=tcp sport=80,", "sport=80", "extraneous commas"),
    (f"proto=tcp dport={FOURTEEN},20:30", f"dport={FOURTEEN},20", "too many entries"),
    ("proto=gre dport=80", "proto=6", "does not support ports"),
    ("proto=icmp sport=80", "proto=udp", "does not support ports"),
    ("proto=tcp dport=echo-request", "proto=icmp", "invalid port"),
    ("proto=999", "proto=112", "unknown protocol"),
    ("proto=icmp icmp-type=ping", "icmp-type=any", "invalid icmp-type value"),
    ("proto=tcp icmp-type=any", "proto=icmp", "requires this property"),
    ("proto=icmp icmp-type=no-route", "proto=ipv6-icmp", "for proto 'icmp'"),
    ("source=10.0.0.5/24", "source=10.0.0.0/24", "Invalid prefix"),
    ("source=10.0.0.1 dest=fd00::1", "dest=10.0.0.2", "mixed ipv4/ipv6"),
    ("proto=icmp source=fd00::1", "proto=icmpv6", "mixed ipv4/ipv6"),
    (f"source=+dc/{'a' * 62}", "source=10.0.0.1", "ipset name too long"),
    ("source=+node/wards", "source=10.0.0.1", "invalid ipset name"),
    ("macro=ssh proto=tcp dport=2222", "dport=22", "already define in macro"),
    ("type=forward", "type=out", "for rule_env 'vm'"),
]


@pytest.mark.parametrize(("wrong", "correction", "error"), CASES)
def test_wrong_value_is_refused(lab: Lab, wrong: str, correction: str, error: str) -> None:
    path = "/nodes/pve1/qemu/9000/firewall/rules"
    rule = dict(pair.split("=") for pair in f"type=in action=ACCEPT {wrong}".split())
    key, value = correction.split("=")

    refused = lab.call("POST", path, **rule)
    lab.must("POST", path, **{**rule, key: value})

    assert refused.status == 400
    assert error in " ".join(refused.errors.values())
    assert [one[key] for one in lab.get(path)] == [value]
