"""The unattended scripts that users have. A story asserts nothing: the records do that.

Each step waits until the site is calm, so that its facts do not depend on the seed.
"""

import re
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from pvesim import cluster_spec
from tests.inherited.site import adopted, part, watched
from tests.released.records import as_numbers
from tests.released.script import Script, Steps
from tests.simulated.pasted_block import block_in, paste

QUICK = "interval: 20s, startPeriod: 3m"
SSH = f"health: [{{tcp: {{port: 22}}, {QUICK}}}]"
TEST_NETWORK = "testNetwork: {bridge: vmbr9, storage: local-lvm, vmids: 9900-9949, runner: 800}"
WINDOW = """
policy: {timezone: UTC, windows: [{name: night, days: [mon], start: "01:15", end: "03:00"}]}
defaults: {changes: {impact: {reboot: window}}}
"""
COPY = """
apiVersion: qlop/v1
kind: Service
metadata: {name: copy}
spec: {type: vm, source: {backup: '%s'}, memory: 1GiB}
"""
DATABASE = """
apiVersion: qlop/v1
kind: Service
metadata: {name: db}
spec:
  type: vm
  source: {clone: {template: debian-12-cloud}}
  memory: 1GiB
  disks: [{slot: scsi0, size: 3GiB}, {slot: scsi1, storage: nas, size: 5GiB, persistent: true}]
"""


@dataclass(frozen=True, kw_only=True)
class Story:
    """``since`` is the first release that can play the story. It matters only for a later one."""

    name: str
    since: str
    play: Callable[..., Steps]
    """It takes a directory, and perhaps who plays."""

    def is_played_by(self, release: str) -> bool:
        return as_numbers(self.since) <= as_numbers(release)


STORIES: dict[str, Story] = {}


def story(*guests: str, since: str = "2.1.0", enter=adopted):
    """Register a script, which runs on the inherited site with these guests."""

    def register(steps: Callable[[Script], None]) -> None:
        def play(root: Path, player: type[Script] = Script) -> Steps:
            with pytest.MonkeyPatch.context() as patch:
                patch.setenv("QLOP_WEB_TOKENS", str(root / "tokens"))
                with enter(root, *guests) as site:
                    script = player(site)
                    steps(script)
            return script.steps

        STORIES[steps.__name__] = Story(name=steps.__name__, since=since, play=play)

    return register


def with_applications(root: Path, *guests: str):
    return adopted(root, spec=cluster_spec.only(cluster_spec.site("inherited-apps"), *guests))


def with_test_network(root: Path, *guests: str):
    spec = part(*guests)
    nodes = [replace(node, bridges=("vmbr0", "vmbr9"), isolated=("vmbr9",)) for node in spec.nodes]
    return adopted(root, spec=replace(spec, nodes=tuple(nodes)))


def edit(script: Script, name: str, old: str, new: str) -> None:
    manifest = script.site.manifest(name)
    assert old in manifest.read_text(), manifest.read_text()
    manifest.write_text(manifest.read_text().replace(old, new, 1))


def check_pull_request(script: Script) -> None:
    script.run("qlop validate . --json")
    script.run("qlop plan . --strict --fail-on-removal --json")


def discard_edits(script: Script) -> None:
    script.site.type("git checkout -q . && git clean -qf")


def paste_block(script: Script, output: str, node: str) -> None:
    if "( node=" in output:
        paste(script.site.cluster, block_in(output), node, wait=script.site.wait)


def merge(script: Script, title: str, *then: str) -> None:
    """Check and merge the edits in the clone, run more commands, and wait for the report."""
    script.step(title)
    check_pull_request(script)
    script.site.push(title)
    for line in then:
        script.site.sleep_through(30)
        script.run(line)
    script.run("qlop report HEAD --wait 2m --json")
    script.site.sleep_through(120)
    script.look()


@story("erp-app", "cctv", "dns", "wiki", "debian-12-cloud")
def pipeline(script: Script) -> None:
    site = script.site
    script.step("no change")
    check_pull_request(script)
    script.run("qlop validate . --live")
    script.run("qlop status --all --json")

    edit(script, "wiki", "memory: 1GiB", "memory: 2GiB")
    merge(script, "a change while the guest runs")

    edit(script, "erp-app", "cores: 2", "cores: 4")
    approval = "qlop approve erp-app --yes --json"
    merge(script, "a reboot", "qlop plan", "qlop report HEAD --json", approval)

    edit(script, "cctv", "cores: 2", "cores: 4")
    merge(script, "a reboot of a VM whose agent was never installed", "qlop approve --all --yes")

    script.run("qlop new web --template debian-12-cloud --address dhcp --ssh-key none --yes")
    merge(script, "a new VM")

    script.step("a removed service")
    site.manifest("dns").unlink()
    check_pull_request(script)
    discard_edits(script)

    edit(script, "wiki", "memory: 2GiB", "memory: much")
    merge(script, "a typo")
    site.revert()

    script.step("the end of the day")
    script.run("qlop history --json")
    script.run("qlop explain erp-app --json")
    script.request("POST /trigger")
    for path in ("/status", "/plan", "/orders", "/history", "/targets", "/missing"):
        script.request(f"GET {path}")

    script.step("with tokens")
    reader = script.run("qlop token dashboard").strip()
    script.monitor()
    script.request("GET /status")
    script.request("GET /orders", reader)
    script.request("POST /trigger", reader)
    script.request("POST /orders", script.run("qlop token pipeline --operate").strip())


@story("erp-app")
def pipeline_with_another_storage(script: Script) -> None:
    edit(script, "erp-app", "storage: local-lvm", "storage: tank")
    edit(script, "erp-app", "cores: 2", "cores: 4")
    merge(script, "a reboot beside a move", "qlop approve erp-app --yes")


@story("dns")
def pipeline_that_moves_a_disk(script: Script) -> None:
    edit(script, "dns", "storage: local-lvm", "storage: tank")
    merge(script, "only a move", "qlop approve dns")


@story("erp-app", "wiki", "debian-12-cloud")
def pipeline_with_risky_commits(script: Script) -> None:
    site = script.site
    new = "qlop new web --template debian-12-cloud --ssh-key none --yes --vlan 20"
    script.step("an address that a VM without cloud-init has")
    script.run(f"{new} --address 10.10.20.99/24 --gateway 10.10.20.1")
    edit(script, "web", "10.10.20.99", "10.10.20.104")
    check_pull_request(script)
    discard_edits(script)

    edit(script, "erp-app", "size: 32GiB", "size: 3200GiB")
    merge(script, "a disk that is larger than its storage")

    backup = re.search(r"nas:backup/\S+", script.run("qlop backups erp-app"))[0]
    site.manifest("copy").write_text(COPY % backup)
    merge(script, "a copy in the network of its original")


@story("debian-12-cloud", "wiki")
def pipeline_that_replaces_a_vm(script: Script) -> None:
    site = script.site
    site.in_gui("debian-12-cloud", "POST", "/clone", newid="9001", name="newer", full="1")
    site.sleep_through(120)
    site.in_gui("newer", "POST", "/template")
    site.manifest("db").write_text(DATABASE)
    merge(script, "a VM with a persistent disk")

    edit(script, "db", "debian-12-cloud", "newer")
    merge(script, "a new system", "qlop approve db")
    site.sleep_through(300)

    edit(script, "db", "newer", "debian-12-cloud")
    edit(script, "db", ", persistent: true", "")
    merge(script, "a new system without the data", "qlop approve db")


@story("erp-app", "pacs", "lis", "wiki")
def nightly_snapshots(script: Script) -> None:
    site = script.site
    site.add("erp-app", SSH)
    site.add("pacs", f"health: [{{tcp: {{port: 443}}, {QUICK}}}]")
    site.add("lis", f"health: [{{tcp: {{port: 443}}, {QUICK}}}]")
    site.sleep_through(120)
    for night in ("first", "second", "third"):
        script.step(f"the {night} night")
        for name in ("erp-app", "pacs", "lis"):
            script.run(f"qlop snapshot {name} --for 2m --json")
        site.sleep_through(300)
        script.look()

    script.step("the next morning")
    script.run("qlop snapshot erp-app --for 1d")
    script.run("qlop snapshot erp-app --extend 1d")
    script.run("qlop snapshot erp-app --delete")
    script.run("qlop drain pve2 --dry-run")
    script.run("qlop maintain pve2 --dry-run")
    script.look()

    script.step("a guest without checks")
    script.run("qlop snapshot wiki --for 2m")
    site.sleep_through(300)
    script.look()

    script.step("an update kills the application")
    script.run("qlop snapshot lis --for 4m")
    site.do("guest 106 crash-app", wait_s=420)
    script.look()


@story("erp-app", "mail", "booking")
def hung_guests(script: Script) -> None:
    """The team's own alert rules read the metrics. mail and booking are alone in their VLAN."""
    site = script.site
    for name in ("erp-app", "mail", "booking"):
        site.add(name, SSH)
    for title, accidents in {
        "all work": (),
        "one hangs": ("110 hang",),
        "its neighbour hangs too": ("115 hang",),
        "both work again": ("110 recover", "115 recover"),
        "both hang together": ("110 hang", "115 hang"),
    }.items():
        script.step(title)
        for accident in accidents:
            site.do(f"guest {accident}")
        site.sleep_through(420)
        script.monitor()
    script.run("qlop status --json")

    script.step("a script resets one")
    script.run("qlop restart mail --reset --wait --json")
    script.look()


@story("erp-app", "lis", "wiki")
def drain(script: Script) -> None:
    site = script.site
    script.step("the preview")
    script.run("qlop drain pve3 --dry-run --json")
    script.run("qlop drain pve2 --dry-run --json")
    script.run("qlop maintain pve2 --dry-run")
    script.look()

    script.step("the node is emptied")
    script.run("qlop suspend wiki --for 1h -r work --json")
    script.run("qlop drain pve2 --yes --json")
    site.sleep_through(60)
    script.monitor()
    script.look()

    script.step("the guests return")
    script.run("qlop revoke pve2 --json")
    script.run("qlop revoke wiki")
    site.sleep_through(300)
    script.run("qlop status --json")
    script.look()


@story("print")
def drain_with_a_container(script: Script) -> None:
    for title, line in {
        "nobody allows the restart": "qlop drain pve2 --yes",
        "the node is emptied": "qlop drain pve2 --allow-restarts",
        "the container returns": "qlop revoke pve2",
    }.items():
        script.step(title)
        script.run(line)
        script.site.sleep_through(60)
        script.look()


@story("cctv", "wiki", "dns")
def dead_node(script: Script) -> None:
    site = script.site
    site.as_root("pvesh create /nodes/pve3/vzdump --vmid 112 --storage nas", wait_s=600)
    script.step("the node is dead")
    site.do("node pve3 down", wait_s=300)
    script.monitor()
    script.run("qlop status --json")
    script.run("qlop restore --node pve3 --dry-run --json")

    script.step("its guests are restored")
    said = script.run("qlop restore --node pve3 --node-is-off --from-backup cctv --no-wait")
    paste_block(script, said, "pve1")
    site.sleep_through(900)
    script.run("qlop backup cctv --storage nas --wait")
    script.look()

    script.step("the node is back")
    site.do("node pve3 up", wait_s=120)
    script.run("qlop failback pve3 --dry-run --json")
    said = script.run("qlop failback pve3 --yes --free-old-disks --allow-restarts --no-wait")
    paste_block(script, said, "pve3")

    script.step("the guests go home")
    script.run("qlop failback pve3 --yes --free-old-disks --allow-restarts")
    site.sleep_through(300)
    script.run("qlop status")
    script.look()


@story("erp-app", "dns")
def dead_node_with_a_hung_successor(script: Script) -> None:
    site = script.site
    script.step("the guest is restored")
    site.do("node pve2 down", wait_s=300)
    said = script.run("qlop restore --node pve2 --node-is-off --no-wait")
    paste_block(script, said, "pve1")
    site.sleep_through(900)
    script.look()

    script.step("the successor hangs at the failback")
    site.do("guest 10000 hang")
    site.do("node pve2 up", wait_s=900)
    said = script.run("qlop failback pve2 --yes --free-old-disks --no-wait")
    paste_block(script, said, "pve2")
    script.look()


@story("erp-app", "wiki", enter=with_test_network)
def restore(script: Script) -> None:
    site = script.site
    script.step("a backup")
    script.run("qlop backup erp-app --storage nas --wait --json")
    script.run("qlop backups --json")
    script.run("qlop backups erp-app --json")
    script.look()

    script.step("a temporary copy")
    site.add("cluster", TEST_NETWORK)
    script.run("qlop test-copy erp-app --for 1h --json")
    site.sleep_through(300)
    script.request("GET /metrics")
    script.run("qlop test-copy erp-app --delete")
    site.sleep_through(120)

    script.step("a guest is deleted")
    site.as_root("pct stop 121", node="pve3")
    site.as_root("pct destroy 121", node="pve3", wait_s=180)
    script.monitor()
    script.run("qlop status --json")

    script.step("it is restored")
    script.run("qlop restore wiki --yes --wait --json")
    site.sleep_through(120)
    script.look()

    script.step("a guest goes back to its backup")
    script.run("qlop restore erp-app --swap")
    script.run("qlop restore erp-app --swap --yes --wait --json")
    site.sleep_through(120)
    script.look()

    script.step("the swap is undone")
    script.run("qlop restore erp-app --undo --yes --wait")
    site.sleep_through(120)
    script.look()


@story("erp-app", "lis", "unifi", enter=watched)
def watcher(script: Script) -> None:
    site = script.site
    script.step("a calm site")
    site.sleep_through(120)
    script.monitor()
    script.run("qlop status --all --json")
    script.run("qlop explain lis --json")
    script.run("qlop backups --json")

    script.step("a VM crashes")
    site.do("guest 104 crash", wait_s=300)
    script.monitor()
    script.run("qlop status --json")
    script.run("qlop history --incidents --json")

    script.step("the team accepts a risk")
    script.run("qlop accept unifi no-recent-backup -r fine --json")
    script.run("qlop restart erp-app")
    script.request("GET /status")
    script.look()


@story("erp-db", "intranet", "pacs", enter=with_applications)
def discovered_checks(script: Script) -> None:
    site = script.site
    script.step("the checks are found")
    script.run("qlop discover --json")
    script.run("qlop discover --yes --json")
    site.sleep_through(420)
    script.monitor()

    script.step("a database crashes")
    site.do("guest 103 crash-app", wait_s=420)
    script.monitor()
    script.run("qlop status --json")
    script.run("qlop explain erp-db --json")
    script.look()


@story("dc2", "erp-app", "mail", "wiki", "debian-12-cloud")
def inventory(script: Script) -> None:
    site = script.site
    script.step("the daemon knows the guests")
    site.sleep_through(420)
    script.run("qlop guests --json")
    script.run("qlop guests --node pve3 --state running --sort memory --reverse --json")
    script.run("qlop guests --ansible")
    script.run("qlop guests --tag dmz --tag windows --ansible")
    script.run("qlop guests --tag typo --json")

    script.step("a node is dead")
    site.do("node pve2 down", wait_s=300)
    script.run("qlop guests --json")
    script.run("qlop guests --ansible")


@story("erp-app", "lis", "wiki", enter=watched)
def planned_work(script: Script) -> None:
    site = script.site

    def monitor() -> None:
        site.sleep_through(300)
        script.monitor()
        script.request("GET /cluster-ok?follow_silences=true")

    script.step("a silenced VM crashes")
    script.run("qlop silence erp-app wiki --for 3h -r vendor --json")
    site.do("guest 104 crash")
    monitor()
    script.run("qlop status --json")

    script.step("another VM crashes")
    site.do("guest 106 crash")
    monitor()

    script.step("their node is silenced")
    script.run("qlop silence --node pve2 --until 23:00 --json")
    monitor()

    script.step("the silences end")
    script.run("qlop revoke erp-app wiki --json")
    script.run("qlop revoke pve2 lis")
    monitor()

    script.step("the whole site is silenced")
    script.run("qlop silence --all --for 1h --json")
    monitor()
    script.run("qlop revoke silence")
    script.look()


@story("erp-app", "lis", "wiki")
def tagged_guests(script: Script) -> None:
    site = script.site
    for name in ("erp-app", "lis"):
        site.add(name, "tags: [erp]")
    site.sleep_through(120)
    script.step("the guests are saved")
    script.run("qlop backup --tag erp --storage nas --wait --json")
    script.run("qlop snapshot --tag erp --for 1d --json")
    script.run("qlop snapshot --tag typo --for 1d")
    script.look()

    script.step("one crashes during the work")
    script.run("qlop suspend --tag erp --silence --for 2h --json")
    site.do("guest 104 crash", wait_s=300)
    script.request("GET /cluster-ok?follow_silences=true")
    script.look()

    script.step("the work ends")
    script.run("qlop revoke erp-app lis --json")
    site.sleep_through(300)
    script.run("qlop restart --tag erp")
    script.run("qlop restart --tag erp --yes --wait")
    script.run("qlop snapshot --tag erp --delete --yes --json")
    site.sleep_through(120)
    script.look()


@story("erp-app", "lis")
def snapshots_with_a_rule(script: Script) -> None:
    site = script.site
    for name in ("erp-app", "lis"):
        site.add(name, SSH)
    site.sleep_through(120)
    script.step("the snapshots end")
    script.run("qlop snapshot erp-app --for 2m --at-end ask --json")
    script.run("qlop snapshot lis --for 2m --at-end delete --json")
    site.sleep_through(300)
    script.look()

    script.step("a script cleans up")
    script.run("qlop snapshot erp-app --for 1d")
    script.run("qlop snapshot erp-app --delete-ended")
    script.run("qlop snapshot erp-app --delete-ended --yes --json")
    script.look()


@story("wiki", enter=watched)
def node_updates(script: Script) -> None:
    site = script.site
    for title, commands in {
        "updates wait": ("publish", "refresh"),
        "a kernel waits for a reboot": ("upgrade",),
    }.items():
        script.step(title)
        for command in commands:
            site.do(f"apt pve1 {command}")
        site.sleep_through(1200)
        script.monitor()
        script.run("qlop status --json")


@story("erp-app", "lis")
def changes_in_pve(script: Script) -> None:
    site = script.site
    script.step("a colleague changes two guests")
    for name in ("erp-app", "lis"):
        site.in_gui(name, "PUT", "/config", onboot="0")
    site.sleep_through(120)
    script.run("qlop status --json")
    script.run("qlop import lis")
    script.run("qlop keep lis --dry-run --json")

    script.step("one change is kept, and one is undone")
    script.run("qlop keep lis --json")
    site.push("Keep the change")
    script.run("qlop undo erp-app --json")
    site.sleep_through(120)
    script.run("qlop plan --json")
    script.look()


@story("wiki")
def later_work(script: Script) -> None:
    script.step("work is planned for the night")
    script.run("qlop silence wiki --from 23:00 --for 2h --json")
    script.run("qlop suspend wiki --from 23:00 --for 2h --json")
    script.run("qlop status --json")

    script.step("a script does not wait for its backup")
    script.run("qlop backup wiki --storage nas --no-wait --json")
    script.site.sleep_through(300)
    script.look()


@story("erp-app")
def rollback(script: Script) -> None:
    site = script.site
    script.step("a bad update is rolled back")
    script.run("qlop snapshot erp-app --for 1d")
    (before,) = site.guest("erp-app").snapshots
    script.run("qlop rollback erp-app --dry-run --json")
    script.run("qlop rollback erp-app")
    script.run("qlop rollback erp-app --yes --json")
    site.sleep_through(120)
    script.look()

    script.step("the rollback is taken back")
    (kept,) = site.guest("erp-app").snapshots.keys() - {before}
    script.run("qlop rollback erp-app --yes --json")
    site.type(f"qlop rollback erp-app {kept} --yes")  # The name has a time, so it is no fact.
    site.sleep_through(120)
    script.run("qlop history erp-app --until 2100-01-01T00:00 --incidents --json")
    script.look()


@story("lis", "dc1")
def urgent_patch(script: Script) -> None:
    site = script.site
    site.sleep_through(420)
    script.step("the token may not run programs in guests")
    script.run("qlop patching --json")
    refusal = " ".join(site.type("qlop patching --check lis", fails=True).split())
    site.as_root(re.findall(r"`(pveum [^`]+)`", refusal)[0], wait_s=120)

    script.step("the updates are counted")
    script.run("qlop patching --check --json")
    script.look()

    script.step("they are installed")
    script.run("qlop patching --now lis")
    script.run("qlop patching --now lis --yes --json")
    site.sleep_through(120)
    script.run("qlop patching --json")
    script.look()


@story("erp-app", "wiki", enter=watched)
def storage_space(script: Script) -> None:
    script.step("a script asks what fills the storages")
    script.site.sleep_through(120)
    for storage in ("nas", "local-lvm", "typo"):
        script.run(f"qlop explain {storage} --json")
    script.look()


@story("erp-app", "lis")
def pipeline_with_a_window(script: Script) -> None:
    site = script.site
    site.add("cluster", WINDOW)
    for name in ("erp-app", "lis"):
        site.edit(name, "cpu: {cores: 1}")
    merge(script, "two reboots wait for the night")

    script.step("the window has opened")
    site.sleep_through((site.now().replace(hour=1, minute=25) - site.now()).total_seconds())
    script.run("qlop report HEAD --json")
    script.look()


@story("files")
def swap_with_a_data_disk(script: Script) -> None:
    script.step("the backup lacks a disk")
    script.run("qlop restore files --swap --yes --wait")
    script.run("qlop restore files --swap --keep-disks files --yes --wait --json")
    script.site.sleep_through(120)
    script.look()
