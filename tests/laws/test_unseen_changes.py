"""No restart applies a pending change that nobody has agreed to, even if qlop has not read it.

PVE logs no change of a container, and no edit of a file. So the daemon reads these minutes later.
"""

import re
from dataclasses import replace

import pytest

from tests.laws.recovery.clinic import Clinic, vm
from tests.scenarios import stage, story
from tests.scenarios.story import Expectation, Step

pytestmark = pytest.mark.slow  # plays stories

SITE = """
apiVersion: qlop/v1
kind: Cluster
metadata: {name: hospital}
spec: {nodes: [pve1, pve2, pve3], vmidRange: 10000-10099}
---
apiVersion: qlop/v1
kind: Service
metadata: {name: db}
spec:
  type: container
  source: {archive: debian-13}
  memory: 1GiB
  rootfs: {storage: local-lvm, size: 2GiB}
  networks: [{bridge: vmbr0, address: 10.0.20.14/24}]
  placement: {preferred: [pve2]}
  container: {tty: 2}
"""
BY_HAND = "PUT /nodes/pve2/lxc/10000/config cmode=shell"
DRAIN = (200, "order", "drain pve2 1m")
CAUSES = {
    "reboot": ("db", [(200, "replace", {"site.yaml": ["tty: 2", "tty: 3"]})]),
    "placement": ("db", [(200, "replace", {"site.yaml": ["preferred: [pve2]", "nodes: [pve3]"]})]),
    "drain": ("db", [DRAIN]),
    "ha": ("node/pve2", [(100, "hand", "POST /cluster/ha/resources sid=ct:10000"), DRAIN]),
}


def play(steps, name="oci-update-is-undone-by-a-restore", **more):
    steps = sorted(steps, key=lambda one: one[0])
    script = tuple(Step(at=at, verb=verb, what=what) for at, verb, what in steps)
    played = stage.play(replace(story.read(name), script=script, expect=Expectation(), **more))
    assert not played.broken
    return played, played.world.guests[10000]


@pytest.mark.parametrize("approvals", [[300], [300, 340]])
@pytest.mark.parametrize("cause", CAUSES)
def test_change_right_before_an_approval_needs_another_one(cause, approvals):
    subject, steps = CAUSES[cause]
    orders = [(at, "order", f"approve {subject} 1h") for at in approvals]

    played, guest = play(
        [*steps, (299.9, "hand", BY_HAND), *orders], manifests={"site.yaml": SITE}, node_ssh=True
    )

    assert guest.is_running
    assert ("cmode" in guest.config) == (len(approvals) == 2)
    key = "cmode" if cause == "ha" else "container.consoleMode"
    assert f"pending changes of {key}" in played.transcript


@pytest.mark.parametrize(
    ("mode", "hour", "is_applied"),
    [
        ("ask", 8, False),
        ("report", 8, False),
        ("window", 3, False),
        ("window", 8, True),
        ("ignore", 3, True),
        ("do", 3, True),
    ],
)
def test_update_of_packages_follows_the_policy_for_other_pending_changes(mode, hour, is_applied):
    name = "update-breaks-the-second-replica"
    steps = [(one.at, one.verb, one.what) for one in story.read(name).script[:-1]]
    windows = f"windows: [{{cron: '0 {hour} * * *', duration: 1h}}]"
    policy = ["changes: {fields: {", f"{windows}\n  changes: {{fields: {{vga: {mode}, "]
    steps += [
        (5, "replace", {"web.yaml": policy}),
        (10, "hand", "PUT /nodes/pve1/qemu/10000/config vga=none"),
    ]

    played, guest = play(steps, name)

    assert (guest.config.get("vga") == "none") == is_applied
    assert ("would also apply pending changes of vga" in played.transcript) != is_applied
    assert ("update the packages in web-1" in played.transcript) == is_applied


def test_change_during_an_update_holds_its_reboot():
    name = "update-breaks-the-second-replica"
    steps = [(one.at, one.verb, one.what) for one in story.read(name).script[:-1]]

    played, guest = play(
        [*steps, (62, "hand", "PUT /nodes/pve1/qemu/10000/config vga=none")], name
    )

    assert "vga" in guest.pending
    assert "update the packages in web-1" in played.transcript
    assert "would also apply pending changes of vga" in played.transcript


@pytest.mark.parametrize("is_pending", [False, True])
@pytest.mark.parametrize("cause", ["drain", "ha"])
def test_harmless_edit_keeps_the_approval_and_blocks_no_drain(cause, is_pending):
    subject, steps = CAUSES[cause]
    earlier = [(150, "hand", BY_HAND), (151, "qlop", "stop"), (160, "qlop", "start")] * is_pending
    edit = (299.9, "hand", BY_HAND.replace("cmode=shell", "cpuunits=50"))
    steps = [*steps, *earlier, edit, (300, "order", f"approve {subject} 1h")]

    played, guest = play(steps, manifests={"site.yaml": SITE}, node_ssh=True)

    later = played.transcript.partition("cpuunits=50")[2]
    assert guest.node != "pve2"
    assert ("has changed since" in later) == is_pending
    assert "drain-blocked" not in later


@pytest.mark.parametrize("verb", ["reboot", "migrate"])
@pytest.mark.parametrize("by_hand", ["", "\0DEBUG=hunter2"])
def test_approval_of_new_variables_does_not_cover_one_that_is_added_by_hand(
    tmp_path, verb, by_hand
):
    service = SITE[SITE.index("---") :].replace("tty: 2", "env: {TZ: UTC}")
    site = Clinic(tmp_path, service + "  changes: {writeAhead: true}\n")
    site.edit("UTC", "CET"), site.wait(120), site.qlop("apply", 3)
    if verb == "migrate":
        site.qlop("drain pve2 --no-wait", None)
    site.qlop("approve " + re.search(rf"(\w{{8}}) {verb} db", site.qlop("plan", None))[1])
    (guest,) = site.guests()
    site.call("PUT", "/nodes/pve2/lxc/10000/config", env=guest.pending["env"] + by_hand)

    said = site.qlop("apply", None)

    assert ("TZ=UTC" in site.guests()[0].config["env"]) == bool(by_hand)
    assert ("DEBUG" in said) == bool(by_hand)
    assert "hunter2" not in said


def test_no_reboot_is_offered_for_a_value_that_is_not_written_yet(tmp_path):
    site = Clinic(tmp_path, SITE[SITE.index("---") :] + "  changes: {fields: {tty: ask}}\n")
    site.edit("tty: 2", "tty: 3"), site.wait(120), site.qlop("approve db"), site.qlop("apply", 3)
    site.edit("tty: 3", "tty: 4")

    assert "reboot db" not in site.qlop("plan", None)

    site.qlop("approve db"), site.qlop("apply", 3), site.qlop("approve db"), site.qlop("apply")
    assert [one.config["tty"] for one in site.guests()] == ["4"]


@pytest.mark.parametrize("cause", ["drain", "ha"])
def test_outdated_approval_of_a_move_does_not_allow_the_next_drain(cause):
    subject, steps = CAUSES[cause]
    approvals = [(at, "order", f"approve {subject} 24h") for at in (300, 340, 600)]
    again = [(550, "order", "undrain pve2 1m"), (900, *DRAIN[1:])]
    steps = [*steps, (299.9, "hand", BY_HAND), *approvals, *again]

    played, guest = play(steps, manifests={"site.yaml": SITE}, node_ssh=True, until=1200)

    assert (guest.node, guest.config["cmode"]) == ("pve2", "shell")
    assert played.last.plan.awaiting_approval


def test_reboot_under_a_wrong_clock_ends_no_later_approval():
    steps = [(150, "clock", 7 * 3600), *CAUSES["reboot"][1], (400, "clock", -7 * 3600)]
    steps.append((500, "replace", {"site.yaml": ["tty: 3", "tty: 4"]}))
    steps += [(at, "order", "approve db 1h") for at in (250, 600)]

    _, guest = play(steps, manifests={"site.yaml": SITE})

    assert guest.config["tty"] == "4"


def test_window_for_one_option_does_not_apply_the_withdrawn_value_of_another():
    policy = "changes: {impact: {reboot: window}, writeAhead: true},"
    policy += " windows: [{cron: '10 8 * * *', duration: 1h}],"
    site = SITE.partition("---")[0] + vm(more=f"{policy} cpu: {{cores: 1}},")
    edits = [(200, "cores: 1", "cores: 2"), (200, "y: 1GiB", "y: 3GiB"), (300, "3GiB", "100GiB")]
    steps = [(at, "replace", {"site.yaml": [old, new]}) for at, old, new in edits]

    played, guest = play(steps, manifests={"site.yaml": site})

    assert guest.pending.keys() == {"cores", "memory"}
    assert played.last.plan.awaiting_approval


def test_update_of_packages_disconnects_no_ignored_network():
    name = "update-breaks-the-second-replica"
    steps = [(one.at, one.verb, one.what) for one in story.read(name).script[:-1]]
    steps += [
        (5, "replace", {"web.yaml": ["fields: {", "fields: {net0: ignore, "]}),
        (8, "hand", "PUT /nodes/pve1/qemu/10000/config hotplug=disk"),
        (10, "hand", "PUT /nodes/pve1/qemu/10000/config net0=virtio,bridge=vmbr0,link_down=1"),
    ]

    played, _ = play(steps, name)

    assert "would also apply pending changes of net0" in played.transcript
    assert "status/reboot" not in played.transcript
