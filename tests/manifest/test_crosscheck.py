"""Contradictions between documents are reported."""

from qlop.manifest.load import load
from tests.manifest.trees import (
    CLUSTER,
    CONTAINER,
    VM,
    codes,
    loaded,
    only,
    profile,
    service,
    tree,
)


def placed(name: str, placement: str) -> str:
    return service(VM + f"placement: {{{placement}}}\n", name)


def test_duplicate_name_is_an_error() -> None:
    result = load(tree(CLUSTER, b=service(), c=service()))
    finding = only(result)

    assert (str(finding.origin), finding.code) == ("c.yaml:3:18", "duplicate-name")
    assert finding.text == "Service web already exists, in b.yaml:3:18"


def test_profile_and_service_can_have_the_same_name() -> None:
    assert loaded(service(), profile("{}\n", "web")).findings == ()


def test_second_cluster_document_is_an_error() -> None:
    result = load(tree(CLUSTER, other=CLUSTER.replace("testland", "elsewhere")))

    assert codes(result) == [("second-cluster", "kind")]


def test_missing_cluster_document_is_an_error() -> None:
    result = load(tree(service()))

    assert codes(result) == [("no-cluster", "")]
    assert result.findings[0].origin is None
    assert result.desired is None


def test_same_guest_name_in_two_services_is_an_error() -> None:
    result = loaded(service(VM + "replicas: 2\n"), service(VM, "web-2"))

    assert codes(result) == [("duplicate-guest", "spec")]
    assert result.findings[0].text == "web-2: guest name web-2 is already used by service web"


def test_duplicate_vmid_of_a_replica_is_an_error() -> None:
    result = loaded(
        service(VM + "vmid: 10010\nreplicas: 3\n"), service(VM + "vmid: 10012\n", "zoo")
    )
    finding = only(result)

    assert (finding.code, finding.field) == ("duplicate-vmid", "spec.vmid")
    assert finding.text == "zoo: zoo can't have VMID 10012: web-3 already has it"
    assert finding.hint == (
        "it is used in a.yaml:15:9. Replicas get the VMIDs after vmid, so remove vmid from web."
        " Its existing guests keep their VMIDs"
    )


def test_replicas_with_one_name_get_a_warning() -> None:
    finding = only(loaded(service(VM + "replicas: 2\nguestName: web\n")))

    assert finding.text == "web: all 2 guests would be called web"
    assert loaded(service(VM + 'replicas: 2\nguestName: "{name}"\n')).findings == ()


def test_vmid_of_a_template_is_refused_for_a_guest() -> None:
    text = VM.replace("9000", "10500") + "vmid: 10500\n"

    assert codes(loaded(service(text))) == [("duplicate-vmid", "spec.vmid")]


def test_duplicate_mac_in_another_case_is_an_error() -> None:
    def with_mac(mac: str) -> str:
        return VM + f"networks: [{{bridge: vmbr0, mac: '{mac}'}}]\n"

    result = loaded(
        service(with_mac("bc:24:11:00:00:0a")), service(with_mac("BC:24:11:00:00:0A"), "zoo")
    )

    assert codes(result) == [("duplicate-mac", "spec.networks[0].mac")]


def test_same_address_for_a_vm_and_a_container_is_an_error() -> None:
    nic = "networks: [{bridge: vmbr0, address: 10.0.0.5/24, address6: '2001:DB8::5/64'}]\n"
    result = loaded(service(VM + "cloudInit: {}\n" + nic), service(CONTAINER + nic.lower(), "zoo"))

    assert codes(result) == [
        ("duplicate-address", "spec.networks[0].address"),
        ("duplicate-address", "spec.networks[0].address6"),
    ]


def test_same_fixed_address_for_all_replicas_is_an_error() -> None:
    nic = "networks: [{bridge: vmbr0, address: 10.0.0.5/24}]\n"
    finding = only(loaded(service(VM + "cloudInit: {}\nreplicas: 2\n" + nic)))

    assert finding.text == "web: web-2 can't have address 10.0.0.5: web-1 already has it"
    assert finding.hint == "write {index} in it, or a list with one value for each guest"


def test_dynamic_addresses_never_conflict() -> None:
    nic = "networks: [{bridge: vmbr0, address: dhcp, address6: auto}]\n"

    assert loaded(service(CONTAINER + "replicas: 3\n" + nic)).findings == ()


def test_hint_for_an_unknown_service_is_never_the_service_itself() -> None:
    result = loaded(
        service(VM, "simrs-database"), service(VM + "dependsOn: [simrs-db]\n", "simrs")
    )

    assert [found.hint for found in result.findings] == ["did you mean simrs-database?"]


def test_unknown_service_in_placement_is_an_error() -> None:
    result = loaded(
        service(VM, "database"),
        service(VM + "bogus: 1\n", "broken"),
        placed("web", "apartFrom: [databse, broken], togetherWith: [zzzzzz]"),
    )

    assert [
        (found.code, found.hint) for found in result.findings if found.code != "unknown-key"
    ] == [("unknown-service", "did you mean database?"), ("unknown-service", "")]


def test_together_with_and_apart_from_contradict_through_other_services() -> None:
    result = loaded(
        placed("a", "togetherWith: [b]"),
        placed("b", "togetherWith: [c]"),
        placed("c", "apartFrom: [a]"),
        placed("d", "apartFrom: [a]"),
    )

    assert [found.text for found in result.findings] == [
        "c: apartFrom and togetherWith contradict each other: a"
    ]


def test_together_with_needs_a_common_node() -> None:
    result = loaded(
        placed("a", "nodes: [pve1], togetherWith: [b, c]"),
        placed("b", "nodes: [pve2]"),
        placed("c", "preferred: [pve2]"),
    )

    assert [found.text for found in result.findings] == [
        "a: togetherWith b is impossible: no node is allowed for both"
    ]


def test_rule_of_a_retired_service_warns_only_if_a_typing_error_could_lose_data() -> None:
    rules = "  policy: {prune: {mode: never, services: {web2: stop}}}\n"
    destroying = rules.replace("never", "destroy")

    assert load(tree(CLUSTER + rules, b=service())).findings == ()
    assert only(load(tree(CLUSTER + destroying, b=service()))).code == "unknown-service"


def test_misspelled_service_in_prune_is_a_warning() -> None:
    rules = "  policy: {prune: {services: {wbe: never, long-gone: never}}}\n"
    result = load(tree(CLUSTER + rules, b=service()))
    finding = only(result)

    assert (finding.code, finding.text) == ("unknown-service", "Service wbe not found")
    assert finding.hint.startswith("did you mean web?")
    assert result.desired is not None
