"""Select the tests of ``scripts/test`` and its options, by markers and folders.

A new test needs no entry here. The gate has a sample of the laws and faults, and all other tests
except the costly real ones. ``scripts/test`` runs its short part, and ``--gate`` the rest.
"""

import re
from pathlib import Path
from zlib import crc32

import pytest

UNIT = "unit"
SHORT = "short"
REST = "rest"
QUICK = "quick"
"""The whole gate: the short part and the rest."""

NOT_UNIT = ("contract", "e2e", "faults", "laws", "scenarios")
"""The folders that the unit tier does not import."""
IN_SHORT = (
    "scenarios/", "upgrades/", "e2e/test_commands.py", "e2e/test_plans.py",
    "e2e/test_adopted_by_the_daemon.py", "inherited/test_adoption.py", "inherited/test_undo.py",
)  # fmt: skip
"""The short part has these beside the unit tests. They need no program except git."""
LONG = (
    "adapters/pve/test_traps.py::test_every_missing_guard_fails_a_test",
    "faults/test_reads.py::test_laws_hold_for_every_fault_of_a_read",
    "faults/test_reads.py::test_laws_hold_if_the_log_of_a_failed_task_is_unreadable",
    "laws/availability/test_care.py::test_hold_delays_no_backup_healing_or_restart",
    "laws/availability/test_care.py::test_no_sequence_of_edits_and_failures_delays_care",
    "laws/blindness/test_commands.py::test_failed_read_changes_nothing_or_is_named",
    "laws/blindness/test_known_faults.py::test_law_holds_whenever_a_read_begins_to_fail",
    "laws/bugs/test_bugs.py::test_drawn_bug_keeps_the_law",
    "laws/bugs/test_hangs.py::test_drawn_hang_keeps_the_law",
    "laws/convergence/test_closed_loop.py::test_daemon_killed_after_any_record",
    "laws/convergence/test_edits.py::test_any_sequence_of_edits",
    "laws/convergence/test_import_round_trip.py::test_imported_guests_are_adopted",
    "laws/data_safety/test_cancelled.py::test_revert_after_each_record",
    "laws/incidents/",
    "laws/interruptions/test_leader_only.py::test_guests_are_created_although",
    "monitoring/test_gaps.py::test_each_alert_outlasts_gaps",
    "watch/protections/test_calm.py::test_calm_days_send_nothing",
    "watch/protections/test_update_versions.py::test_versions_are_compared_as_dpkg_does",
)
"""One test of these laws can take five seconds or more. Only ``--all`` has them."""
ALWAYS = (
    "architecture/",
    "upgrades/",
    "sandbox/",
    "laws/convergence/test_edits.py",
    "laws/needed_guests/test_needed_guests.py::test_restart_ends[dns-containers]",
    "laws/night/test_night.py::test_fixed_day[two-controllers-and-a-kill]",
    "laws/night/test_night.py::test_fixed_day[more-than-the-fuse-allows]",
    "laws/night/test_night.py::test_fixed_day[approved-while-suspended]",
    "laws/outcomes/test_outcomes.py::test_each_key_of_a_service_has_a_case",
    "laws/blindness/test_commands.py::test_each_recovery_command_is_tried",
)
"""The gate has all other tests in these places."""
SAMPLED, ONE_IN = ("faults/", "laws/", "inherited/examples/test_alone"), 8
"""The gate has a sample of the tests in these places. The seed selects it."""
RARE = ("laws/outcomes/", "laws/bugs/", "laws/dead_node/", "laws/recovery/")
ONE_IN_RARE = 32
"""These laws take so long that their sample is smaller."""
REAL_BUT_SAMPLED = ("laws/bugs/", "inherited/examples/test_alone")
"""These run a real daemon, but in virtual time."""
COSTLY = (
    "accept/", "contract/", "dates/", "forge/", "guides/", "laws/", "moving_in/", "packaging/",
    "real_guests/", "e2e/test_dumps", "e2e/test_frozen_database", "e2e/test_killed", "e2e/test_prepare",
    "page/test_screenshots", "pvesim/broken_rules/", "formats/", "shards/test_table", "protocols/",
    "features/balancer/", "features/drain/", "features/dumps/", "features/firewall/",
    "features/gateways/", "features/images/", "features/load_tests/", "features/software/",
)  # fmt: skip
"""The gate has no real test of these places. They run databases, guests, installations or many kills."""

_ALL_REAL = re.compile(r"^pytestmark = \[?\s*pytest\.mark\.real\b", re.MULTILINE)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--tier",
        choices=(UNIT, SHORT, REST, QUICK),
        help="run a part, see docs/development/testing.md",
    )


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Do not import files of which the run would select no test."""
    tier = config.getoption("tier", None)
    if tier is None or not collection_path.match("test_*.py"):
        return None
    place = collection_path.as_posix().removeprefix(f"{Path(__file__).parent}/")
    if tier == SHORT and place.startswith(IN_SHORT):
        return None
    is_all_real = bool(_ALL_REAL.search(collection_path.read_text(encoding="utf-8")))
    if tier in {UNIT, SHORT}:
        return is_all_real or place.partition("/")[0] in NOT_UNIT or None
    return None


@pytest.hookimpl(wrapper=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]):
    """Keep the tests of the tier, after all other selections."""
    tier = config.getoption("tier", None)
    yield
    if tier is not None:
        is_in = {UNIT: _is_unit, SHORT: _is_short, REST: _is_in_rest, QUICK: _is_in_gate}[tier]
        chosen = {*filter(is_in, items)}
        config.hook.pytest_deselected(items=[item for item in items if item not in chosen])
        items[:] = [item for item in items if item in chosen]


def _is_short(item: pytest.Item) -> bool:
    return _is_unit(item) or _place(item).startswith(IN_SHORT)


def _is_in_rest(item: pytest.Item) -> bool:
    return _is_in_gate(item) and not _is_short(item)


def _is_in_gate(item: pytest.Item) -> bool:
    place, seed = _place(item), int(item.config.option.hypothesis_seed)
    if place.startswith(LONG):
        return False
    if place.startswith(ALWAYS):
        return True
    if _is_real(item) and not place.startswith(REAL_BUT_SAMPLED):
        return not place.startswith(COSTLY)
    one_in = ONE_IN_RARE if place.startswith(RARE) else ONE_IN
    return not place.startswith(SAMPLED) or (_checksum(item) + seed) % one_in == 0


def _is_unit(item: pytest.Item) -> bool:
    is_marked = any(one.name in {"real", "slow", "hypothesis"} for one in item.iter_markers())
    return not is_marked and _place(item).partition("/")[0] not in NOT_UNIT


def _is_real(item: pytest.Item) -> bool:
    return item.get_closest_marker("real") is not None


def _place(item: pytest.Item) -> str:
    return item.nodeid.removeprefix("tests/")


def _checksum(item: pytest.Item) -> int:
    return crc32(item.nodeid.encode())
