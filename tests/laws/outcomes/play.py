"""Play a case, and compare what qlop has announced with what happens."""

import asyncio
import re
from functools import reduce

from qlop.model.outcomes.key_outcome import KeyOutcome, TakesEffect
from tests.laws.edits import manifests, remedies
from tests.laws.edits.oracles import LawError
from tests.laws.edits.site import Site
from tests.laws.outcomes import team, truth
from tests.laws.outcomes.cases import LOST_JOURNAL, STARTS, UNBOOTED, WITHOUT_NETPLAN, key_of
from tests.laws.support import closed_loop

NOW, PERSON, BOOT, NEW_GUEST, NO_EFFECT = TakesEffect
_PASSING_S = 120


def play(case: str, log: list[str], told: KeyOutcome | None = None) -> str:
    """Return the outcome that was announced and came true. Empty if validation refuses the commit.

    ``told`` replaces the announcement, to test the oracle.

    Raises:
        LawError: the outcome is wrong.
    """
    start, *earlier, last = (one.strip() for one in case.split(";"))
    site, found = Site(start, ()), []
    site.log = log

    async def story() -> None:
        await site.begin()
        if start == "container":
            await rest(site)  # A lower limit asks until qlop has measured the use.
        for commit in earlier:
            await prepare(site, commit)
        is_revert = any(one.endswith(last) for one in earlier)
        if commit := last if is_revert else _chosen(site, last):
            announced = told or await _announced(site, commit)
            push(site, commit)
            await _judge(site, key_of(commit), announced)
            found.append((commit, announced))

    run(site, story())
    if not found:
        return ""
    ((commit, announced),) = found
    if announced.outcome is NEW_GUEST:
        _judge_new_guest(
            STARTS[start],
            [*filter(None, map(_edits, earlier)), "set power running", commit],
            announced,
        )
    return announced.outcome.value


def run(site: Site, story) -> None:
    async def and_stop() -> None:
        try:
            await story
        finally:
            await site.daemon.stop()

    closed_loop.run(and_stop())


def push(site: Site, commit: str) -> None:
    site.log.append(commit)
    assert site.set_commits(*site.commits, manifests.edited(site.spec, commit)), site.log[-1]


def _edits(step: str) -> str:
    return "" if step in {LOST_JOURNAL, WITHOUT_NETPLAN} else step.removeprefix(UNBOOTED)


async def prepare(site: Site, step: str) -> None:
    if step == LOST_JOURNAL:
        await site.daemon.stop()
        site.daemon.journal.clear()
    elif step == WITHOUT_NETPLAN:
        team.remove_netplan(site)
    else:
        push(site, _edits(step))
    await remedies.finish(site)
    if _edits(step) == step and truth.running(site.scene.world):
        await _boot(site)
        if truth.logins(site.scene.world, site.spec) & team.keys_of(site.spec):
            team.remove_old_keys(site)


def _chosen(site: Site, alternatives: str) -> str:
    """Return the first valid commit whose key is not true already."""
    is_any_valid = False
    for commit in alternatives.split(" | "):
        spec = manifests.edited(site.spec, commit)
        if spec != site.spec and manifests.loaded(spec).desired is not None:
            is_any_valid = True
            if not truth.is_true(site.scene.world, spec, key_of(commit)):
                return commit
    assert not is_any_valid, "each value of the case is true already"
    return ""


async def _announced(site: Site, commit: str) -> KeyOutcome:
    """Return the one outcome that the plan before the merge has for the key."""
    spec, key = manifests.edited(site.spec, commit), key_of(commit)
    preview = await site.daemon.preview(manifests.loaded(spec).desired)
    site.log += [f"  announced: {one}" for one in preview.outcomes]
    path = re.sub(r"\.\d+\.", f".{truth.slot_of(spec, key)}.", key) + "."
    found = [
        one
        for one in preview.outcomes
        if one.key == "guest" or path.startswith(f"{one.key}.") or one.key.startswith(path)
    ]
    # Below a mapping, each key has its own outcome.
    is_doubled = len({(one.guest, one.key) for one in found}) < len(found)
    if is_doubled or len({one.outcome for one in found}) != 1:
        others = {one.key: one.outcome.value for one in preview.outcomes}
        raise LawError("one outcome", f"{path[:-1]} has {len(found)} outcomes in {others}")
    if found[0].outcome is not NOW and not (found[0].reason and found[0].remedy):
        raise LawError("remedy", f"{found[0]} lacks a reason or a remedy")
    return found[0]


async def _judge(site: Site, key: str, announced: KeyOutcome) -> None:
    outcome, value = announced.outcome, manifests.value_at(site.spec, key)

    def expect(when: str, *, is_true: bool) -> None:
        if site.spec["type"] == "container" and "DHCP server too" in announced.remedy:
            team.change_dhcp_server(site)
        if truth.is_true(site.scene.world, site.spec, key) != is_true:
            found = f"{'not ' * is_true}true {when}"
            raise LawError("truth", f"{key} is {outcome.value} ({announced.reason}), but {found}")

    await rest(site)
    if _only_describes(site, key):
        if outcome is not NOW or site.daemon.last.plan.awaiting_approval:
            raise LawError("truth", f"{key} only describes the VM, but is {outcome.value} or asks")
        await _boot(site)
        expect("inside a VM that it only describes", is_true=False)
        return
    expect("without a person", is_true=outcome is NOW)
    if key.endswith("sshKeys"):
        team.check_order(announced.remedy)
    if outcome is NOW:
        return
    if outcome is NO_EFFECT:
        _refuse_reboot_for(site, key)
    if outcome is not BOOT:
        await remedies.finish(site)
    if outcome is PERSON:
        if site.answer(approves=True):  # The guest matches, and its file systems still ask.
            await rest(site)
        if "`qlop restart " in announced.remedy:
            if key.startswith("networks.") and truth.is_true(site.scene.world, site.spec, key):
                raise LawError("useless restart", f"{key} is true already: {announced.remedy}")
            await _boot(site)
        if manifests.value_at(site.spec, key) == value:  # Else the remedy was another value.
            expect("after all approvals and remedies", is_true=True)
        return
    if key.endswith("sshKeys") and outcome is not NO_EFFECT:
        await _judge_keys(site, key, announced)
        return
    await _boot(site)
    # The remedy with the instance id edits a snippet first.
    is_advised = team.restarts(site, announced.remedy) and "instance-id" not in announced.remedy
    if outcome is not BOOT and is_advised and not truth.is_true(site.scene.world, site.spec, key):
        raise LawError("useless restart", f"{key} is {outcome.value}: {announced.remedy}")
    expect(
        "after a boot", is_true=outcome is BOOT or (is_advised and "netplan" in announced.remedy)
    )
    if "`cloud-init clean`" in announced.remedy and outcome is NEW_GUEST:
        team.clean(site)
        await _boot(site)
        expect("after `cloud-init clean` and a boot", is_true=True)


def _only_describes(site: Site, key: str) -> bool:
    """Return whether a key is an address that qlop only uses: its VM has no cloud-init."""
    is_address = re.fullmatch(r"networks\.\d+\.(address|gateway)6?", key) is not None
    return is_address and site.spec["type"] == "vm" and "cloudInit" not in site.spec


def _refuse_reboot_for(site: Site, key: str) -> None:
    """Fail if qlop asks for a reboot whose only changes are values without an effect."""
    for request in site.daemon.last.plan.awaiting_approval:
        fields = {change.field for change in request.changes}
        if fields and fields <= {"nameserver", "searchdomain", "timezone"}:
            raise LawError("useless restart", f"{key} has no effect, but: {request.reason}")


async def _judge_keys(site: Site, key: str, announced: KeyOutcome) -> None:
    """Boot, and then follow the remedy. Only an announced doubt excuses a useless restart."""
    world, wanted = site.scene.world, team.keys_of(site.spec)
    before = truth.logins(world, site.spec)
    await _boot(site)
    after = truth.logins(world, site.spec)
    is_useful = wanted <= after != before
    is_doubted = "qlop does not know" in announced.reason
    if is_useful != (announced.outcome is BOOT) and not (is_doubted and not is_useful):
        law = "truth" if is_useful else "useless restart"
        raise LawError(law, f"{key} is {announced.outcome.value}, but a boot gives {after}")
    if "instance-id" in announced.remedy:
        return
    team.follow(site, announced.remedy)
    if not truth.is_true(world, site.spec, key):
        raise LawError("remedy", f"{key} is not true after: {announced.remedy}")
    if "`cloud-init clean`" in announced.remedy:
        team.set_keys(site, set())
        team.clean(site)
        await _boot(site)
        if not truth.is_true(world, site.spec, key):
            raise LawError("remedy", f"{key} is not true after `cloud-init clean` and a boot")


async def rest(site: Site) -> None:
    """Let qlop do all that it does by itself."""
    await site.settle()
    await asyncio.sleep(_PASSING_S)
    await site.settle()


async def _boot(site: Site) -> None:
    """Reboot the guest in PVE, or commit its start."""
    if guests := truth.running(site.scene.world):
        tool = "qm" if site.spec["type"] == "vm" else "pct"
        remedies.as_root(site, f"{tool} reboot {guests[0].vmid}")
    else:
        push(site, "set power running")
        await remedies.finish(site)
    await asyncio.sleep(11)  # PVE's list of guests is ten seconds late.
    await site.settle()


def _judge_new_guest(start: str, commits: list[str], announced: KeyOutcome) -> None:
    site = Site(start, ())
    site.commits = [reduce(manifests.edited, commits, site.spec)]
    run(site, remedies.finish(site))
    if not truth.is_true(site.scene.world, site.spec, key := key_of(commits[-1])):
        raise LawError("truth", f"{key} is {announced.outcome.value}, but not true in a new guest")
