"""Whenever qlop says that a guest survives, it runs on a named node after a power cut.

It has then lost no more data than was said. ``QLOP_TEST_CASES=2000`` tries that many cases, and
``-rP`` shows how many of them had a promise.
"""

import os
import random

import pytest

from tests.laws.availability.promise_site import (
    ACCIDENTS,
    CONTAINER_TIES,
    NOTICE_S,
    TIES,
    Case,
    play,
)

BATCH = 25
CASES = int(os.environ.get("QLOP_TEST_CASES", BATCH))
_CAUSES = {"rival": "device", "lost-snippet": "snippet", "lost-cd": "cd"}
"""These accidents matter only with a tie."""


def any_case(draw):
    nodes, is_container = draw.choice((2, 3, 3, 3, 4, 5)), draw.random() < 0.15
    version = draw.choice(("8.4.5", "9.1.5", "9.2.11", "9.3.1"))
    possible = [one for one in ACCIDENTS if version >= "9.2" or "disarm" not in one]
    storage, is_tight = draw.choice(("nas", "rbd", "tank", "tank")), draw.random() < 0.15
    if storage != "rbd" or draw.random() < 0.6:
        possible = [one for one in possible if one.startswith("ceph") == (storage == "rbd")]
    accidents = draw.sample(possible, draw.choice((0, 0, 1, 1, 1, 2)))
    ties = draw.sample([*(CONTAINER_TIES if is_container else TIES)], draw.choice((0, 1, 1, 2)))
    ties += [_CAUSES[one] for one in accidents if one in _CAUSES and not is_container]
    lacking = ("", "", "pve2", "pve2", "pve3", "pve2 pve3")
    return Case(
        nodes=nodes,
        version=version,
        qdevice=draw.random() < (0.9 if nodes == 2 else 0.15) or "dead-qdevice" in accidents,
        votes_of_pve1=2 if draw.random() < 0.05 else 1,
        storage=storage,
        guests=("db", "web") if is_tight or draw.random() < 0.1 else ("db",),
        is_container=is_container,
        is_stopped=draw.random() < 0.05,
        ties=tuple((tie, draw.choice(lacking)) for tie in dict.fromkeys(ties)),
        accidents=tuple(accidents),
        is_root=draw.random() < 0.7,
        waits_s=NOTICE_S + draw.choice((0, 30, 240 if "full" in accidents else 0)),
        qlop_dies_too=draw.random() < 0.8,
        is_tight=is_tight,
        small_guests=draw.choice((0, 1, 2)) * is_tight,
    )


@pytest.mark.parametrize("first", range(0, CASES, BATCH))
def test_guest_that_is_said_to_survive_does(first, pytestconfig):
    seed = pytestconfig.option.hypothesis_seed
    cases = [any_case(random.Random(f"{seed}/{first + number}")) for number in range(BATCH)]

    promised = sum(bool(play(one, lambda site, one=one: site.cut_power(one))) for one in cases)

    print(f"{promised} of {BATCH} cases had a promise")  # noqa: T201
    assert promised >= 2  # The usual number is about nine.
