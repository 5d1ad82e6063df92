"""Law: only the guest in use runs, its backups stay, and the commands of holds work."""

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from tests.laws.support import closed_loop
from tests.laws.support.swapped_site import EVENTS, Manifest, Site

CASES = settings().max_examples
"""A sequence takes half a second, so an ordinary run tries fewer than other laws."""

Step = tuple[str, int | None]

MANIFESTS = st.one_of(
    st.builds(Manifest, has_vmid=st.booleans(), has_data_disk=st.booleans()),
    st.builds(Manifest, has_vmid=st.booleans(), is_vm=st.just(False)),
)
STEPS = st.tuples(st.sampled_from(["swap", "swap", *EVENTS]), st.none() | st.integers(1, 22))
"""An event, and after how many records qlop is killed."""


def play(manifest: Manifest, steps: list[Step], *, has_jobs: bool = True) -> Site:
    site = Site(manifest, has_jobs=has_jobs)

    async def story() -> None:
        for step in (("nothing", None), ("night", None), *steps):
            await site.step(*step)
        await site.end()

    closed_loop.run(story())
    return site


def steps_of(events: str) -> list[Step]:
    """Return the steps in a text such as ``swap:9 revoke``."""
    parts = (event.partition(":") for event in events.split())
    return [(name, int(kill) if kill else None) for name, _, kill in parts]


@settings(max_examples=CASES if CASES > 100 else 40)
@given(MANIFESTS, st.lists(STEPS, min_size=3, max_size=9), st.booleans())
@example(Manifest(), [("replace", 9), ("lose-journal", None)], False)
@example(Manifest(is_vm=False, has_vmid=True), [("delete", None), ("lose-journal", None)], False)
@example(Manifest(), [("lose-journal", 6), ("swap", None), ("crash", None)], True)
@example(Manifest(), [("swap", None), ("delete", 21), ("rename", 10)], False)
@example(Manifest(), steps_of("night:3 replace:5 night:22 night:3 delete"), True)
@example(Manifest(), steps_of("swap:20 wipe-notes night delete-other:21"), True)
def test_line_survives_any_sequence(manifest: Manifest, steps: list[Step], has_jobs: bool) -> None:  # noqa: FBT001
    play(manifest, steps, has_jobs=has_jobs)


@pytest.mark.parametrize(
    ("manifest", "events"),
    [
        (Manifest(), "rename:1 wipe-notes"),
        (Manifest(), "rename:1 delete"),
        (Manifest(), "replace:7 delete lose-journal"),
        (Manifest(), "replace:7 swap"),
        (Manifest(), "wipe-notes rename lose-journal"),
        (Manifest(has_data_disk=True), "swap:8 undo replace:8 undo"),
        (Manifest(has_data_disk=True), "keep delete-other swap swap:5 night:10"),
        (Manifest(has_vmid=True), "swap delete last-remedy wipe-notes lose-journal"),
        (Manifest(), "swap wipe-notes rename lose-journal"),
        (Manifest(), "lose-journal:2 replace swap undo"),
        (Manifest(is_vm=False), "replace:3 swap"),
        (Manifest(is_vm=False), "swap:16 backup:4"),
    ],
)
def test_line_survives_an_accident_after_a_kill(manifest: Manifest, events: str) -> None:
    play(manifest, steps_of(events), has_jobs=False)


@pytest.mark.parametrize("killed_after", range(2, 20, 3))
def test_revoked_swap_leaves_the_guest_in_use(killed_after: int) -> None:
    site = play(Manifest(), [("swap", killed_after), ("revoke", None), ("reboot", None)])

    assert site.reached["revoke"] + site.reached["turn"] == 1
