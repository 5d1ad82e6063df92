"""Read the folder of a story."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import yaml

from pvesim import cluster_spec
from pvesim.cluster_spec import ClusterSpec
from qlop.model.ids import VmId
from tests.scenarios import setup_token

HERE = Path(__file__).parent
BASES = HERE / "bases"
HOSPITAL = BASES / "hospital"
"""The guests of the example hospital. They stay the same when ``desired-state/`` grows."""
EXAMPLE = HERE.parent.parent / "desired-state"

STEPS = frozenset(
    {
        "sim",
        "hand",
        "as_root",
        "chores",
        "write",
        "replace",
        "delete",
        "cut",
        "manifests",
        "qlop",
        "kill_when",
        "lease",
        "journal",
        "clock",
        "try",
        "note",
        "order",
        "maintain",
    }
)
_KEYS = frozenset(
    {
        "base",
        "world",
        "start",
        "ssh",
        "transcript",
        "node_ssh",
        "until",
        "limit",
        "script",
        "expect",
        "slow",
        "seed",
        "token",
        "grants",
        "runs_in",
    }
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Step:
    """An action at a time in seconds. ``verb`` is one of ``STEPS``."""

    at: float
    verb: str
    what: Any


@dataclass(frozen=True, slots=True, kw_only=True)
class Expectation:
    """Conditions for the end of the story, in addition to the transcript.

    ``sent`` counts changes by patterns for ``METHOD /path``. ``held`` has the reason for each
    guest that is not converged, and ``ready`` is the number of converged guests. ``refused`` are
    VMIDs that somebody takes while qlop can't see it, so that PVE refuses them.
    """

    sent: Mapping[str, int] = field(default_factory=dict)
    held: Mapping[str, str] | None = None
    ready: int | None = None
    refused: frozenset[int] = frozenset()


@dataclass(frozen=True, slots=True, kw_only=True)
class Story:
    """The content of a story's folder.

    If ``converged``, the story starts with all guests of the manifests, otherwise only with those
    of ``spec``. ``until`` is a time in seconds, or None: until all guests are converged, which
    must happen within ``limit`` seconds.
    """

    name: str
    manifests: Mapping[str, str]
    spec: ClusterSpec
    converged: bool
    node_ssh: bool = False
    ssh: bool
    script: tuple[Step, ...]
    until: float | None
    limit: float
    expect: Expectation
    seed: int
    token: str
    """The API token of qlop: ``USER!ID=SECRET``."""
    runs_in: VmId | None
    """The guest in which qlop runs."""
    transcript: str = "whole"
    """Which lines the transcript has: a key of ``transcript.LEFT_OUT``."""
    reports_risks: bool = False
    """Whether qlop also makes the reads that only the status needs, as the daemon does."""


def names() -> list[str]:
    """Return the names of all stories."""
    return sorted(path.parent.name for path in HERE.glob("*/script.yaml"))


def is_slow(name: str) -> bool:
    """Return whether a story takes more than 0.25 s, which it declares with ``slow:``."""
    return "\nslow:" in (HERE / name / "script.yaml").read_text()


def read(name: str) -> Story:
    """Return the story with this name.

    Raises:
        ValueError: the script contains unknown keys or steps.
    """
    folder = HERE / name
    raw = yaml.safe_load((folder / "script.yaml").read_text()) or {}
    if unknown := set(raw) - _KEYS:
        raise ValueError(f"{name}: {sorted(unknown)} unknown. Valid keys: {sorted(_KEYS)}")
    base = raw.get("base", "")
    manifests = dict(_files(EXAMPLE if base == "example" else BASES / base)) if base else {}
    manifests.update(_files(folder / "desired"))
    own_world = folder / "cluster.yaml"
    spec = (
        cluster_spec.load(own_world.read_text()) if own_world.exists() else cluster_spec.hospital()
    )
    if "token" not in raw:
        spec = setup_token.set_up(spec, manifests, raw.get("grants", ()))
    until = raw.get("until", "converged")
    return Story(
        name=name,
        manifests=manifests,
        spec=spec,
        converged=raw.get("start", "converged") == "converged",
        node_ssh=bool(raw.get("node_ssh", False)),
        ssh=bool(raw.get("ssh", False)),
        script=tuple(_steps(name, raw.get("script") or [])),
        until=None if until == "converged" else float(until),
        limit=float(raw.get("limit", 1800)),
        expect=_expectation(raw.get("expect") or {}),
        seed=int(raw.get("seed", 1)),
        token=raw.get("token", setup_token.TOKEN),
        runs_in=raw.get("runs_in"),
        transcript=raw.get("transcript", "whole"),
    )


def _files(root: Path) -> Iterator[tuple[str, str]]:
    for path in sorted(
        {*root.rglob("*.yaml"), *filter(Path.is_file, root.glob("provision/**/*"))}
    ):
        yield str(path.relative_to(root)), path.read_text()


def _steps(name: str, raw: list[dict[str, Any]]) -> Iterator[Step]:
    at = 0.0
    for one in raw:
        due = float(one.get("at", at))
        verbs = set(one) - {"at"}
        if due < at or len(verbs) != 1 or not verbs <= STEPS:
            raise ValueError(
                f"{name}: {one} is invalid or not in time order. Valid steps: {sorted(STEPS)}"
            )
        at = due
        verb = verbs.pop()
        yield Step(at=at, verb=verb, what=one[verb])


def _expectation(raw: dict[str, Any]) -> Expectation:
    sent = raw.get("sent", {})
    return Expectation(
        sent={"*": sent} if isinstance(sent, int) else sent,
        held=raw.get("held"),
        ready=raw.get("ready"),
        refused=frozenset(raw.get("refused", ())),
    )
