"""A cluster with local ZFS and the service ``db``, for tests that give orders as they go."""

import asyncio
import functools
import inspect
from dataclasses import replace

from pvesim import cluster_spec
from qlop.model.action.action import RemoveObject
from tests.features.templates.site import Site
from tests.scenarios import setup_token, stage, story
from tests.scenarios.story import Expectation

STORY = story.read("survive-a-dead-node")
DB, CLUSTER = STORY.manifests["db.yaml"], STORY.manifests["cluster.yaml"]
LINE = "survive: {maxDataLoss: 5m}"
PLAIN = DB.replace(LINE, "onBoot: true")
SPEC = cluster_spec.load((story.HERE / STORY.name / "cluster.yaml").read_text())
ALL = "pve1,pve2,pve3"


class SurvivingSite(Site):
    """A story with short ways to PVE's jobs, resources and rules."""

    @property
    def ha(self):
        return self.cluster.world.ha

    def targets(self, vmid=10000):
        jobs = self.cluster.world.replications.values()
        return sorted(job.target for job in jobs if job.vmid == vmid)

    def allowed(self, vmid=10000):
        return {**self.ha.rules, **self.ha.groups}[f"qlop-{vmid}"]["nodes"]

    def state(self, vmid=10000):
        found = self.ha.of(vmid)
        return found and found.options.get("state", "started")

    async def edit(self, old, new):
        await self.do(replace={"db.yaml": [old, new]})

    async def holds(self, reason, name="db"):
        await asyncio.sleep(1)
        return await self.held(reason, f"survive/{name}")

    async def approve(self):
        await self.until(lambda: self.last.plan.awaiting_approval)
        await self.do(order=f"approve {self.last.plan.awaiting_approval[0].action.subject} 1h")
        await asyncio.sleep(5)

    async def protected(self):
        await self.approve()
        await self.green()

    def removed(self):
        """Return the kinds of the removed objects, in order."""
        planned = (one for cycle in self.cycles if cycle.plan for one in cycle.plan.on_objects)
        kinds = (p.action.about.kind.value for p in planned if isinstance(p.action, RemoveObject))
        return list(dict.fromkeys(kinds))


def on_site(*, spec=SPEC, grants=("HA", "REPLICATION"), runs_in=None, **files):
    """Make a test of a coroutine. ``files`` replace manifests. The token is that for ``PLAIN``."""

    def decorate(course):
        def test(**arguments):
            manifests = {**STORY.manifests, **{f"{n}.yaml": text for n, text in files.items()}}
            told = replace(
                STORY,
                manifests=manifests,
                spec=setup_token.set_up(spec, {**manifests, "db.yaml": PLAIN}, grants),
                script=(),
                runs_in=runs_in,
                expect=Expectation(),
            )
            run = functools.partial(SurvivingSite, functools.partial(course, **arguments))
            played = stage.play(told, run=run)
            assert not played.broken, f"{played.transcript}{played.broken}"

        signature = inspect.signature(course)
        test.__signature__ = signature.replace(parameters=[*signature.parameters.values()][1:])
        return test

    return decorate
