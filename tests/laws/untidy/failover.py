"""Do ordinary work between a failover by PVE HA and the end of the return, as qlop advises.

If the printed protection ran before the node booted, the last data stays until a person gives it
up. Otherwise qlop tells of each loss.
"""

import json
import random
import re
import traceback
from dataclasses import dataclass, replace
from pathlib import Path

import yaml

from tests.inherited.site import _Dumper, _merged, part
from tests.laws.untidy import person
from tests.laws.untidy.drawing import VICTIM, Layout, name_of
from tests.laws.untidy.law import Result
from tests.laws.untidy.site import UntidySite, move_in, without_qlop
from tests.simulated import node_commands

_NODES = ("pve1", "pve2", VICTIM)
_LOSS = re.compile(r"old disk: \w+ of (\S+) is gone without a person's word")


@dataclass(frozen=True, kw_only=True)
class Case:
    layout: Layout
    protection: str
    """Where the person takes the commands from: ``message``, ``block``, or nowhere."""
    steps: list[tuple[str, str, str]]
    """A method of ``_Work``, a guest and a node."""


def draw(seed: int, number: int) -> Case:
    """Return up to three replicated guests in PVE HA on one node, and the work after its death."""
    dice = random.Random(f"failover {seed} {number}")
    names = dice.sample(["erp-db", "lis", "proxy"], dice.randint(1, 3))
    targets = dice.choice([("pve2",), ("pve1",), ("pve1", "pve2")])
    version = dice.choice(["8.4.1", "9.1.5", "9.3.1" if number % 2 else "9.2.0"])
    spec = part(*names)
    guests = [replace(guest, node=VICTIM, ha=True, replicated_to=targets) for guest in spec.guests]
    nodes = [replace(node, version=version) for node in spec.nodes]
    sids = [f"{'vm' if guest.kind == 'qemu' else 'ct'}:{guest.vmid}" for guest in guests]
    by_root = []
    for index, group in enumerate(dice.choice([[sids], [[sid] for sid in sids]])):
        ranks = ",".join([f"{VICTIM}:2", *(f"{node}:{dice.randint(1, 2)}" for node in targets)])
        strict = dice.randint(0, 1)
        if len(targets) == 2 and not strict:
            ranks = dice.choice([ranks, VICTIM])
        by_root += _rule(f"rule{index}", group, ranks, strict, version)

    is_watched = dice.random() < 0.25
    jobs = ["hang", "restart_qlop"]
    if not is_watched:
        jobs += ["drain", "drain", "drain", "commit", "patch"]
    steps = [(dice.choice(jobs), dice.choice(names), dice.choice(_NODES)) for _ in range(3)]
    steps.insert(dice.randint(0, 2), ("boot", "", VICTIM))
    spec = replace(spec, guests=tuple(guests), nodes=tuple(nodes))
    return Case(
        layout=Layout(spec=spec, by_root=by_root, is_watched=is_watched),
        protection=dice.choice(["message", "message", "block", "block", ""]),
        steps=steps,
    )


def _rule(name: str, sids: list[str], nodes: str, strict: int, version: str) -> list[str]:
    if not version.startswith("8"):
        options = f"--resources {','.join(sids)} --nodes {nodes} --strict {strict}"
        return [f"pvesh create /cluster/ha/rules --rule {name} --type node-affinity {options}"]
    group = f"pvesh create /cluster/ha/groups --group {name} --nodes {nodes} --restricted {strict}"
    return [group, *(f"ha-manager set {sid} --group {name}" for sid in sids)]


def play(root: Path, case: Case) -> Result:
    """Play the incident. An exception is a fault too, so that a long run goes on."""
    result = Result()
    try:
        with without_qlop(root, case.layout) as site:
            site.faults, site.transcript = result.faults, result.transcript
            site.note(f"{case.layout.by_root} {case.protection} {case.steps}")
            move_in(site, case.layout)
            _incident(site, case)
    except Exception:  # noqa: BLE001
        result.faults.append(f"error: {traceback.format_exc(limit=-3)}")
    else:
        tasks = site.world.tasks.values()
        result.counts["snapshots of patches"] = sum(task.type == "qmsnapshot" for task in tasks)
    result.counts[f"protected by: {case.protection or 'nothing'}"] += 1
    result.counts.update(job for job, _, _ in case.steps)
    return result


def _incident(site: UntidySite, case: Case) -> None:
    site.forget_messages()
    site.witness.note_death(VICTIM)
    site.do(f"node {VICTIM} down", wait_s=330)
    if case.protection == "message":
        person.follow(site, " ".join(site.told("its replica, and lacks")))
    elif case.protection == "block":
        person.run(site, person.RESTORE)

    work = _Work(site, follows_status=bool(case.protection))
    for job, name, node in case.steps:
        site.note(f"WORK {job} {name} {node}")
        getattr(work, job)(name, node)

    for _ in range(4):
        if "Nothing is left" in site.command(f"{person.FAILBACK} --dry-run"):
            break
        person.fail_back(site)
        site.wait(90)
    site.wait(120)
    _check_losses(site, is_protected=bool(case.protection))
    _check_end(site, case, may_stay=set() if case.protection else work.placed)


def _check_losses(site: UntidySite, *, is_protected: bool) -> None:
    """Take back each fault of the witness about a loss that nobody has prevented, and qlop has told."""
    text = " ".join(" ".join(site.messages).split())
    told = {*re.findall(rf"old disks of (\S+)(?: \(\d+\))? on {VICTIM} are overwritten", text)}
    losses = [*filter(None, map(_LOSS.match, site.faults))]
    for loss in losses:
        if not is_protected and loss[1] in told:
            site.faults.remove(loss.string)
    for name in sorted(told - {loss[1] for loss in losses}):
        site.report(f"message: the old disks of {name} were not lost without a word")


def _check_end(site: UntidySite, case: Case, may_stay: set[str]) -> None:
    for name in map(name_of, case.layout.spec.guests):
        guest = site.witness.working(name)
        if guest is None or (guest.node != VICTIM and name not in may_stay):
            site.report(f"as before: {name} does not work at home")
    ha = site.world.ha
    groups = [ha.groups.get(service.options.get("group"), {}) for service in ha.services.values()]
    is_off = [group.get("nofailback") == "1" for group in groups]
    is_off += [service.options.get("failback") == "0" for service in ha.services.values()]
    is_off += [job.options.get("disable") == "1" for job in site.world.replications.values()]
    if any(is_off):
        site.report("as before: a replication job, or the failback of PVE HA, is still off")


class _Work:
    """The ordinary jobs. In each, the person runs the commands for root that the status has."""

    def __init__(self, site: UntidySite, *, follows_status: bool) -> None:
        self._site = site
        self._follows_status = follows_status
        self.placed: set[str] = set()
        """The guests that the person has sent away from their home. That ends their return."""

    def boot(self, _name: str, node: str) -> None:
        self._site.do(f"node {node} up", wait_s=240)

    def restart_qlop(self, _name: str = "", _node: str = "") -> None:
        self._site.stop_daemon()
        self._site.start_daemon()
        self._site.wait(30)

    def hang(self, name: str, _node: str) -> None:
        site, guest = self._site, self._site.guest(name)
        if "hostname" in guest.config or not guest.is_running:
            return  # Nothing shows that a container hangs.
        site.do(f"guest {guest.vmid} hang", wait_s=20)
        plan = " ".join(site.command(f"{person.FAILBACK} --dry-run").split())
        if f"{name}: give up its old disks" in plan:
            site.report(f"old disk: the plan frees those of {name}, which hangs")
        site.as_root(f"qm reset {guest.vmid}", guest.node)

    def drain(self, _name: str, node: str) -> None:
        site = self._site
        site.command(f"qlop drain {node} --yes --no-wait")
        self._follow()
        at_home = (guest.config for guest in site.world.guests.values() if guest.node == VICTIM)
        self.placed.update(config.get("name") or config["hostname"] for config in at_home)
        site.command(f"qlop revoke {node} --no-wait")
        site.do(f"node {node} maintenance off")
        self._follow()

    def commit(self, name: str, node: str) -> None:
        if node != VICTIM:
            self.placed.add(name)
        self._with(name, {"placement": {"nodes": [node]}})

    def patch(self, _name: str, _node: str) -> None:
        window = {"name": "now", "days": ["mon"], "start": "01:00", "end": "06:00"}
        spec = {"policy": {"windows": [window]}, "defaults": {"osUpdates": {"window": "now"}}}
        self._with("cluster", spec)

    def _with(self, name: str, spec: dict) -> None:
        """Let a manifest have more keys for some minutes."""
        file = self._site.manifest(name)
        before = file.read_text()
        document = _merged(yaml.safe_load(before), {"spec": spec})
        file.write_text(yaml.dump(document, Dumper=_Dumper, sort_keys=False))
        self.restart_qlop()  # Its watch of the files needs real time.
        self._follow()
        file.write_text(before)
        self.restart_qlop()

    def _follow(self) -> None:
        site = self._site
        site.wait(70)  # The status then has the effect of the last commands.
        problems = site.status()["problems"]
        for problem in problems:
            site.note(f"STATUS {problem['code']}: {problem['message']} {problem['remedy']}")
        if not self._follows_status:
            problems = [problem for problem in problems if problem["code"] != "replica-started"]
        for remedy in dict.fromkeys(problem["remedy"] for problem in problems):
            for sid, rule in re.findall(r"Remove (?:(\S+) from )?the HA rule ([\w-]+)", remedy):
                self._leave_rule(sid, rule)
            person.follow(site, remedy)
        site.wait(120)

    def _leave_rule(self, sid: str, rule: str) -> None:
        """Take a guest out of an HA rule, or all if ``sid`` is empty."""
        path = f"/cluster/ha/rules/{rule}"
        listed = json.loads(
            node_commands.read(
                self._site.cluster, ["pvesh", "get", path, "--output-format", "json"]
            )
        )
        others = ",".join(other for other in listed["resources"].split(",") if other != sid)
        if sid and others:
            self._site.as_root(
                f"pvesh set {path} --type node-affinity --resources {others}", wait_s=0
            )
        else:
            self._site.as_root(f"pvesh delete {path}", wait_s=0)
