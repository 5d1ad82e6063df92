"""The effects of all actions are in one table, without contradictions."""

from dataclasses import replace

import pytest

from qlop.model.action.action import MigrateGuest
from qlop.model.action.traits import TRAITS, Downtime, Effect, disruption_of, queues_of, takes_down
from qlop.model.action.verb import Verb
from qlop.model.desired.site_policy import Disruption
from qlop.model.guest.guest import MigrationMode
from qlop.model.guest.impact import Impact
from tests.cycle.executor.planned import action_of


def test_every_type_of_task_belongs_to_one_verb() -> None:
    """After a lost answer, qlop finds the action by the type of its task."""
    tasks = {verb: traits.tasks for verb, traits in TRAITS.items()}
    assert tasks.pop(Verb.RESTART) == tasks[Verb.REBOOT]  # Both are the same call of PVE.
    assert tasks.pop(Verb.DELETE_COPY) == tasks[Verb.DESTROY]  # The VMID shows which one it was.
    # qlop looks for the task of one known action, and a guest has one action at a time.
    assert tasks.pop(Verb.MOVE_DISK) == tasks[Verb.HAND_OVER]
    assert {*tasks.pop(Verb.DELETE_OLD_DISK)} <= {*tasks[Verb.CONFIGURE]}
    # The reboot of a container begins with a shutdown, unless it may be stopped by force.
    tasks[Verb.REBOOT] = tuple(task for task in tasks[Verb.REBOOT] if task != "vzshutdown")
    found = [task for of_verb in tasks.values() for task in of_verb]

    assert len(found) == len(set(found))


@pytest.mark.parametrize("verb", Verb)
def test_actions_that_a_fuse_counts_interrupt_the_guest(verb: Verb) -> None:
    traits = TRAITS[verb]

    assert traits.fuse is None or traits.downtime is not Downtime.NEVER


@pytest.mark.parametrize("verb", Verb)
def test_actions_that_only_a_task_confirms_have_a_task(verb: Verb) -> None:
    traits = TRAITS[verb]

    assert traits.effect is not Effect.TASK or traits.tasks


@pytest.mark.parametrize(
    ("mode", "impact", "fuse"),
    [
        pytest.param(MigrationMode.ONLINE, Impact.HOT, None, id="live"),
        pytest.param(MigrationMode.RESTART, Impact.DOWNTIME, Disruption.MOVE, id="with-a-restart"),
        pytest.param(
            MigrationMode.RESTART, Impact.HOT, Disruption.MOVE, id="with-a-restart-at-any-impact"
        ),
    ],
)
def test_migration_with_a_restart_is_downtime(
    mode: MigrationMode, impact: Impact, fuse: Disruption | None
) -> None:
    move = action_of(Verb.MIGRATE)
    assert isinstance(move, MigrateGuest)
    move = replace(move, mode=mode)

    assert disruption_of(move, impact) is fuse
    assert takes_down(move, impact) is (fuse is not None)


def test_actions_use_the_queues_of_their_nodes() -> None:
    assert queues_of(action_of(Verb.START)) == ("node:pve1",)
    assert queues_of(action_of(Verb.DESTROY)) == ("node:pve1", "destroy:pve1")
    assert queues_of(action_of(Verb.MIGRATE)) == (
        "node:pve1",
        "node:pve2",
        "migration:pve1",
        "migration:pve2",
    )
