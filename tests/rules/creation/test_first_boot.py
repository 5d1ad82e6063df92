"""User data runs once, whatever happens, and a VM is converged only after its success."""

from dataclasses import replace
from hashlib import sha256

import pytest

from pvesim.guests import power
from qlop.cycle.planner import planner
from qlop.model.history.folds.fold import folding_of
from qlop.model.status.down import outages
from qlop.model.verdict import held_in
from qlop.prediction.agreed_actions import agreed_action
from qlop.prediction.lookahead import look_ahead
from qlop.reporting.render.plan import action_document
from tests.scenarios import stage, story
from tests.scenarios.story import Expectation, Step

pytestmark = pytest.mark.slow  # plays stories

CLONE, IMAGE = "user-data-has-a-typo", "user-data-installs-the-agent"
SECRET, VALUE = "{localSecret: vpn-key}", "simulated guests accept any key"
CONTAINER = """
apiVersion: qlop/v1
kind: Service
metadata: {name: web}
spec:
  type: container
  source: {archive: "local:vztmpl/debian-12-standard_12.7-1_amd64.tar.zst"}
  rootfs: {storage: local-lvm, size: 1GiB}
  memory: 512MiB
  container: {password: %s}
"""


def edit(old, new, at=0):
    return at, "replace", {"web.yaml": [old, new]}


def add(line):
    return edit("agent: true", f"agent: true\n  {line}")


def play(*steps, name=CLONE, until=400, held=None, **changes):
    """Play a story with other steps. Return its end, and the results of all cycles."""
    results = []

    class Run(stage.StoryRun):
        def _note_cycle(self, result):
            super()._note_cycle(result)
            results.append(result)

    told = replace(
        story.read(name),
        script=tuple(Step(at=at, verb=verb, what=what) for at, verb, what in steps),
        until=until,
        expect=Expectation(held=held or {}),
        transcript=story.read(IMAGE).transcript,
        **changes,
    )
    played = stage.play(told, run=Run)
    assert played.broken == (), played.transcript
    assert not any(one.plan and one.plan.findings for one in results), played.transcript
    return played, results


def log_of(played, vmid=10000):
    return power.installed(played.world, played.world.guests[vmid]).files.get("/srv/log")


def assert_done(played, vmid=10000):
    guest = played.world.guests[vmid]
    assert (log_of(played, vmid), guest.is_running) == (b"ran\n", True), played.transcript
    assert "cloudinit" in guest.config["ide2"]
    assert not [one for one in played.world.volumes.values() if "cidata" in one.volid]


def test_password_comes_with_the_second_boot():
    played, results = play(edit("user: admin", f"user: admin\n    password: {SECRET}"))

    assert_done(played)
    assert played.transcript.index("has succeeded") < played.transcript.index("cipassword")
    assert "cipassword" in played.world.guests[10000].config
    assert not any(outages(one.status) for one in results)


@pytest.mark.parametrize("name", [CLONE, IMAGE])
def test_first_plan_shows_all_actions(name):
    _, results = play(name=name)
    first = results[0]
    foreseen = (*first.plan.actions, *look_ahead(first.inputs, first.plan, folding_of(())).actions)
    agreed = [agreed_action(action_document(one)) for one in foreseen]

    sent = [one for result in results for one in result.plan.actions if not one.after]

    assert [one.id for one in sent if not any(other.covers(one) for other in agreed)] == []


def test_plan_during_the_first_boot_shows_the_rest():
    last = play(until=40, held={"web": "verifying"})[0].last

    later = look_ahead(last.inputs, last.plan, folding_of(()))

    assert later.whole
    assert "the user data has succeeded" in [one.reason for one in later.actions]


LATE = {"sent", "dispatched", "ended"}
"""At these moments PVE has the request already."""
KILLS = [
    pytest.param(at, verb, moment, marks=pytest.mark.alternative(f"{at} {verb} {moment in LATE}"))
    for at, verb in [
        *((0, "add"), (9.25, "configure"), (0, "start")),
        *((60, "start"), (60, "configure"), (60, "remove"), (105, "start")),
    ]
    for moment in ("intended", "sending", "sent", "dispatched", "ended")
    if moment != "intended" or verb in {"configure", "start"}  # Stories have it only for guests.
]


@pytest.mark.parametrize(("at", "verb", "moment"), KILLS)
def test_first_boot_continues_after_a_kill(at, verb, moment):
    played, _ = play((at, "kill_when", f"{verb} {moment}"), (200, "qlop", "start"), until=900)

    assert "is killed" in played.transcript
    assert_done(played)


@pytest.mark.parametrize("at", [9.25, 40, 100])
@pytest.mark.parametrize("pause", [2, 300])
def test_first_boot_continues_without_the_journal(at, pause):
    lost = (at, "qlop", "kill"), (at + 1, "journal", "lost"), (at + pause, "qlop", "start")

    assert_done(play(*lost, until=800)[0])


@pytest.mark.parametrize(
    "steps",
    [
        [edit("echo ran", "ecko ran")],
        [edit("sleep 60", "sleep 99999")],
        [(40, "sim", "guest 10000 crash")],
        [
            *((40, "sim", "node pve1 down"), (60, "sim", "node pve1 up")),
            *((400, "sim", "node pve1 down"), (420, "sim", "node pve1 up")),
        ],
    ],
    ids=["failed", "endless", "crashed", "two power cuts"],
)
def test_user_data_without_a_success_is_held(steps):
    played, results = play(*steps, until=2600, held={"web": "run-failed"})

    assert "cidata" in played.world.guests[10000].config["ide2"]
    assert not any(one.status.ready for one in results)


def test_user_data_is_no_success_after_two_stops():
    stops = [(at, "hand", "POST /nodes/pve1/qemu/10000/status/stop") for at in (40, 100)]
    start_again = (200, "order", "approve web 1h")

    played, results = play(*stops, start_again, until=2800, held={"web": "run-failed"})

    assert "cidata" in played.world.guests[10000].config["ide2"]
    assert not any(one.status.ready for one in results)


def test_reboot_in_the_user_data_is_no_success():
    played, _ = play(edit("sleep 60", "reboot"), until=150, held={"web": "verifying"})

    assert "cidata" in played.world.guests[10000].config["ide2"]


def test_proxy_of_apt_survives_the_drive_of_pve():
    proxy = edit("runcmd:", "apt: {proxy: 'http://cache.test:3142'}\n      runcmd:")
    played, _ = play(proxy, name=IMAGE, until=150)
    files = power.installed(played.world, played.world.guests[10000]).files

    assert "has succeeded" in played.transcript
    assert b"http://cache.test:3142" in files["/etc/apt/apt.conf.d/90cloud-init-aptproxy"]


def test_vm_may_switch_itself_off_before_qlop_sees_it_running():
    spec = story.read(CLONE).spec
    fast = replace(spec, timing=replace(spec.timing, start_s=40, boot_s=0.01))

    played, _ = play(edit("sleep 60", "sync"), spec=fast)

    assert "failed" not in played.transcript
    assert_done(played)


def test_agent_shows_the_failure_at_once():
    with_files = add("files: [{path: /etc/motd, content: hello}]")
    told = story.read(CLONE)
    token = story.read("template-is-built")
    played, _ = play(
        with_files,
        edit("echo ran", "ecko ran"),
        held={"web": "run-failed"},
        spec=replace(
            told.spec, users=token.spec.users, acl=token.spec.acl, roles=token.spec.roles
        ),
    )

    assert "a command of userData ended with an error" in played.transcript
    assert "write /etc/motd" not in played.transcript


def test_drain_waits_for_the_second_boot():
    played, results = play((40, "order", "drain pve1 1m"))
    reasons = {
        repr(guest) for one in results for drain in one.plan.drains for guest in drain.guests
    }

    assert any("runs its cloudInit.userData" in reason for reason in reasons)
    assert_done(played)
    assert played.world.guests[10000].node != "pve1"


def test_old_guest_runs_until_the_second_boot_of_its_successor():
    played, _ = play(
        add("update: {order: start-first}\n  changes: {fields: {replace: do}}\n  replicas: 1"),
        edit("sleep 60", "sleep 61", 300),
        until=900,
        held={"web-1@10000": "orphaned"},
    )

    assert_done(played, 10001)
    assert played.transcript.rindex("has succeeded") < played.transcript.index("shut down")


def test_clones_of_a_built_template_run_it_once():
    text = '{user: admin, userData: "#!/bin/sh\\necho ran >> /srv/log"}'
    played, _ = play(edit("{user: admin}", text), name="template-is-built", until=900)

    guests = [one for one in played.world.guests.values() if one.is_running]

    assert [log_of(played, one.vmid) for one in guests] == [b"ran\n", b"ran\n"]


def test_recreated_guest_runs_the_user_data():
    played, _ = play(add("whenMissing: recreate"), (300, "sim", "guest 10000 delete"), until=900)

    assert_done(played, max(played.world.guests))


def test_restored_guest_does_not_run_it_again():
    played, _ = play(
        (200, "hand", "POST /nodes/pve1/vzdump vmid=10000 storage=nas mode=snapshot"),
        (300, "sim", "guest 10000 delete"),
        (400, "order", "restore web 1h"),
        until=900,
    )

    assert_done(played)
    assert played.transcript.count("/upload") == 1


def test_stopped_guest_runs_it_at_its_first_start():
    played, results = play(add("power: stopped"), edit("stopped", "running", 100), until=500)

    assert any("has not run to its end" in repr(one.plan.verdicts) for one in results)
    assert_done(played)


def test_container_gets_the_password_and_nothing_shows_it():
    played, results = play((0, "write", {"web.yaml": CONTAINER % SECRET}))
    shadow = power.installed(played.world, played.world.guests[10000]).files["/etc/shadow"]

    assert sha256(VALUE.encode()).hexdigest().encode() in shadow
    assert VALUE not in repr([(one.plan, one.inputs.history) for one in results])
    assert not played.last.plan.verdicts["web"].verdict.note


def test_other_secret_is_reported_to_have_no_effect():
    played, _ = play((0, "write", {"web.yaml": CONTAINER % SECRET}), edit("vpn-key", "other", 99))

    assert "is not applied" in played.last.plan.verdicts["web"].verdict.note


def test_container_is_not_created_without_its_password():
    source = play((0, "write", {"web.yaml": CONTAINER % SECRET}))[1][0].inputs
    unusable = dict.fromkeys(source.desired.services["web"].secrets, "No key.")

    plan = planner.plan(replace(source, unusable_secrets=unusable))

    assert not plan.actions
    assert held_in(plan.verdicts["web"].verdict).message.endswith("root password. No key.")
