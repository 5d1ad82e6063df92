"""A container that a person has brought back keeps its OCI image and its variables."""

from dataclasses import replace

import pytest

from qlop.model.hold_table import STOPS_CARE
from qlop.model.verdict import held_in
from tests.scenarios import stage, story
from tests.scenarios.story import Expectation, Step

pytestmark = pytest.mark.slow  # plays stories

RESTORED_S, REVERTED_S = 460, 700


def in_use_after(until_s, *more, pending=frozenset()):
    whole = story.read("oci-update-is-undone-by-a-restore")
    steps = [one for one in whole.script if one.at <= until_s]
    steps += (Step(at=at, verb=verb, what=what) for at, verb, what in more)
    script = tuple(sorted(steps, key=lambda one: one.at))
    played = stage.play(replace(whole, script=script, expect=Expectation()))
    assert not played.broken
    (guest,) = (one for one in played.world.guests.values() if one.is_running and one.vmid > 9999)
    assert guest.pending.keys() == pending
    return set(guest.config["env"].split("\0")), played.last.plan.verdicts["db"]


@pytest.mark.parametrize("mode", ["do", "ask", "report", "ignore"])
def test_no_policy_gives_the_old_image_new_variables(mode):
    edit = ["changes: {", f"changes: {{fields: {{replace: {mode}}}, "]
    variables, found = in_use_after(RESTORED_S, (350, "replace", {"site.yaml": edit}))
    held = held_in(found.verdict)

    assert {"APP_VERSION=17.5", "PGDATA=/data/pg"} <= variables
    assert "postgres:17.5. Its variables" in " ".join(found.warnings)
    assert held is None or held.reason not in STOPS_CARE


def test_undo_is_not_followed_by_a_downgrade():
    variables, found = in_use_after(REVERTED_S, (800, "order", "undo-restore db 1h"))

    assert {"APP_VERSION=18.0", "PGDATA=/data/18"} <= variables
    assert held_in(found.verdict).approval


UPDATED_S = 100


@pytest.mark.parametrize("mode", ["ask", "report", "ignore"])
def test_update_that_is_not_made_leaves_the_variables_alone_and_says_so(mode):
    edit = ["changes: {", f"changes: {{fields: {{replace: {mode}}}, "]
    variables, found = in_use_after(UPDATED_S, (60, "replace", {"site.yaml": edit}))

    assert {"APP_VERSION=17.5", "PGDATA=/data/pg"} <= variables
    assert "postgres:17.5" in str(found)


@pytest.mark.parametrize("follows_remedy", [False, True])
def test_adopted_container_gets_no_variables_of_a_tag_that_is_not_applied(follows_remedy):
    source = 'archive: {url: "docker://docker.io/library/postgres:18.0"}'
    variables, found = in_use_after(
        UPDATED_S,
        (55, "replace", {"site.yaml": ["  type:", "  vmid: 10000\n  type:"]}),
        (60, "order", "release db 1h"),
        (80, "order", "adopt db 1h"),
        *[(300, "replace", {"site.yaml": [source, "existing: true"]})] * follows_remedy,
    )

    assert {"APP_VERSION=17.5", f"PGDATA=/data/{'18' if follows_remedy else 'pg'}"} <= variables
    assert ("does not know the image" in " ".join(found.warnings)) != follows_remedy


@pytest.mark.parametrize("mode", ["report", "ignore"])
def test_replacement_with_the_same_image_delays_no_variable(mode):
    variables, _ = in_use_after(
        0,
        (
            60,
            "replace",
            {"site.yaml": ["changes: {", f"changes: {{fields: {{replace: {mode}}}, "]},
        ),
        (70, "replace", {"site.yaml": ["  container:", "  container:\n    unprivileged: false"]}),
        (200, "replace", {"site.yaml": ["TZ: UTC", "TZ: CET"]}),
    )

    assert "TZ=CET" in variables


@pytest.mark.parametrize("mode", ["ask", "report", "ignore"])
def test_pending_values_of_an_earlier_commit_are_named_beside_a_new_tag(mode):
    edits = [
        (
            60,
            "{impact: {reboot: do, downtime: do}}",
            f"{{writeAhead: true, fields: {{replace: {mode}}}}}",
        ),
        (150, "/data/pg", "/data/18"),
        (150, "-N, 200", "-N, 300"),
        (200, ":17.5", ":18.0"),
    ]
    steps = [(at, "replace", {"site.yaml": [old, new]}) for at, old, new in edits]
    revert = (300, "hand", "PUT /nodes/pve1/lxc/10000/config revert=entrypoint,env")

    _, before = in_use_after(0, *steps, pending={"entrypoint", "env"})
    variables, after = in_use_after(0, *steps, revert)

    assert "`pct set 10000 --revert entrypoint,env`" in " ".join(before.warnings)
    assert "PGDATA=/data/pg" in variables
    assert "--revert" not in str(after)
