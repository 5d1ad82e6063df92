"""With ``byHand: keep``, which changes in PVE become a commit, and which a question."""

import functools
import inspect
from contextlib import suppress
from urllib.parse import quote

import pytest

from pvesim.messages import ApiError
from qlop.model.desired.manifest_edit import WriteError
from qlop.model.desired.patch import Wishes
from qlop.model.status.needs import Need
from tests.laws.edits.cluster import POOLS
from tests.laws.edits.gui import sequences
from tests.laws.edits.gui.sequences import take
from tests.laws.edits.gui.site import Site

KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI" + "A" * 43 + " anna"


def on_site(story):
    @functools.wraps(story)
    def test(**parameters) -> None:
        sequences.run(Site("gui restore"), functools.partial(story, **parameters))

    del test.__wrapped__
    test.__signature__ = inspect.Signature([*inspect.signature(story).parameters.values()][1:])
    return test


def commits(site: Site) -> list[str]:
    return [f"{one.author}: {one.subject}" for one in site.git.pushed]


def with_property(site: Site, option: str, old: str, new: str) -> None:
    site.call("db", "PUT", "config", **{option: site.in_pve("db", option).replace(old, new)})


@on_site
async def test_edits_within_minutes_are_one_commit_and_need_nobody(site: Site) -> None:
    await take(site, "gui db memory 3072; gui db memory 4096; gui db cores 3; reboot db")
    await site.run_for(60)
    (waiting,) = site.problems("db")
    assert waiting.need is Need.WAITS
    assert "qlop writes this into the manifest at" in waiting.remedy

    await take(site, "wait")

    assert commits(site) == ["anna@pve: db: cpu.cores 2 -> 3; memory 2GiB -> 4GiB, changed in PVE"]
    assert (site.problems("db"), site.alarms) == ([], set())


@pytest.mark.parametrize(
    ("route", "params", "written"),
    [
        ("resize", {"disk": "scsi0", "size": "+2G"}, "size: 5GiB"),
        ("resize", {"disk": "scsi0", "size": "+0.1G"}, "size: 3174MiB"),
        ("config", {"scsi1": "nas:7"}, "size: 7GiB"),
        ("config", {"net1": "virtio,bridge=vmbr0,firewall=1,tag=7"}, "vlan: 7"),
        ("config", {"tags": "prod;qlop"}, "prod"),
        ("config", {"usb0": "spice"}, "spice"),
        ("config", {"nameserver": "10.0.0.53"}, "10.0.0.53"),
        ("config", {"sshkeys": quote(KEY, safe="")}, KEY),
        ("config", {"name": "ledger"}, "ledger"),
    ],
)
@on_site
async def test_one_dialog_needs_no_further_step(site: Site, route, params, written) -> None:
    site.call("db", "PUT", route, **params)
    await take(site, "wait")

    assert written in site.git.files["db"], site.log
    assert (site.question("db"), site.alarms) == ("", set())
    assert bool(site.problems("db")) is bool(site.guest("db").pending)


@on_site
async def test_kept_pending_value_reboots_only_after_its_approval(site: Site) -> None:
    await take(site, "gui db memory 4096; wait; kill; wait")
    assert (site.in_git("db", "memory"), site.guest("db").config["memory"]) == ("4096", "2048")

    await take(site, "approve db")

    assert site.guest("db").config["memory"] == "4096"


@on_site
async def test_later_commit_of_a_kept_value_follows_the_policy(site: Site) -> None:
    await take(site, "gui db cores 4; wait; reboot db; wait; commit db cores 3; wait")

    await take(site, "commit db cores 4; wait")

    assert site.guest("db").config["cores"] == "4", site.log


@pytest.mark.parametrize(
    ("steps", "why"),
    [
        ("gui db protection 0", "Protection was turned off."),
        ("gui db cores 3; commit db cores 4", "A commit has changed cpu.cores too."),
        ("gui db cores 3; in-push commit db cores 4", "A commit has changed cpu.cores too."),
        ("commit db cores 3; wait; rollback db", "a rollback or a restore"),
        ("commit db cores 3; wait; kill & rollback db", "a rollback or a restore"),
        ("git protected; gui db cores 3", "The branch is protected."),
    ],
)
@on_site
async def test_question_says_why(site: Site, steps, why) -> None:
    await take(site, f"{steps}; wait")

    assert commits(site) == []
    assert why in site.question("db"), site.log


@pytest.mark.parametrize(
    ("act", "why"),
    [
        (lambda site: with_property(site, "net0", "firewall=1", "firewall=0"), "firewall of net0"),
        (lambda site: with_property(site, "net0", ",firewall=1", ""), "firewall of net0"),
        (
            lambda site: with_property(site, "scsi0", ",size", ",backup=0,size"),
            "out of the backups",
        ),
        (lambda site: site.call("db", "PUT", "config", net1="virtio,bridge=vmbr0"), "no firewall"),
        (lambda site: site.call("db", "PUT", "config", delete="scsi0"), "scsi0 was removed"),
        (lambda site: site.call("db", "POST", "status/shutdown"), "A start or a stop"),
    ],
)
@on_site
async def test_less_protection_is_a_question(site: Site, act, why) -> None:
    await take(site, "commit db protection 0")
    with suppress(ApiError):  # The removal of a boot disk fails, and stays pending.
        act(site)
    await take(site, "wait")

    assert commits(site) == []
    assert why in site.question("db"), site.log


@on_site
async def test_leaving_the_pool_of_a_backup_job_is_a_question(site: Site) -> None:
    first, second = [*POOLS][:2]
    site.edit("db", f"set pool {first}")
    job = {"id": "nightly", "schedule": "02:00", "storage": "nas", "pool": first}
    site.call("db", "POST", "/cluster/backup", **job)
    await site.run_for(660)
    move = {"poolid": second, "vms": str(site.guest("db").vmid), "allow-move": "1"}
    site.call("db", "PUT", "/pools", **move)
    await take(site, "wait")

    assert "has left the backup job nightly" in site.question("db"), site.log


@on_site
async def test_remedy_keeps_what_qlop_has_asked_about(site: Site) -> None:
    await take(site, "gui db protection 0")
    assert "`qlop keep db`" in site.question("db")

    await take(site, "keep db")

    assert (site.in_git("db", "protection"), site.problems("db")) == ("0", [])


@on_site
async def test_manifest_alone_allows_no_write(site: Site) -> None:
    site.git.refusal = WriteError("The settings forbid it.", is_refusal=True)
    await take(site, "gui db onboot 1; wait; keep db")

    assert commits(site) == []
    assert "The settings forbid it." in site.question("db")
    assert "`qlop keep db`" in site.question("db")


@pytest.mark.parametrize(
    "steps",
    [
        "git down; gui db onboot 1; wait; kill; wait; git up",
        "git cut; gui db onboot 1; wait; kill; wait; git up",
        "gui db onboot 1; in-push commit files cores 3",
        "gui db onboot 1; in-push commit db protection 0",
        "rollback db; wait; gui db onboot 1",
    ],
)
@on_site
async def test_change_is_committed_once_in_spite_of_accidents(site: Site, steps) -> None:
    await take(site, f"{steps}; wait")

    assert commits(site) == ["anna@pve: db: onBoot false -> true, changed in PVE"]
    assert site.alarms == set()


@on_site
async def test_late_commit_does_not_repeat_what_was_taken_back(site: Site) -> None:
    await take(site, "git cut; gui db onboot 1; wait; gui db onboot 0; git up; wait")

    assert (site.in_git("db", "onboot"), site.in_pve("db", "onboot")) == ("1", "0")
    assert "onBoot true -> false" in site.question("db")


@pytest.mark.parametrize("pause_s", [60, 600])
@on_site
async def test_script_causes_one_problem_which_its_remedy_ends(site: Site, pause_s) -> None:
    for number in range(24):
        site.gui("files", "cores", "342"[number % 3])
        await site.run_for(pause_s, 60)
    assert site.alarms == {"restless/files"}
    assert len(commits(site)) < 8
    assert "`fields: {cores: ignore}`" in site.question("files")

    site.edit("files", "set changes.fields {cores: ignore}")
    await site.run_for(30)

    assert site.problems("files") == []


@on_site
async def test_suspension_delays_the_commit(site: Site) -> None:
    site.order("suspend db 10m")
    await take(site, "gui db onboot 1; wait")
    assert (commits(site), site.alarms) == ([], set())

    await take(site, "wait; wait")

    assert len(commits(site)) == 1


@on_site
async def test_refusal_ends_the_question_and_keeps_nothing(site: Site) -> None:
    await take(site, "git protected; gui db onboot 1; wait")
    site.order("refuse db 30d")
    await take(site, "git up; kill; wait")

    assert (commits(site), site.question("db")) == ([], "")


@on_site
async def test_nothing_is_written_after_going_back_in_time(site: Site) -> None:
    journal = [*site.daemon.journal]
    await take(site, "wait; crash db; wait")
    await site.daemon.stop()
    site.daemon.journal[:] = journal
    await take(site, "gui db onboot 1; wait")

    assert "went back in time" in site.question("db")
    assert "went back in time" in (await site.daemon.keeper.keep("db", Wishes(), "ani")).problem
    assert commits(site) == []


@pytest.mark.parametrize("line", ["Ask Anna first", "password=hunter2hunter2"])
@on_site
async def test_edited_notes_stay_in_pve_without_a_question(site: Site, line) -> None:
    site.edit("db", 'set description "The ledger\\n"')
    await site.run_for(60)
    with_property(site, "description", "The ledger", f"The ledger\n{line}")
    await take(site, "wait")

    assert line not in site.git.fetched().guests["db"].options["description"], site.log
    assert line in site.in_pve("db", "description")
    assert not site.question("db")
    assert all(line not in f"{one.subject}{one.body}" for one in site.git.pushed)


@on_site
async def test_setting_without_a_key_is_committed_and_can_be_reverted(site: Site) -> None:
    site.edit("db", "set changes.impact {disconnect: do}")
    await site.run_for(60)
    before = site.git.files["db"]
    with_property(site, "net0", "bridge=vmbr0", "bridge=vmbr0,tag=20")
    site.call("db", "PUT", "config", startup="order=2")
    await take(site, "wait; wait")
    assert commits(site) == [
        "anna@pve: db: net0 vlan none -> 20; startup.order none -> 2, changed in PVE"
    ]
    assert (site.problems("db"), site.alarms) == ([], set())

    site.git.files["db"] = before
    site.edit("db", "set startup {order: 2}")
    await take(site, "wait; wait")

    assert "tag=" not in site.in_pve("db", "net0"), site.log
    assert (len(commits(site)), site.problems("db")) == (1, [])


@on_site
async def test_backup_flag_without_a_key_is_a_question_that_can_be_undone(site: Site) -> None:
    site.edit("db", "set disks [{slot: scsi0, storage: nas, size: 3GiB}]")
    await site.run_for(60)
    with_property(site, "scsi0", ",size", ",backup=0,size")
    await take(site, "wait")
    assert "out of the backups" in site.question("db")

    await take(site, "approve db; wait")

    assert "backup=0" not in site.in_pve("db", "scsi0"), site.log
    assert (commits(site), site.problems("db")) == ([], [])


@on_site
async def test_setting_without_a_key_outlasts_a_refused_push(site: Site) -> None:
    site.git.state = "protected"
    site.call("db", "PUT", "config", startup="order=2")
    await take(site, "wait")
    assert "The branch is protected." in site.question("db")

    await take(site, "git up; wait; wait; wait")

    assert (len(commits(site)), site.problems("db")) == (1, [])


@pytest.mark.parametrize("then", ["", "reboot db; wait;"])
@pytest.mark.parametrize(("option", "value"), [("usb0", "spice"), ("cpu", "host")])
@on_site
async def test_undone_setting_without_a_key_stays_undone(site: Site, option, value, then) -> None:
    site.call("db", "PUT", "config", **{option: value})

    await take(site, f"gui db protection 0; {then} approve db; wait")

    assert option not in {*site.guest("db").config, *site.guest("db").pending}, site.log
    assert site.problems("db") == []


@pytest.mark.parametrize(
    ("option", "values"), [("onboot", ["1"]), ("cpuunits", ["50"]), ("cpuunits", ["50", "60"])]
)
@on_site
async def test_change_that_a_forced_push_removes_is_a_question(site: Site, option, values) -> None:
    before = site.git.files["db"]
    for value in values:
        site.call("db", "PUT", "config", **{option: value})
        await take(site, "wait")

    site.git.files["db"], site.git.was_rewritten = before, True
    await take(site, "wait")

    assert (site.in_pve("db", option), site.git.files["db"]) == (values[-1], before)
    assert "A commit has changed" in site.question("db")


@on_site
async def test_forced_push_starts_no_guest_whose_shutdown_was_kept(site: Site) -> None:
    before = site.git.files["db"]
    site.call("db", "POST", "status/stop")
    await take(site, "wait; keep db")
    site.git.files["db"], site.git.was_rewritten = before, True
    await take(site, "wait")
    assert not site.guest("db").is_running

    await take(site, "approve db")

    assert site.guest("db").is_running


@on_site
async def test_own_commit_is_no_collision(site: Site) -> None:
    await take(site, "git cut; gui files cores 3; wait; gui files cores 4; git up; wait")

    assert (site.in_git("files", "cores"), site.alarms) == ("4", set())


@on_site
async def test_disk_is_not_grown_unasked_after_a_rollback(site: Site) -> None:
    site.call("db", "PUT", "resize", disk="scsi0", size="+2G")
    await take(site, "wait; wait; rollback db; wait")
    assert "size 5GiB -> 3GiB" in site.question("db")
    assert not any("/resize" in line for line in site.log)

    await take(site, "approve db")

    assert any("/resize" in line for line in site.log)


@pytest.mark.parametrize("line", ["Ask Anna first", "root / Hunter2"])
@on_site
async def test_first_notes_ask_nobody(site: Site, line) -> None:
    site.call("db", "PUT", "config", description=f"{line}\n\n{site.in_pve('db', 'description')}")
    await take(site, "wait; wait")

    assert (line in site.git.files["db"], site.alarms) == (False, set())
    assert line in site.in_pve("db", "description")
