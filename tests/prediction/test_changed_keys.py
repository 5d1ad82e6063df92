"""The changed keys of a preview have values that everybody may read, and their effects."""

from dataclasses import replace

import pytest

from qlop.manifest.load import load
from qlop.model.plan.key_change import KeyChange
from qlop.prediction import changed_keys, key_effects
from qlop.prediction.key_values import differences
from qlop.reporting.render.changed_keys import key_markdown
from tests.cycle.controller.fake_parts import Setup
from tests.manifest import trees
from tests.prediction.test_preview import HAVE, run_cycle

A, B = {"name": "a", "port": 1}, {"name": "b", "port": 2}
HIDDEN = "(not shown)"
EXISTING = "type: vm\nvmid: 100\nsource: {existing: true}\nmemory: 1GiB\n"
NIGHT = "policy: {windows: [{name: night, days: [mon-sun], start: '01:00', end: '01:30'}]}"


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        pytest.param([A], [B, A], [("k.b", "", "{name: b, port: 2}")], id="inserted-entry"),
        pytest.param([{"port": 1}], [{"port": 2}], [("k[0].port", "1", "2")], id="no-name"),
        pytest.param(
            [A, {"name": "b", "port": 1}],
            [{"name": "b", "port": 1}, A],
            [("k[0].name", "a", "b"), ("k[1].name", "b", "a")],
            id="other-order",
        ),
        pytest.param([1], [1, 2], [("k", "[1]", "[1, 2]")], id="plain-list"),
        pytest.param(None, [], [("k", "", "[]")], id="empty-list"),
        pytest.param(False, {"on": True}, [("k", "false", "{on: true}")], id="other-form"),
        pytest.param("", "a\nb", [("k", '""', HIDDEN)], id="lines"),
        pytest.param(None, {"content": "x"}, [("k", "", f"{{content: {HIDDEN}}}")], id="content"),
        pytest.param(
            "https://me:pw@a/b",
            "https://a/b?key=1",
            [("k", "https://***@a/b", "https://a/b?***")],
            id="address",
        ),
    ],
)
def test_differences(old, new, expected):
    assert [*differences({"k": old}, {"k": new})] == expected


def desired(service="", cluster=NIGHT):
    return load(
        trees.tree(trees.cluster(f"{cluster}\n"), trees.service(EXISTING + service))
    ).desired


async def changes(base, proposal):
    last = await run_cycle(Setup(proposal, [HAVE]))
    return changed_keys.find(base, last.inputs, last.plan)


@pytest.mark.parametrize(
    ("before", "after", "effect"),
    [
        ("", "osUpdates: {window: night, reboot: false}", "without a reboot"),
        ("osUpdates: {window: night}", "", "qlop installs no updates."),
        ("", "backup: {schedule: '02:30', storage: nas, keep: {last: 2}}", "keeps {last: 2}"),
        ("", "snapshots: {schedule: '03:00'}", "The next scheduled snapshot is at"),
        ("", "windows: [night]", "Window night opens next at"),
        ("", "windows: [{cron: '0 * * * *', duration: 1h}]", "is open now"),
    ],
)
async def test_effect(before, after, effect):
    (change,) = await changes(desired(before), desired(after))

    assert effect in change.effect


async def test_moved_window_names_the_services_that_are_updated_in_it():
    updates = "osUpdates: {window: night}"

    (change,) = await changes(desired(updates), desired(updates, NIGHT.replace("01:00", "00:30")))

    assert (change.key, change.new) == ("policy.windows.night.start", "00:30")
    assert change.effect.endswith("00:30 UTC. qlop then installs the updates of web.")


async def test_other_spelling_is_no_change():
    assert await changes(desired("balloon: 1GiB"), desired("balloon: 1024MiB")) == ()


async def test_key_whose_description_fails_keeps_its_values():
    proposal = desired("snapshots: {schedule: '03:00'}")
    last = await run_cycle(Setup(proposal, [HAVE]))
    broken = replace(last.inputs, now=None)

    (change,) = changed_keys.find(desired(), broken, last.plan)

    assert (change.new, change.effect) == ("{schedule: 03:00}", key_effects.NOT_DESCRIBED)


def test_many_keys_fit_into_a_comment_and_those_with_an_effect_come_first():
    many = [
        KeyChange(kind="Service", names=(f"s{number}",), key="tags", old="*" * 99, new="語" * 99)
        for number in range(5000)
    ]
    updates = replace(many[0], key="osUpdates", effect="Reboots.")

    text = "\n".join(key_markdown([*many, replace(many[0], key="windows"), updates]))

    assert len(text.encode()) < 20_000
    assert "| Reboots. |" in text
    assert "**More changed keys:** tags, windows." in text
