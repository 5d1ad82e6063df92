"""Run the whole daemon with a Template, and let a test act at any stage of the build."""

import asyncio
import functools
import inspect
import re
from dataclasses import replace

from qlop.model.verdict import held_in
from tests.scenarios import setup_token, stage, story
from tests.scenarios.story import Expectation, Step
from tests.virtual_time import now_s

STORY = story.read("template-is-built")
BASE, WEB = STORY.manifests["base.yaml"], STORY.manifests["web.yaml"]
SINGLE = WEB.replace("replicas: 2", "replicas: 1").replace("[pve1, pve2]", "[pve1]")
OTHER = SINGLE.replace("{name: web}", "{name: app}").replace("20.1{", "20.2{")
CLUSTER = STORY.manifests["cluster.yaml"]
CHANGED = {"base.yaml": ["[curl]", "[curl, git]"]}
HOUR = 3600
STAGES = ("install", "cleaned", "test:1", "half-tested", "test:2", "tested", "copy")


class Site(stage.StoryRun):
    """A story whose steps are a coroutine. ``cycles`` are the results of all cycles."""

    def __init__(self, course, *arguments):
        super().__init__(*arguments)
        self._course, self.cycles = course, []

    @property
    def cluster(self):
        self._cluster.advance(self._world_clock.now().timestamp())
        return self._cluster

    @property
    def environment(self):
        return self._environment

    @property
    def last(self):
        return self._last

    @property
    def sent(self):
        return self._api.sent

    @property
    def text(self):
        return self._script.text("short")

    async def do(self, **steps):
        """Carry out the steps of a story."""
        for verb, what in steps.items():
            await self._do(Step(at=now_s(), verb=verb, what=what))

    async def until(self, condition, limit=HOUR):
        """Wait for the first cycle after which ``condition`` is true. A killed qlop restarts."""
        end = now_s() + limit
        while now_s() < end:
            self._cycled.clear()
            await asyncio.wait([waiting := asyncio.ensure_future(self._cycled.wait())], timeout=5)
            waiting.cancel()
            if any(one.is_dead for one in self._daemons.values()):
                await self.do(qlop="start")
            elif self._cycled.is_set() and condition():
                return
        self._write_end()
        raise AssertionError(f"waited in vain:\n{self.text}")

    async def reach(self, name):
        """Wait until a VM has this stage in its owner mark. Builds and tests must be running."""

        def is_there():
            found = [one for one, build in self.vms().items() if f":{name}" in build]
            must_run = name.startswith(("install", "test:"))
            return any(self.guest(vmid).is_running or not must_run for vmid in found)

        await self.until(is_there)

    @property
    def is_green(self):
        status = self._last.status
        return all(one.is_ready for one in status.everything) and not self._last.plan.actions

    async def green(self, limit=HOUR):
        await asyncio.sleep(1)
        await self.until(lambda: self.is_green, limit)

    def hold(self, name="template/base"):
        found = (one.verdict for one in self._last.status.everything if one.name == name)
        return next(map(held_in, found), None)

    async def held(self, reason, name="template/base"):
        await self.until(lambda: self.hold(name) and self.hold(name).reason.value == reason)
        return self.hold(name)

    def guest(self, vmid):
        return self.cluster.world.guests[vmid]

    def vmid(self, name):
        """Return the lowest VMID with this name in PVE."""
        guests = self.cluster.world.guests
        return min(vmid for vmid, one in guests.items() if one.config.get("name") == name)

    def vms(self):
        """Return the build in the owner mark of each VM of a template, without the digest."""
        return {
            vmid: found[1] + found[2]
            for vmid, one in sorted(self.cluster.world.guests.items())
            if (found := re.search(r" build=(\d+)-\w{8}(:\S+)", one.config.get("description", "")))
        }

    def templates(self):
        """Return the version and the node of each VM of a template. All must be tested templates."""
        vms = self.vms()
        for vmid, build in vms.items():
            assert re.fullmatch(r"\d+:(tested|copy:\w+)", build), self.text
            assert f"base-{vmid}-" in self.guest(vmid).config["scsi0"], self.text
        return sorted(f"v{one.partition(':')[0]} {self.guest(at).node}" for at, one in vms.items())

    def leftovers(self):
        """Return the files of qlop, and the disks that belong to no guest."""
        world = self.cluster.world
        return [
            one.volid
            for one in world.volumes.values()
            if "/qlop-" in one.volid
            or (one.vmid not in {None, *world.guests} and ":backup/" not in one.volid)
        ]

    def source_of(self, name):
        """Return the template from which a guest was cloned last."""
        return int(re.findall(rf"clone (?:linked )?template (\d+) to {name} ", self.text)[-1])

    def _note_cycle(self, result):
        super()._note_cycle(result)
        self.cycles.append(result)
        refused = (one.message for one in result.status.findings if "audit-" in one.code)
        self._invariants.broken.extend(refused)

    async def _wait_for_end(self):
        await self._course(self)

    async def _check_no_changes(self):
        if self.is_green:
            await super()._check_no_changes()


def play(course, *, built=False, grants=(), spec=None, **files):
    """Run ``course``. ``files`` replace manifests; with ``built``, all guests exist already."""
    texts = {**STORY.manifests, **{f"{name}.yaml": text for name, text in files.items()}}
    manifests = {name: text for name, text in texts.items() if text}
    cluster = STORY.spec
    if spec is not None or grants:
        cluster = setup_token.set_up(spec or story.cluster_spec.hospital(), manifests, grants)
    told = replace(STORY, manifests=manifests, spec=cluster, converged=built, expect=Expectation())
    played = stage.play(told, run=functools.partial(Site, course))
    assert not played.broken, f"{played.transcript}{played.broken}"


def on_site(**options):
    """Turn a coroutine with the first argument ``site`` into a test."""

    def decorate(course):
        def test(**arguments):
            play(functools.partial(course, **arguments), **options)

        signature = inspect.signature(course)
        test.__signature__ = signature.replace(parameters=[*signature.parameters.values()][1:])
        test.__name__, test.__doc__ = course.__name__, course.__doc__
        return test

    return decorate
