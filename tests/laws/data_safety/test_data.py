"""Law: no disk comes back empty unasked, and the last backup with some data stays."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from tests.laws.data_safety.test_line import Step, steps_of
from tests.laws.support import closed_loop
from tests.laws.support.data_manifest import Manifest
from tests.laws.support.data_site import EVENTS, DataSite

CASES = settings().max_examples

KINDS = ["vm"] * 4 + ["container"] * 4 + ["stateless"] * 2 + ["follower"]
LIKELY_EVENTS = ["night", "night", "delete", "replace", "last-remedy", *EVENTS]
BEGINNING = (("nothing", None), ("night", None))

MANIFESTS = st.builds(
    Manifest,
    kind=st.sampled_from(KINDS),
    has_vmid=st.sampled_from([False, False, True]),
    keep=st.integers(1, 2),
)
STEPS = st.tuples(
    st.sampled_from(LIKELY_EVENTS),
    st.none() | st.none() | st.integers(1, 22),
)


def play(manifest: Manifest, steps: list[Step], *, has_jobs: bool = True) -> DataSite:
    site = DataSite(manifest, has_jobs=has_jobs)

    async def story() -> None:
        for step in (*BEGINNING, *steps):
            await site.step(*step)
        await site.end()

    try:
        closed_loop.run(story())
    except Exception as error:
        error.add_note("\n".join(site.log))
        raise
    return site


@settings(max_examples=CASES if CASES > 100 else 25)
@given(MANIFESTS, st.lists(STEPS, min_size=3, max_size=8), st.booleans())
def test_data_survives_any_sequence(manifest: Manifest, steps: list[Step], has_jobs: bool) -> None:  # noqa: FBT001
    play(manifest, steps, has_jobs=has_jobs)


@pytest.mark.parametrize("has_jobs", [True, False])
@pytest.mark.parametrize(
    ("manifest", "events", "reached"),
    [
        (Manifest(keep=2), "replace delete last-remedy night night", "recreate"),
        (Manifest(has_vmid=True), "delete last-remedy night night", "recreate"),
        (Manifest(kind="stateless"), "delete", "restore"),
        (Manifest(keep=2), "night delete damage", "restore"),
        (Manifest(kind="stateless"), "lose-site", "site restore"),
        (Manifest(), "toggle-backup first-remedy night night", "approve"),
        (
            Manifest(kind="container"),
            "toggle-backup first-remedy night first-remedy night",
            "pruned",
        ),
        (Manifest(), "leave-out night night", "pruned"),
        (Manifest(), "remove-disk night night crash last-remedy", "restore"),
        (Manifest(kind="container"), "remove-disk lose-journal night night", "approve"),
        (
            Manifest(kind="stateless", keep=2),
            "remove-disk toggle-backup swap:18 last-remedy:9",
            "swap",
        ),
        (Manifest(kind="container"), "reuse lose-site", "site restore"),
        (Manifest(), "replace night remove-disk last-remedy", "restore"),
        (Manifest(), "lose-journal delete last-remedy", "confirm-missing"),
        (Manifest(), "leave-out night swap delete", "restore"),
        (Manifest(), "remove-disk damage last-remedy", "revoke"),
        (Manifest(), "replace remove-disk", "emptied"),
        (Manifest(), "swap leave-out night undo", "undo"),
        (Manifest(kind="container"), "replace reuse lose-journal", "not-ours"),
        (Manifest(kind="container"), "toggle-backup first-remedy lose-journal night", "approve"),
        (Manifest(), "replace:11 remove-disk lose-journal", "emptied"),
        (Manifest(), "swap wipe-notes lose-journal night", "doubt"),
    ],
)
def test_data_survives_a_bad_day(
    manifest: Manifest, events: str, reached: str, *, has_jobs: bool
) -> None:
    assert play(manifest, steps_of(events), has_jobs=has_jobs).reached[reached]


def test_follower_with_a_persistent_disk_is_restored_not_recreated() -> None:
    site = play(Manifest(kind="follower"), steps_of("replace delete"))

    assert "generation=" not in site.guest().config["description"], "it was replaced at once"
    assert (site.reached["restore"], site.reached["emptied"]) == (1, 0)


def test_follower_that_has_lost_its_disk_gets_no_empty_one_with_a_new_version() -> None:
    site = play(Manifest(kind="follower"), steps_of("remove-disk replace nothing last-remedy"))

    assert (site.reached["restore"], site.reached["emptied"]) == (1, 0)


def test_new_guest_with_the_vmid_of_a_deleted_template_is_not_called_a_template() -> None:
    events = "delete-other:4 lose-journal first-remedy delete second-cluster replace reuse:5"
    site = play(Manifest(kind="follower"), steps_of(f"{events} last-remedy"), has_jobs=False)

    assert site.reached["recreate"] == 1
