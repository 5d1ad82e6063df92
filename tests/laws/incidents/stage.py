"""Run the real daemon on the inherited site, and give the oracle all that users get from it."""

import contextlib
import json
import re
import shlex
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from pathlib import Path

from pvesim import cluster_spec
from pvesim.accidents import colleague
from pvesim.accidents.colleague import Step
from pvesim.cluster_spec import ClusterSpec
from pvesim.core.software import Os
from pvesim.core.state import Kind
from pvesim.guests import power
from pvesim.guests.applications import addresses
from qlop.daemon.web import health
from qlop.reporting.render import pveum
from tests.inherited.site import InheritedSite, adopted, part, watched
from tests.laws.incidents import applications
from tests.laws.incidents.applications import Apps
from tests.laws.incidents.oracle import Oracle, clock
from tests.laws.incidents.truth import Cause, Fact, Fault, Truth, name_of

MODES = ("watched", "adopted", "built")
VM, CONTAINER, IN_HA = GUESTS = ("erp-app", "wiki", "pacs")
IN_VLAN_30 = ("mail", "booking")
_BYSTANDERS = ("firewall", "old-his", "pharmacy", "debian-12-cloud")
_STEP_S = 30
_RESOLVED_S = 20 * 60

_BUILT = """\
apiVersion: qlop/v1
kind: Service
metadata: {{name: {name}}}
spec:
  guestName: {name}
  memory: 2GiB
  onBoot: true
  networks: [{{slot: net0, bridge: vmbr0, vlan: 20, address: 10.10.20.{host}/24, gateway: 10.10.20.1}}]
  health: [{{tcp: {{port: 443}}}}]
  backup: {{schedule: "00:30", storage: nas, keep: {{daily: 7}}}}
"""
_KINDS = {
    VM: "type: vm; agent: true; cloudInit: {}; "
    "source: {clone: {template: debian-12-cloud, full: true, storage: local-lvm}}; "
    "disks: [{slot: scsi0, storage: local-lvm, size: 8GiB}]",
    CONTAINER: "type: container; rootfs: {storage: local-lvm, size: 8GiB}; "
    "source: {archive: 'local:vztmpl/debian-12-standard_12.7-1_amd64.tar.zst'}",
    IN_HA: "type: vm; agent: true; cloudInit: {}; source: {clone: {template: debian-12-cloud}}; ha: {}; "
    "disks: [{slot: scsi0, storage: nas, size: 8GiB}]",
}


class Stage:
    """The steps of a play. ``transcript`` has the steps and the messages."""

    def __init__(self, site: InheritedSite, mode: str, *, has_checks: bool = False) -> None:
        self.site = site
        self.mode = mode
        self.truth = Truth(site.cluster.world, has_checks=has_checks)
        self.oracle = Oracle(self.truth)
        self.transcript: list[str] = []
        self._is_on = True
        self._began_at = self.now
        self._read = len(site.sent)
        self._down_s = self._counted()

    @property
    def now(self) -> float:
        return self.site.now().timestamp()

    def is_vm(self, name: str) -> bool:
        return self.truth.guest(name).kind is Kind.QEMU

    def is_in_ha(self, name: str) -> bool:
        return self.truth.world.ha.of(self.truth.vmids[name]) is not None

    def has_check(self, name: str) -> bool:
        return self.truth.has_checks or (self.mode == "built" and name in GUESTS)

    def has_check_of_application(self, name: str) -> bool:
        if not self.truth.has_checks:
            return self.has_check(name)
        return applications.has_proof(self.truth.world, self.truth.guest(name))

    def expect_outage(
        self, name: str, cause: str, within_s: float, *, is_visible: bool = True, node: str = ""
    ) -> None:
        """Name the cause of a guest's next outage. A node that was shut down has its own grace."""
        self.truth.causes[name] = Cause(
            name=cause,
            within_s=within_s if is_visible else None,
            node=node,
            is_checked=self.truth.has_checks and cause != Fault.SHUT_DOWN.value,
        )

    def has_agent(self, name: str) -> bool:
        return power.installed(self.truth.world, self.truth.guest(name)).os is Os.AGENT

    def note(self, text: str) -> None:
        self.transcript.append(f"{clock(self.now)} > {text}")

    def do(self, command: str, *names: str) -> None:
        """Run a command of ``pvesim do``: once, or with the VMID of each guest for ``{}``."""
        lines = [command.format(self.truth.vmids[name]) for name in names]
        for line in lines if "{}" in command else [command]:
            self.note(line)
            self.site.do(line)
            self.truth.sample()

    def type(self, command: str) -> None:
        self.note(command)
        self.site.type(command, "yes")

    def call(self, method: str, path: str, /, **params: str) -> None:
        """Make a call of the web interface as a colleague."""
        self.note(f"{method} {path} {params or ''}")
        step = Step(method=method, path=path, params=params)
        colleague.act(self.site.cluster, "budi@pve", [step])

    def in_gui(self, name: str, method: str, path: str, /, **params: str) -> None:
        self.call(method, colleague.path_of(self.truth.guest(name)) + path, **params)

    def back_up(self, name: str, mode: str = "snapshot") -> None:
        guest = self.truth.guest(name)
        path = f"/nodes/{guest.node}/vzdump"
        self.call("POST", path, vmid=str(guest.vmid), storage="nas", mode=mode)

    def wait(self, seconds: float) -> None:
        until = self.now + seconds
        while until - self.now > 0.001:
            self.site.sleep_through(min(_STEP_S, until - self.now))
            self._listen()

    def skip(self, seconds: float) -> None:
        """Let hours pass in which qlop is off, and nothing breaks or recovers."""
        self.truth.is_sampling = False
        self.site.sleep_through(seconds)
        self.truth.is_sampling = True

    def wait_while(self, goes_on: Callable[[], object], at_most_s: float = 3600) -> None:
        until = self.now + at_most_s
        while goes_on() and self.now < until:
            self.wait(15)

    def await_tasks(self) -> None:
        tasks = self.truth.world.tasks.values()
        self.wait_while(lambda: any(task.end_at is None for task in tasks))

    def await_alarms(self) -> None:
        """Wait until all is told or overdue, and then for a wrong "Resolved"."""
        self.wait_while(self.oracle.awaits_alarm)
        self.wait(120)

    @contextlib.contextmanager
    def without_qlop(self) -> Iterator[None]:
        self.note("qlop stops")
        self.site.stop_daemon()
        self._is_on = False
        self.truth.stated.add((Fault.GAP, "qlop"))
        self.truth.sample()
        yield
        self.truth.stated.remove((Fault.GAP, "qlop"))
        self.truth.sample()
        self.note("qlop starts")
        self.site.start_daemon()
        self._is_on = True

    def follow_remedy(self, fault: Fault, name: str) -> bool:
        """Run the command of PVE in the last alarm. Return False if it names none."""
        alarm = self.oracle.open.get((fault, name))
        command = alarm and re.search(r"`((?:qm|pct) \w+ \d+)`", alarm.text)
        if not command:
            return False
        self.note(command[1])
        self.site.as_root(command[1], self.truth.guest(name).node, wait_s=0)
        self.oracle.counts["remedies"] += 1
        return True

    def accept(self, fact: Fact) -> None:
        """Type the command of an alarm. Its fault is intended from now on."""
        alarm = self.oracle.open.pop(fact)
        self.oracle.claims.remove(alarm)
        self.site.type(re.findall(r"`(qlop accept .*?)`", alarm.text)[0])
        self.truth.stated.remove(fact)
        self.truth.sample()

    def accept_old_risk(self) -> None:
        """Accept a risk that the site has always had. This order has no end."""
        problems = json.loads(self.site.type("qlop status --json"))["problems"]
        risk = next(problem for problem in problems if problem["risk"] and problem["subjects"])
        command = f"qlop accept {shlex.quote(risk['subjects'][0])} {risk['risk']} -r known"
        self.note(command)
        self.site.type(command)

    def close(self) -> None:
        """Wait for the last messages, and judge the play."""
        self.wait_while(self.oracle.awaits_alarm)
        self.wait_while(self.oracle.unresolved, _RESOLVED_S)
        self.wait(120)
        self.wait_while(self.oracle.unresolved, _RESOLVED_S)
        before = self._down_s
        self._down_s = self._counted()
        self.oracle.close({name: self._down_s[name] - before[name] for name in before})
        self.truth.causes.clear()
        if self.mode != "built":
            self._check_restraint()

    def report(self) -> str:
        return "\n".join([*self.oracle.mistakes, "", *self.transcript])

    def _check_restraint(self) -> None:
        """Object to probes that nobody has allowed, and to repairs because of a check."""
        world = self.truth.world
        for (vmid, port), count in world.truth.connections.items():
            if count > applications.CONNECTIONS_MAX.get(port, count) or not self.truth.has_checks:
                self.oracle.object("harm", f"qlop has connected to port {port} of guest {vmid}")
        if not self.truth.has_checks:
            return
        own = {ip for guest in world.guests.values() for _, ip, _ in addresses(guest)}
        own.add(applications.FLOATING)
        for address in {address for address, _ in world.truth.other_connections} - own:
            self.oracle.object("harm", f"qlop has connected to {address}, which is no guest")
        updated = {str(self.truth.vmids[name]) for name in self.oracle.updates.followed}
        for task in world.tasks.values():
            if task.id in updated and task.type.endswith("snapshot"):
                continue
            is_new = task.start_at >= self._began_at and pveum.CALLER in task.upid
            if is_new and not task.type.endswith(("start", "resume")):
                self.oracle.object("harm", f"qlop has run the task {task.upid}")
        self._began_at = self.now

    def _listen(self) -> None:
        self.truth.sample()
        for number in range(self._read, len(self.site.sent)):
            body = self.site.sent[number].body
            sent_at = self.site.sent_at[number].timestamp()
            self.transcript.append(f"{clock(sent_at)} {body}")
            self.oracle.read(body, sent_at)
        self._read = len(self.site.sent)
        if self._is_on:
            self.oracle.probe(health.cluster_problems(self.site.view(), at_most=1))

    def _counted(self) -> dict[str, int]:
        view = self.site.view()
        down_s = dict.fromkeys(self.truth.vmids, 0)
        if view.uptime is None:
            return down_s
        for name, vmid in self.truth.vmids.items():
            counted_as = f"vmid/{vmid}" if self.mode == "watched" else name
            days = view.uptime.on(view.uptime.days, [counted_as], view.now, "UTC")
            down_s[name] = sum(day.down for day in days)
        return down_s


@contextlib.contextmanager
def staged(
    root: Path,
    mode: str,
    *,
    is_whole: bool = False,
    apps: Apps = Apps.NONE,
    only: Sequence[str] = (),
) -> Iterator[Stage]:
    """Yield the site after qlop's first message, which lists the risks that it has always had."""
    names = _BYSTANDERS if mode == "built" else (*GUESTS, *_BYSTANDERS)
    spec, privileges = part(), []
    if apps is not Apps.NONE:
        spec, names = cluster_spec.site(applications.SITE), (*names, *IN_VLAN_30)
        privileges = ["AGENT_COMMANDS"]
    if not is_whole:
        spec = _with_start_order(cluster_spec.only(spec, *(only or names)))
    if mode == "watched":
        entered = watched(root, spec=spec)
    elif mode == "adopted":
        entered = adopted(root, spec=spec, keeps=apps is not Apps.NONE, privileges=privileges)
    else:
        entered = adopted(root, spec=spec, privileges=["HA"])
    with entered as site:
        if mode == "built":
            _build(site)
        if is_whole:
            _keep_ha_on_replicas(site)
        if apps is not Apps.NONE:
            applications.make_untidy(site)
        if apps is Apps.CHECKED:
            applications.discover(site)
        site.wait(900 if is_whole else 240)
        yield Stage(site, mode, has_checks=apps is Apps.CHECKED)


def _with_start_order(spec: ClusterSpec) -> ClusterSpec:
    """Let the guests of pve3 wait three minutes for their turn after a boot."""
    guests = []
    for guest in spec.guests:
        order = {"startup": "order=1,up=180"} if guest.config.get("name") == "pharmacy" else {}
        guests.append(replace(guest, config={**guest.config, **order}))
    return replace(spec, guests=tuple(guests))


def _keep_ha_on_replicas(site: InheritedSite) -> None:
    """Follow qlop's advice. Without this rule, HA moves erp-db to a node that lacks its disks."""
    site.as_root(
        "pvesh create /cluster/ha/rules --rule replica-103 --type node-affinity"
        " --resources vm:103 --nodes pve2,pve3 --strict 1"
    )


def _build(site: InheritedSite) -> None:
    # If all checks of a site fail, qlop suspects its own network, and calls no guest down.
    site.add("pharmacy", "health: [{tcp: {port: 443}}]")
    for host, name in enumerate(GUESTS, start=50):
        own = "".join(f"  {line}\n" for line in _KINDS[name].split("; "))
        site.manifest(name).write_text(_BUILT.format(name=name, host=host) + own)
    site.push("Add three services")
    site.wait(180)
    site.type(re.findall(r"qlop approve \w+", site.told("first guest in PVE HA")[0])[0], "y")
    site.type("qlop accept pacs disk-beside-backup -r 'The site has one NAS'")
    site.wait(120)
    guests = site.cluster.world.guests.values()
    assert {name_of(guest) for guest in guests if guest.is_running} >= {*GUESTS}, site.messages
