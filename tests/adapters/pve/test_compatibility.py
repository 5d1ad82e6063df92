"""Each call is valid in PVE 8.2 and later. For other versions, qlop shows a warning."""

import cProfile
import inspect
from dataclasses import replace
from pathlib import Path

import pytest

from qlop.adapters.pve import versions
from qlop.adapters.pve.calls import action_calls, images, lease_calls, oversight, read_calls
from qlop.ports import PveCall
from tests.adapters.pve import compatibility
from tests.adapters.pve.compatibility import REFERENCE, VERSIONS

PAGE = Path(__file__).parents[3] / "docs" / "compatibility.md"

pytestmark = [
    pytest.mark.skipif(
        not (REFERENCE / "schema").is_dir(),
        reason=f"PVE's API descriptions are not in {REFERENCE / 'schema'}",
    ),
    pytest.mark.recordings,
]


def parsed(version: str) -> tuple[int, int, int]:
    """Return the numbers of a version, for example ``9.2.11`` or ``8.2``."""
    major, minor, patch = (int(part) for part in f"{version}.0".split(".")[:3])
    return major, minor, patch


@pytest.mark.parametrize("version", VERSIONS)
def test_version_has_a_warning_only_if_it_refuses_a_call(version: str) -> None:
    remark = versions.remark_on(parsed(version))
    refused = compatibility.refused(version)

    assert bool(refused) is bool(remark), (refused, remark)


@pytest.mark.parametrize("version", VERSIONS)
def test_lease_is_available_from_its_first_version(version: str) -> None:
    for call in (lease_calls.read("qlop-lease"), lease_calls.write("qlop-lease", "free", "0a")):
        errors = compatibility.errors_in(call, compatibility.load(version))

        assert errors == (
            ["no such method"] if parsed(version) < lease_calls.FIRST_VERSION else []
        )


@pytest.mark.parametrize("version", VERSIONS)
def test_tokens_can_be_expired_in_each_version(version: str) -> None:
    for call in (lease_calls.tokens("qlop@pve"), lease_calls.set_expiry("qlop@pve!daemon", 1)):
        assert compatibility.errors_in(call, compatibility.load(version)) == []


def test_oldest_and_newest_supported_versions_were_checked() -> None:
    checked = [parsed(version)[:2] for version in VERSIONS]

    assert versions.OLDEST in checked
    assert max(checked) == versions.NEWEST


def test_invalid_parameters_of_a_call_are_found() -> None:
    schema = {
        "/version": {
            "GET": {
                "parameters": {
                    "properties": {
                        "node": {"type": "string"},
                        "lines": {"type": "integer", "maximum": 5, "optional": 1},
                    }
                }
            }
        }
    }
    call = PveCall(
        method=read_calls.version().method, route="/version", params={"lines": 9, "colour": "red"}
    )

    assert compatibility.errors_in(call, schema) == [
        "node is missing",
        "lines has the wrong type",
        "colour is unknown",
    ]


def test_parameters_of_an_ha_rule_depend_on_its_type() -> None:
    schema = compatibility.load("9.2.11")
    call = next(one for one in compatibility.optional_calls() if "strict" in one.params)
    other = replace(call, params={**call.params, "type": "resource-affinity"})

    assert compatibility.errors_in(call, schema) == []
    assert "strict is unknown" in compatibility.errors_in(other, schema)


def test_every_call_is_checked() -> None:
    with cProfile.Profile() as profile:
        routes = {call.route for call in compatibility.every_call()}
        routes |= {call.route for call in compatibility.optional_calls()}
    reads = {
        function.__code__
        for module in (action_calls, images, oversight, read_calls)
        for name, function in inspect.getmembers(module, inspect.isfunction)
        if not name.startswith("_")
        and function.__module__ == module.__name__
        and name != action_calls.call_for.__name__
    }

    assert reads - {entry.code for entry in profile.getstats()} == set()
    assert len(routes) > 30


def test_page_is_up_to_date() -> None:
    assert PAGE.read_text(encoding="utf-8") == compatibility.page()


@pytest.mark.parametrize("version", VERSIONS)
def test_token_can_fetch_disk_images_from_8_4_and_oci_images_from_9_1(version: str) -> None:
    disk = images.download(
        compatibility.NODE, "local:import/a.qcow2", "https://a.example/a", "sha256:00"
    )
    oci = images.pull(compatibility.NODE, "local:vztmpl/a.tar", "a.example/app:1")
    release = tuple(map(int, version.split(".")))

    for call, since in ((disk, (8, 4)), (oci, (9, 1))):
        assert (not compatibility.errors_in(call, compatibility.load(version))) is (
            release >= since
        )
