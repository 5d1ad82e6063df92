"""For each key of the schema, an edit that changes the revision is named in plan and comment."""

from dataclasses import replace
from functools import cache

import pytest

from qlop.manifest.load import Loaded, load
from qlop.model.desired.state import Desired
from qlop.model.history.past import Past
from qlop.model.text.line import plain
from qlop.prediction import key_effects, preview
from qlop.reporting.render.preview import preview_document, preview_lines
from tests import builders as b
from tests.cycle.controller.fake_parts import Setup
from tests.laws.named_keys import examples
from tests.laws.named_keys.examples import FILES, PRIVATE, sites, tree_of, with_value

pytestmark = pytest.mark.slow  # Each case loads and plans several manifests.

EMPTY = replace(b.observed(), guests={}, storages={})
"""No guest can be created here. So no action shows a key, and each plan is quick."""
KEYS = examples.keys_of_schema()
NEVER_VALID = {"Template.networks.name"}
"""Only a container has a name for its interface."""


@cache
def loaded(number: int) -> Loaded:
    return load(tree_of(sites()[number]))


async def review(base: Desired, proposal: Desired) -> tuple[list[dict], str, str]:
    """Return the changed keys in JSON, in the text, and in the open part of the comment."""
    setup = Setup(proposal, [EMPTY])
    last = await setup.cycle_runner.cycle(read_manifests=True, act=False)
    planned = preview.with_future(last, Past(), base)
    document, text = preview_document(planned), plain(preview_lines(planned))
    changes, comment = document["changed_keys"], document["markdown"]
    assert PRIVATE not in f"{changes}{text}{comment}"
    assert key_effects.NOT_DESCRIBED not in text
    in_text = text.partition("Changed keys:")[2].partition("\n\n")[0]
    in_comment = comment.partition("| changed key |")[2].partition("\n\n")[0]
    return changes, in_text, in_comment


def revisions(key) -> tuple[Desired, Desired, examples.Place]:
    """Return an example with a key, and a valid edit of this key."""
    for use in examples.uses()[key]:
        before = loaded(sites().index(use.site))
        assert before.desired is not None, "the example is not valid"
        for site in examples.edits(use):
            after = load(tree_of(site), before).desired
            if after is not None and after.revision != before.desired.revision:
                return before.desired, after, use.place
    pytest.fail("no edit of the example is valid")


@pytest.mark.parametrize("number", range(len(sites())))
def test_examples_are_valid(number):
    assert loaded(number).desired is not None, [
        f"{error.field}: {error.text} {error.hint}"
        for error in loaded(number).findings
        if error.severity.value == "error"
    ]


@pytest.mark.parametrize("path", sorted(KEYS.keys() - NEVER_VALID))
async def test_edited_key_is_named(path):
    assert KEYS[path] in examples.uses(), "write a value for this key into examples.yaml"
    old, new, place = revisions(KEYS[path])
    # The guest of another kind of document is shown as a service, as are `defaults`.
    names = {place[1], place[-1]} - {"defaults", "profiles"}
    if place[1] == "guest":
        names = {"memory"}

    for base, proposal in ((old, new), (new, old)):
        changes, in_text, in_comment = await review(base, proposal)

        assert changes
        assert in_text
        assert in_comment
        assert [name for name in names if name not in in_text or name not in in_comment] == []


@pytest.mark.parametrize("key", ["labels", "annotations"])
async def test_metadata_is_named(key):
    site = with_value(sites()[1], ("Service web", "metadata", key), {"floor": "2"})

    _, in_text, in_comment = await review(loaded(1).desired, load(tree_of(site)).desired)

    assert f"metadata.{key}.floor" in in_text
    assert f"metadata.{key}.floor" in in_comment


@pytest.mark.parametrize("path", FILES)
async def test_edited_file_is_named_without_its_content(path):
    edited = load(tree_of(sites()[4], FILES | {path: f"{FILES[path]}\n# {PRIVATE}"}))

    _, in_text, in_comment = await review(loaded(4).desired, edited.desired)

    assert f"File {path}: changed" in in_text
    assert f"| File {path} | changed |" in in_comment


@pytest.mark.parametrize(
    "kind", ["DatabaseDump", "RestoreTest", "Vpn", "LoadBalancer", "Template"]
)
async def test_new_and_removed_document_is_named(kind):
    site, title = next((site, title) for site in sites() for title in site if kind in title)
    bare = {
        own: spec for own, spec in sites()[1].items() if own.startswith(("Cluster", "Service db"))
    }
    with_it, without = load(tree_of(site)).desired, load(tree_of(bare)).desired

    for base, proposal, verb in ((without, with_it, "added"), (with_it, without, "removed")):
        _, in_text, in_comment = await review(base, proposal)

        assert f"{title}: {verb}" in in_text
        assert f"| {title} | {verb} |" in in_comment
