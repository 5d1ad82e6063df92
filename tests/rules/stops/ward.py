"""Play steps on a few services, whose VMIDs begin at 10000 in the order of their names."""

import re
from dataclasses import replace

from pvesim import cluster_spec
from qlop.model.verdict import held_in
from tests.scenarios import setup_token, stage, story
from tests.scenarios.story import Expectation, Step

CLUSTER = """apiVersion: qlop/v1
kind: Cluster
metadata: {name: clinic}
spec: {nodes: [pve1, pve2, pve3], vmidRange: 10000-10099, interval: 30s}
"""
ASK = "changes: {byHand: ask}"
CHECKED = "health: [{http: {port: 8080, path: /healthz}, startPeriod: 60s}]"


def service(name, *lines, host=11):
    return f"""apiVersion: qlop/v1
kind: Service
metadata: {{name: {name}}}
spec:
  type: vm
  source: {{clone: {{template: debian-12-cloud, storage: nas}}}}
  memory: 2GiB
  cloudInit: {{user: admin}}
  networks: [{{bridge: vmbr0, address: 10.0.20.{host}/24}}]
  placement: {{preferred: [pve1]}}
""" + "".join(f"  {line}\n" for line in lines)


def add(at, name, line):
    return (at, "replace", {f"{name}.yaml": ["  type: vm\n", f"  type: vm\n  {line}\n"]})


def edit(at, name, old, new):
    return (at, "replace", {f"{name}.yaml": [old, new]})


def in_gui(at, verb, vmid=10000):
    return (at, "hand", f"POST /nodes/pve1/qemu/{vmid}/status/{verb}")


def play(steps, *, until, grants=(), **services):
    manifests = {"cluster.yaml": CLUSTER} | {
        f"{name}.yaml": service(name, *lines, host=host)
        for host, (name, lines) in enumerate(services.items(), 11)
    }
    spec = setup_token.set_up(replace(cluster_spec.hospital(), pools=("lab",)), manifests, grants)
    script = tuple(Step(at=at, verb=verb, what=what) for at, verb, what in steps)
    told = replace(story.read("guest-crashes"), manifests=manifests, spec=spec, script=script)
    played = stage.play(replace(told, until=until, expect=Expectation(), transcript="whole"))
    print(played.transcript)  # noqa: T201 - shown after a failure
    assert not played.broken
    return played


def times(played, name, verb):
    """Return when qlop began an action on a guest."""
    pattern = rf"^ *([\d.]+)  {name} +action-started {verb} "
    return [float(at) for at in re.findall(pattern, played.behaviour, re.MULTILINE)]


def hold(played, name):
    held = held_in(played.last.status.guest_named(name).verdict)
    return held and held.reason.value


def runs(played, vmid=10000):
    return played.world.guests[vmid].is_running
