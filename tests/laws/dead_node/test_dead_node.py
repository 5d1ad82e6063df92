"""With a true confirmation, a guest of a dead node comes back, never runs twice, and loses no disk.

The witness checks the last two at each call of the API. The person follows only what qlop prints.
"""

import asyncio
import errno
import re
from datetime import timedelta

import pytest

from qlop.cli import order_options
from qlop.model.guest.health import Answer, Reply
from tests.laws.dead_node.site import DAY_S, DISKS, KINDS, Site
from tests.simulated.prober import SimProber

pytestmark = [pytest.mark.parametrize("kind", KINDS), pytest.mark.parametrize("disks", DISKS)]

HARMLESS = r"(?:qm|pct) unlock "
FREEING = "--free-old-disks --allow-restarts"


@pytest.fixture
def failed(tmp_path_factory, kind, disks):
    """Return a function that builds a site, ten minutes after these accidents."""

    def build(*accidents):
        site = Site(tmp_path_factory.mktemp("site"), kind, disks)
        for one in accidents or ["node pve3 down"]:
            site.do(one)
        site.wait(600)
        return site

    return build


def follow(site, pattern):
    """Run the commands for root that the status names, if they begin with ``pattern``."""
    status = " ".join(site.qlop("status").split())
    for command in dict.fromkeys(re.findall(f"`((?:{pattern})[^`]*)`", status)):
        site.as_root(command, "pve3" if site.world.nodes["pve3"].up else "pve1")
    if "`qlop failback pve3`" in status:
        site.failback()
    site.qlop("apply")


def bring_back(site):
    site.qlop("apply")
    if not site.cluster.serving():
        follow(site, HARMLESS)
    if not site.cluster.serving() and not site.world.nodes["pve3"].up:
        site.restore()
    assert site.cluster.serves(site.disks.data), site.story


def live_on(site):
    """Let the node return, and reboot it after the grace period. Users keep their new data."""
    site.cluster.write("since")
    site.boot()
    for seconds in (60, 2 * DAY_S):
        site.wait(seconds)
        site.qlop("apply")
    follow(site, HARMLESS)
    site.do("node pve3 down"), site.boot(), site.wait(2 * DAY_S)
    site.qlop("apply")
    assert site.cluster.serves("since"), site.story


def steps_of(site, sample, turn=0):
    site.restore()
    assert len(site.steps) >= 4, site.story
    return sample.part(range(len(site.steps)), one_in=9, turn=turn)


def test_one_command_keeps_its_promise_and_the_old_disks_stay_until_they_are_freed(failed, disks):
    site = failed()
    said = site.restore()
    assert re.search(rf"db .*{site.disks.promise}", said), site.story
    assert (site.code, site.cluster.serves(site.disks.data)) == (0, True), site.story
    site.paste(said)
    for _ in range(2):
        site.wait(2 * DAY_S), site.qlop("apply")
    live_on(site)
    assert ("old disks" in " ".join(site.qlop("status").split())) == (disks != "shared"), (
        site.story
    )

    site.cluster.written = {one for one in site.cluster.written if one.endswith(":since")}
    site.failback(FREEING)
    assert (site.code, [guest.node for guest in site.cluster.serving()]) == (0, ["pve3"]), (
        site.story
    )
    site.wait(3600), site.qlop("apply")
    assert ("failback" in site.qlop("status"), site.code) == (False, 0), site.story
    assert site.cluster.serves("since"), site.story


def in_script(site, command):
    """Run a command without a terminal. If it leaves a block, paste that, and run it again."""
    said = site.qlop(command, patience_s=1800)
    if "( node=" in said:
        assert site.code == 3, site.story
        site.paste(said)
        site.qlop(command, patience_s=1800)
    assert site.code == 0, site.story


def test_a_script_pastes_each_block_once_and_then_gets_the_result(failed):
    site = failed()
    in_script(site, f"restore --node pve3 --node-is-off {site.disks.options}")
    assert site.cluster.serves(site.disks.data), site.story

    site.cluster.write("since"), site.boot(), site.wait(DAY_S)
    site.cluster.written = {word for word in site.cluster.written if word.endswith(":since")}
    in_script(site, f"failback pve3 --yes {FREEING}")
    nodes = [guest.node for guest in site.cluster.serving()]
    assert (nodes, site.cluster.serves("since")) == (["pve3"], True), site.story


@pytest.fixture
def orders_take_time(monkeypatch):
    """The virtual clock stands still in a cycle. An attempt uses up an approval of its own time."""
    head = order_options.head

    def later(*args, **options):
        fields = head(*args, **options)
        return {**fields, "at": fields["at"] + timedelta(milliseconds=1)}

    monkeypatch.setattr(order_options, "head", later)


@pytest.mark.usefixtures("orders_take_time")
def test_a_killed_failback_is_finished_by_the_same_command(failed, sample):
    def returned():
        site = failed()
        site.restore()
        site.cluster.write("since"), site.boot(), site.wait(DAY_S)
        site.cluster.written = {word for word in site.cluster.written if word.endswith(":since")}
        site.steps.clear()
        return site

    whole = returned()
    whole.failback(FREEING)
    assert (whole.code, bool(whole.steps)) == (0, True), whole.story
    for step in sample.part(range(len(whole.steps)), one_in=9):
        site = returned()
        site.at[step] = Site.kill
        site.failback(FREEING)
        site.wait(120)
        site.failback(FREEING)
        nodes = [guest.node for guest in site.cluster.serving()]
        assert (site.code, nodes, site.cluster.serves("since")) == (0, ["pve3"], True), site.story


def kill_and_boot(site):
    site.kill(), site.boot()


EVENTS = [Site.kill, Site.boot, kill_and_boot]


@pytest.mark.parametrize("event", EVENTS)
def test_at_each_step(failed, sample, event):
    for step in steps_of(failed(), sample, EVENTS.index(event)):
        site = failed()
        site.at[step] = event
        site.restore()
        assert not site.at, site.story
        site.wait(120)
        bring_back(site)
        live_on(site)


@pytest.mark.parametrize("is_moved", [False, True])
def test_a_short_return_ends_the_confirmation(failed, is_moved):
    site = failed()
    said = site.restore(waits=False)
    if is_moved:
        site.paste(said)
    site.boot(), site.wait(120), site.do("node pve3 down"), site.wait(120)
    site.paste(said)
    site.qlop("apply")
    assert not site.cluster.running(), site.story
    bring_back(site)
    live_on(site)


def test_a_node_that_has_started_its_guests_before_the_paste_must_boot_again(failed):
    site = failed()
    said = site.restore(waits=False)
    site.boot(), site.wait(120), site.do("node pve3 isolate"), site.wait(120)
    site.paste(said)
    site.do("node pve3 rejoin"), site.wait(60), site.qlop("apply")
    assert "Reboot pve3" in " ".join(site.qlop("status").split()), site.story
    site.do("node pve3 down"), site.boot(), site.wait(60)
    bring_back(site)
    assert site.cluster.serves("last"), site.story


def test_the_node_dies_during_a_backup(failed):
    site = failed("lock 10000 backup", "node pve3 down")
    site.restore()
    bring_back(site)
    live_on(site)


def test_a_lost_journal_loses_no_disk(failed):
    site = failed()
    site.restore()
    site.lose_journal()
    site.wait(600), site.qlop("apply")
    live_on(site)
    if site.disks is DISKS["replica"]:
        site.cluster.written.clear()
        follow(site, "pvesr enable ")
        site.wait(3600), site.qlop("apply")
        assert (site.code, site.cluster.serves("since")) == (0, True), site.story


def test_nothing_changes_while_a_cut_off_node_answers(failed):
    site = failed("node pve3 isolate")
    said = site.restore()
    assert (site.code != 0, "( node=" in said) == (True, False), site.story
    site.qlop("apply")
    assert site.steps == [], site.story
    site.do("node pve3 rejoin"), site.wait(60), site.qlop("apply")
    assert (site.code, site.cluster.serves("last")) == (0, True), site.story


@pytest.fixture
def silence(monkeypatch):
    async def probe(*_):
        return Answer(reply=Reply.SILENT, errno=errno.EHOSTUNREACH)

    monkeypatch.setattr(SimProber, "probe", probe)


@pytest.mark.usefixtures("silence")
def test_no_copy_starts_when_a_confirmation_has_proved_false(failed):
    site = failed("node pve3 isolate")
    site.paste(site.restore(waits=False))
    site.do("node pve3 rejoin"), site.qlop("apply")
    assert "Reboot pve3" in " ".join(site.qlop("status").split()), site.story
    site.do("node pve3 down"), site.boot(), site.wait(60)
    bring_back(site)
    assert site.cluster.serves("last"), site.story


@pytest.mark.usefixtures("silence")
def test_the_witness_sees_two_copies_after_a_false_confirmation(failed):
    site = failed("node pve3 isolate")
    with pytest.raises(AssertionError):
        site.restore()
    assert any(one.startswith("runs twice") for one in site.cluster.violations), site.story


def test_running_cycles_do_the_rest_and_see_the_node_return(failed):
    site = failed()
    said = site.restore(waits=False)

    async def course(_):
        await asyncio.sleep(10)
        site.paste(said)
        await asyncio.sleep(60)
        assert site.cluster.serves(site.disks.data), site.story
        site.cluster.write("since"), site.boot()
        await asyncio.sleep(300)

    site.serve(course)
    site.wait(DAY_S)
    assert site.cluster.serves("since"), site.story
    if site.disks.promise == "backup":
        site.failback("--rescue db")
        site.qlop("restore db --undo --yes --wait"), site.qlop("apply"), site.wait(3600)
        # The old guest has given a kept disk away, so the undo must leave the new guest alone.
        expected = "since" if site.disks is DISKS["kept"] else "last"
        assert site.cluster.serves(expected), site.story
