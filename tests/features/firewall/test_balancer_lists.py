"""A load balancer neither admits nor refuses clients by accident."""

from dataclasses import replace

import pytest

from qlop.features.firewall.plan import balancer_lists, security_group
from qlop.model.cluster.cluster_object import COMMENT, ObservedObject
from qlop.model.desired.state import Desired
from qlop.model.features.balancer import CONFIG_FILE
from qlop.model.features.files import observed_file, with_mark
from qlop.model.features.firewall import (
    FirewallQuestion,
    FirewallReading,
    GuestFirewall,
    ServiceFirewall,
    group_rule,
)
from qlop.model.ids import ServiceName
from qlop.model.reading import Known
from qlop.model.subject import access_of
from qlop.model.verdict import Held
from tests import builders as b
from tests.features.balancer.manifests import HOST, Edit, desired, second_service

WEB, LB = ServiceName("web"), ServiceName("lb")
WARDS = "10.0.30.0/24"
NO_GROUP = ServiceFirewall(is_cluster_on=True)


def site(*edits: Edit, more: str = "") -> Desired:
    networks = f"[{{name: qlop, addresses: [10.0.0.1]}}, {{name: wards, addresses: [{WARDS}]}}]"
    access = "  allowFrom: [{source: wards, ports: [8080]}]\n  access: {mode: enforce}\n"
    return desired(
        ("  vmidRange:", f"  networks: {networks}\n  vmidRange:"),
        ("  publish:", f"{access}  publish:"),
        *edits,
        more=more,
    )


def allowed(wanted: Desired, found: ServiceFirewall) -> list[str] | None:
    """Return the list of the balancer for the web servers, None if it stays as it is."""
    reading = FirewallReading(
        question=FirewallQuestion(service=WEB), found=Known(found), read_at=b.NOW
    )
    source = b.plan_input(wanted, replace(b.observed(), firewalls={WEB: reading}))
    service = wanted.services[LB]
    (file,) = (one for one in service.files if one.path.endswith("qlop-allow.web"))
    result = balancer_lists.with_addresses(source, service, file)
    return None if isinstance(result, Held) else result.content.split()


@pytest.mark.parametrize(
    "found",
    [
        replace(NO_GROUP, sets={"qlop-web_v2_wards": (WARDS,)}),
        replace(NO_GROUP, guests={b.WEB_VMID: GuestFirewall(rules=(group_rule("qlop-old"),))}),
    ],
    ids=["group", "service"],
)
def test_rename_does_not_open_the_balancer(found: ServiceFirewall) -> None:
    assert "0.0.0.0/1" in (allowed(site(), NO_GROUP) or ())
    assert allowed(site(), found) is None


def enforced(wanted: Desired) -> ServiceFirewall:
    access = wanted.services[WEB].access
    assert access is not None
    content = security_group.content_of("qlop-web", access, 1)
    group = ObservedObject(subject=access_of(WEB), options={COMMENT: f"{content.version.text} []"})
    return replace(NO_GROUP, group=group, rules=content.rules, sets=content.sets)


@pytest.mark.parametrize(
    ("ports", "edit", "is_cut_off"),
    [
        ("[80]", (HOST, f"{HOST}, listen: 81"), True),
        ("[8080]", (HOST, f"{HOST}, listen: 81"), False),
        ("[8080]", ("port: 8080", "port: 8081"), True),
        ("[8080]", ("8080", "8081"), False),
    ],
)
def test_new_port_is_a_risk_for_sources_that_lack_it(
    ports: str, edit: Edit, *, is_cut_off: bool
) -> None:
    old, new = site(("[8080]", ports)), site(("[8080]", ports), edit)
    reading = FirewallReading(
        question=FirewallQuestion(service=WEB), found=Known(enforced(old)), read_at=b.NOW
    )
    observed = replace(b.observed(), firewalls={WEB: reading})
    (file,) = (one for one in old.services[LB].files if one.path.endswith("qlop-allow.web"))
    written = balancer_lists.with_addresses(b.plan_input(old, observed), old.services[LB], file)
    assert not isinstance(written, Held)
    found = observed_file(with_mark(written))
    risk = balancer_lists.risk_of(b.plan_input(new, observed), new.services[LB], found)

    assert (WARDS in risk, bool(risk)) == (is_cut_off, is_cut_off)


def test_clients_stay_while_the_rules_still_have_the_old_port() -> None:
    found = enforced(site())

    assert WARDS in (allowed(site(("8080", "8081")), found) or ())
    assert allowed(site((WARDS, "10.0.31.0/24")), found) == allowed(site(), found)


def test_service_without_a_host_does_not_refuse_redirects_of_other_services() -> None:
    public = second_service("{port: 80, host: api.example, tls: {localSecret: api}}")
    files = site((HOST, ""), more=public).services[LB].files
    (text,) = (one.content for one in files if one.path == CONFIG_FILE)

    assert text.index("http-request redirect") < text.index("http-request deny")


def test_move_to_https_is_refused_while_a_source_has_only_port_80() -> None:
    tls = (HOST, f"{HOST}, tls: {{localSecret: web}}")

    assert site(tls, ("[8080]", "[80, 443]")).services
    with pytest.raises(AssertionError, match="add 443 to its ports"):
        site(tls, ("[8080]", "[80]"))
