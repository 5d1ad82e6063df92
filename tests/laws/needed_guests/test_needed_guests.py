"""Each guest that qlop needs comes back by itself or by the printed remedy, and people are told."""

import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import asdict, astuple
from functools import partial
from pathlib import Path

import pytest

from tests.laws.needed_guests.site import CONTAINERS, NODE, VMS, NeedySite, Servers, needing
from tests.laws.untidy import person

pytestmark = [pytest.mark.real, pytest.mark.slow]

BACK_S = 5 * 60
TOLD_S = 10 * 60
"""qlop tries a mail again after five minutes at most."""
CALM_S = 5 * 60
RESTORES_MAX = 3
"""One run shows the obstacle, one restores the backup server, and one all others."""
each_kind = pytest.mark.parametrize("servers", [VMS, CONTAINERS], ids=["vms", "containers"])
each_role = pytest.mark.parametrize("role", asdict(VMS))


@each_kind
@each_role
def test_crashed_guest_is_started(tmp_path: Path, servers: Servers, role: str) -> None:
    name = getattr(servers, role)
    with _played(tmp_path, servers) as site:
        site.do(f"guest {site.guest(name).vmid} crash")

        assert _within(site, BACK_S, lambda: site.works(name))
        assert _within(site, TOLD_S, lambda: site.told(f"{name} crashed"))


@each_kind
@each_role
def test_restart_ends(tmp_path: Path, servers: Servers, role: str) -> None:
    name = getattr(servers, role)
    with _played(tmp_path, servers) as site:
        booted_at = site.guest(name).run.booted_at

        shown = site.command(f"qlop restart {name}")

        assert _within(site, BACK_S, lambda: site.works(name))
        assert f"done: {name}" in shown
        assert site.guest(name).run.booted_at > booted_at


@each_kind
@pytest.mark.parametrize("role", [*asdict(VMS), "all"])
def test_guests_of_a_dead_node_are_restored(tmp_path: Path, servers: Servers, role: str) -> None:
    with _played(tmp_path, servers, alone=asdict(servers).get(role, "")) as site:
        lost = [name for name in astuple(servers) if site.guest(name).node == NODE]
        site.witness.note_death(NODE)
        site.do(f"node {NODE} down")
        site.service.run_for(5 * 60)

        _follow_remedies(site)

        assert _within(site, BACK_S, lambda: site.works(*astuple(servers)))
        assert _within(site, TOLD_S, lambda: site.told(f"Node {NODE} is offline"))
        for name in lost:
            assert _within(site, TOLD_S, partial(site.told, f"Resolved: Guest {name} "))
        assert site.told("does not know the time") == []


@each_kind
@pytest.mark.parametrize("on_boot", [True, False], ids=["pve-starts", "qlop-starts"])
def test_all_run_after_a_power_cut(tmp_path: Path, servers: Servers, *, on_boot: bool) -> None:
    with _played(tmp_path, servers, on_boot=on_boot) as site:
        site.cut_power(10 * 60)

        assert _within(site, 2 * BACK_S, lambda: site.works(*astuple(servers)))
        assert _within(site, TOLD_S, lambda: site.told("booted without a shutdown"))


@each_kind
def test_node_that_dies_in_a_power_cut_is_restored(tmp_path: Path, servers: Servers) -> None:
    with _played(tmp_path, servers) as site:
        site.witness.note_death(NODE)
        site.cut_power(10 * 60, stays_off=NODE)
        site.service.run_for(5 * 60)

        _follow_remedies(site)

        assert _within(site, BACK_S, lambda: site.works(*astuple(servers)))
        assert _within(site, TOLD_S, lambda: site.told(f"Node {NODE} is offline"))


@contextmanager
def _played(root: Path, servers: Servers, **layout) -> Iterator[NeedySite]:
    with needing(root, servers, **layout) as site:
        try:
            yield site
            assert _within(site, CALM_S, lambda: not _stale_problems(site)), _stale_problems(site)
            assert site.faults == []
            assert site.service.errors == []
        except AssertionError as error:
            error.add_note("\n".join(site.transcript))
            raise


def _stale_problems(site: NeedySite) -> list[str]:
    """Return the problems that are not about the dead node."""
    problems = [problem for problem in site.status()["problems"] if problem["need"] != "info"]
    texts = [f"{problem['title']} {problem['message']}" for problem in problems]
    is_dead = not site.world.nodes[NODE].up
    return [text for text in texts if not (is_dead and NODE in text)]


def _follow_remedies(site: NeedySite) -> None:
    """Run the restore that the status names, and then again as its output says."""
    restore = re.search(r"`(qlop restore [^`]+)`", site.command("qlop status"))
    assert restore, "the status names no remedy"
    line = restore[1]
    for _ in range(RESTORES_MAX):
        shown = " ".join(person.run(site, line).split())
        if "run this command again" not in shown:
            return
        flags = dict.fromkeys(re.findall(r"add `(--[^`]+)`", shown))
        line = " ".join([restore[1], *flags])
        site.service.run_for(60)


def _within(site: NeedySite, seconds: float, is_true: Callable[[], object]) -> bool:
    end_s = site.seconds + seconds
    while not is_true() and site.seconds < end_s:
        site.service.run_for(30)
    return bool(is_true())
