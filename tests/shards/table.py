"""Name the shards of each suite. A shard has whole files, and should take a few minutes.

A place is the beginning of a path below ``tests/``. A file belongs to the longest place that fits,
and the empty place takes the rest. So a new file needs no entry. Long shards come first.
"""

from pathlib import Path

from tests import tiers

TESTS = Path(__file__).parents[1]
SHORT = "short"
GATE = "gate"
ALL = "all"
TIERS = {SHORT: tiers.SHORT, GATE: tiers.REST, ALL: None}
"""Which tests of its files each suite runs."""

UNMEASURED = ("faults/", "laws/")
"""These give no coverage: a line that only a random case reaches has no test of what it must do."""

_IN_GATE_AND_ALL = {
    "page": ("page/", "monitoring/", "daemon/web/"),
    "inherited-a-f": tuple(f"inherited/test_{letter}" for letter in "abcdf"),
    "inherited-p-s": tuple(f"inherited/test_{letter}" for letter in "prs"),
    "inherited-k-o": tuple(f"inherited/test_{letter}" for letter in "klno"),
    "e2e": ("e2e/",),
    "rest": ("",),
    "rules": ("rules/", "remedies/"),
    "inherited-rest": ("inherited/",),
    "features": ("features/", "watch/"),
    "commands": (
        "cli/",
        "cycle/controller/",
        "prediction/",
        "recovery/",
        "upkeep/",
        "write_back/",
    ),
    "inherited-t-z": tuple(f"inherited/test_{letter}" for letter in "tuvw"),
    "watching": ("watch/protections/", "watch/oversight/"),
    "released": ("released/",),
    "examples": ("inherited/examples/",),
}
SUITES = {
    SHORT: {
        "stories": ("scenarios/",),  # Only all stories together show that a sentence is gone.
        "unit": ("",),
        "processes": ("upgrades/", "e2e/", "inherited/"),
    },
    GATE: {
        "laws": ("laws/", "faults/"),
        **_IN_GATE_AND_ALL,
    },
    ALL: {
        "stories": ("scenarios/",),
        "demo-dates": ("dates/test_demo",),
        "test-dates": ("dates/",),
        "convergence": ("laws/convergence/",),
        "availability": ("laws/availability/",),
        "data-safety": ("laws/data_safety/",),
        "dead-node": ("laws/dead_node/",),
        "incidents": ("laws/incidents/",),
        "kept-data": ("laws/kept_data/",),
        "bugs": ("laws/bugs/",),
        "recovery": ("laws/recovery/",),
        "untidy": ("laws/untidy/",),
        "laws": ("laws/",),
        "faults": ("faults/",),
        "accept-versions": ("accept/test_pve_", "accept/test_sites"),
        "accept": ("accept/",),
        "real-guests": ("real_guests/",),
        "packaging": ("packaging/",),
        "guides": ("guides/",),
        "protocols": ("protocols/",),
        "forge": ("forge/",),
        "dumps": ("features/dumps/",),
        "databases": ("features/dumps/zoo/", "moving_in/"),
        "gateways": ("features/balancer/", "features/firewall/", "features/gateways/"),
        "e2e-long": ("e2e/test_dumps", "e2e/test_frozen", "e2e/test_killed", "e2e/test_prepare"),
        "simulator": ("pvesim/", "contract/"),
        "upgrades": ("upgrades/", "formats/"),
        "shards": ("shards/",),
        **_IN_GATE_AND_ALL,
    },
}


def files_of(suite: str, name: str) -> list[Path]:
    """Return the test files of a shard."""
    owners = {place: shard for shard, places in SUITES[suite].items() for place in places}
    files = []
    for file in sorted(TESTS.rglob("test_*.py")):
        path = file.relative_to(TESTS).as_posix()
        longest = max(filter(path.startswith, owners), key=len)
        if owners[longest] == name:
            files.append(file)
    return files
