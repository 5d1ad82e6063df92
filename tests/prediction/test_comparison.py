"""A preview tells the changes of a commit from earlier ones, and names what it removes."""

import asyncio
from dataclasses import replace

import pytest

from qlop.manifest.load import load
from qlop.model.desired.change_policy import ChangeMode
from qlop.model.desired.commit import BEHIND
from qlop.model.desired.site_policy import Prune, Pruning
from qlop.model.history.past import Past
from qlop.model.messages.finding import Finding
from qlop.model.observed.node_offers import Site
from qlop.model.plan.preview import Review
from qlop.model.plan.questions import NONE, Questions
from qlop.model.reading import Known, Unknown
from qlop.prediction import preview
from qlop.prediction.comparison import compared
from qlop.reporting.render.preview import preview_document
from tests import builders as b
from tests.cycle.controller.fake_parts import FixedManifests, Ids, Setup
from tests.manifest import trees
from tests.prediction.test_preview import HAVE, WANT, WITH_DB, run_cycle

WEB, DB = b.desired_guest("web"), b.desired_guest("db")
ONLY_DB = b.desired(DB)


async def document(base, proposal, review=Review.COMPARE):
    last = await run_cycle(Setup(base, [HAVE]))
    read = Questions(site=True, cpus=True, token_rights=True)
    found = await preview.planned(
        FixedManifests(proposal), last, Past(), Ids(), review=review, read=read
    )
    return preview_document(found)


def with_options(**options):
    return b.desired(replace(WEB, options={**WEB.options, **options}))


def destroying(desired):
    policy = replace(desired.cluster.policy, prune=Pruning(mode=Prune.DESTROY))
    return replace(desired, cluster=replace(desired.cluster, policy=policy))


@pytest.mark.parametrize(
    ("base", "proposal", "first"),
    [
        (WITH_DB, ONLY_DB, "**Removed service:** web, with 1 guest. Removed guests are kept"),
        (WANT, ONLY_DB, "**Removed service:** web"),
        (WITH_DB, WANT, "**Removed service:** db"),
        (b.desired(WEB, replace(WEB, name="web-2", index=2)), WANT, "web, from 2 to 1"),
        (
            ONLY_DB,
            destroying(ONLY_DB),
            "web, with 1 guest. Removed guests are shut down, and later",
        ),
    ],
    ids=["service", "new name", "service without a guest", "replica", "harder policy"],
)
async def test_removal_comes_first(base, proposal, first):
    found = await document(base, proposal)

    assert first in found["markdown"].splitlines()[2]
    assert len(found["removed"]) == 1


async def test_earlier_removal_counts_only_without_a_base():
    assert (await document(ONLY_DB, ONLY_DB))["removed"] == []
    assert (await document(ONLY_DB, ONLY_DB, Review.CHECK))["removed"][0]["service"] == "web"


async def test_unreadable_base_is_not_shown_as_no_removal():
    last = await run_cycle(Setup(WANT, [HAVE]))

    found = compared(
        preview.with_future(last, Past()), last.inputs, Unknown("git is down"), Past()
    )

    assert preview_document(found)["removed"] is None
    assert "Nothing changes" not in preview_document(found)["markdown"]


@pytest.mark.parametrize(("more", "is_own"), [({}, False), ({"sockets": "2"}, True)])
async def test_reboot_belongs_to_each_commit_that_needs_it(more, is_own):
    found = await document(with_options(memory="4096"), with_options(memory="4096", **more))

    assert ("**Users will be interrupted:** web" in found["markdown"]) == is_own
    assert ("Earlier changes" in found["markdown"]) != is_own


@pytest.mark.parametrize(("review", "refused"), [(Review.NONE, []), (Review.CHECK, ["web"])])
async def test_daemon_reads_the_pools_for_a_review(review, refused):
    setup = Setup(WANT, [replace(HAVE, site=None), replace(HAVE, site=Site(pools=frozenset()))])
    await run_cycle(setup)
    manifests, runner = FixedManifests(b.desired(replace(WEB, pool="nope"))), setup.cycle_runner

    async with asyncio.TaskGroup() as cycles:
        found = await preview.beside_cycles(
            runner,
            manifests,
            Past(),
            Ids(),
            review=review,
            request_cycle=lambda: cycles.create_task(run_cycle(setup)),
        )

    assert preview_document(found)["refused"] == refused
    assert any(one.questions.site for one in setup.observer.interests) == bool(refused)
    assert runner.reads.for_previews == NONE


@pytest.mark.parametrize(
    ("line", "what"),
    [
        ("backup: {schedule: '02:30', storage: nas, keep: {last: 2}}", "backups"),
        ("health: [{running: true}]", "health checks"),
        ("health: [{tcp: {port: 80}, reportOnly: true}]", "health checks"),
    ],
)
async def test_end_of_a_protection_is_named(line, what):
    spec = "type: vm\nvmid: 100\nsource: {existing: true}\nmemory: 1GiB\n"
    with_it, without = (
        load(trees.tree(trees.cluster(""), trees.service(spec + more, "web"))).desired
        for more in (f"{line}\n", "")
    )

    async def comment(base, proposal):
        last = await run_cycle(Setup(proposal, [HAVE]))
        found = compared(preview.with_future(last, Past()), last.inputs, Known(base), Past())
        return preview_document(found)["markdown"]

    assert f"**Warning:** The {what} of web end." in await comment(with_it, without)
    assert "of web end" not in await comment(without, with_it)


async def test_old_branch_is_named_before_the_changes_that_it_seems_to_undo():
    last = await run_cycle(Setup(WANT, [HAVE]))
    behind = Finding.warning(BEHIND, "This revision lacks 1 commit of main")
    found = replace(preview.with_future(last, Past()), findings=(behind,))

    assert preview_document(found)["markdown"].splitlines()[2].startswith("**Old branch:** This")


async def test_end_of_approvals_is_named():
    unasked = b.desired(
        replace(WEB, change_policy=replace(WEB.change_policy, reboot=ChangeMode.DO))
    )

    assert "no approval in web: reboots." in (await document(WANT, unasked))["markdown"]
    assert "no approval" not in (await document(unasked, WANT))["markdown"]
