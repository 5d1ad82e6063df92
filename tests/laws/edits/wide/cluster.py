"""Three nodes, their services and qlop's token, as the words of a start describe them."""

import json
from collections.abc import Collection
from dataclasses import replace
from functools import cache, lru_cache

from pvesim import cluster_spec
from pvesim.cluster import Cluster
from pvesim.cluster_spec import ClusterSpec, GuestSpec, NodeSpec, Timing, VolumeSpec
from qlop.manifest.load import Loaded, load
from tests.laws.edits import adopted, manifests
from tests.laws.edits.adopted import PORT
from tests.laws.edits.cluster import ARCHIVES, POOLS
from tests.laws.edits.manifests import Spec
from tests.manifest import trees
from tests.scenarios import setup_token
from tests.virtual_time import BEGAN

Services = dict[str, Spec]

NODES = ("pve1", "pve2", "pve3")
BACKUP_EVERY_S = 1200
GRANTS = {
    "sys-modify": "SYSTEM_OPTIONS",
    "images": "IMAGES",
    "jobs": "BACKUP_JOBS",
    "pools": "POOLS",
    "commands": "AGENT_COMMANDS",
    "console": "HA",
    "replicate": "REPLICATION",
    "storages": "REPLICATION_BEFORE_9",
    "mappings": "RANDOM_NUMBERS",
}
"""The words that add the privileges of a feature to the token, as ``qlop doctor`` may advise."""

_CLUSTER = f"""\
apiVersion: qlop/v1
kind: Cluster
metadata: {{name: hospital}}
spec:
  nodes: [{", ".join(NODES)}]
  vmidRange: 10000-10999
  policy: {{fuse: {{stop: {{guests: 1}}}}}}
  defaults: {{update: {{readyAfter: 0s}}}}
"""
_ANY = """
memory: 2GiB
cpu: {cores: 2}
onBoot: false
changes: {impact: {reboot: do, downtime: do}}
"""
_VM = f"""{_ANY}
type: vm
source: {{clone: {{template: 9000}}}}
cloudInit: {{user: admin}}
health: [{{http: {{port: {PORT}}}, interval: 20s, failures: 2, startPeriod: 20s}}]
rollback: {{mode: auto, watch: 3m, disks: true}}
"""
_BACKUP = "backup: {schedule: '0,20,40 4-11 * * *', storage: nas, keep: {last: 1}}"
"""A day may have only 24 backups, and each sequence begins at 04:00."""
_SERVICES = {
    "db": f"""{_VM}{_BACKUP}
placement: {{nodes: [pve1]}}
networks: [{{bridge: vmbr0, address: 10.0.0.11/16}}]
""",
    "app": f"""{_VM}
placement: {{nodes: [pve2]}}
networks: [{{bridge: vmbr0, address: 10.0.0.12/16}}]
""",
    "files": f"""{_ANY}{_BACKUP}
type: container
source: {{archive: '{ARCHIVES[0]}'}}
container: {{unprivileged: true}}
rootfs: {{storage: nas, size: 3GiB}}
placement: {{nodes: [pve2]}}
""",
}
NAMES, VMS = tuple(_SERVICES), ("db", "app")
ADOPTED_VMS = (adopted.WITH_AGENT, adopted.WITHOUT_AGENT)
ADOPTED = (*ADOPTED_VMS, adopted.CONTAINER)
"""The guests that the word ``adopted`` adds."""
ALL_NAMES, ALL_VMS = (*NAMES, *ADOPTED), (*VMS, *ADOPTED_VMS)
_AFTER_IMPORT = (
    "set changes.impact {reboot: do, downtime: do}"
    " & set rollback {mode: auto, watch: 3m, disks: true}"
)
VARIANTS = {
    "stated": {adopted.WITHOUT_AGENT: adopted.STATED_ADDRESS},
    "ask": dict.fromkeys(NAMES, "set changes.byHand ask"),
    "approvals": dict.fromkeys(ALL_NAMES, "set changes.impact {reboot: ask, downtime: ask}"),
    "on-boot": dict.fromkeys(("db", "files"), "set onBoot true"),
    "heal": dict.fromkeys(VMS, "set health.0.heal {mode: act, restart: true}"),
    "no-disks": dict.fromkeys(ALL_VMS, "set rollback.disks false"),
    "depends": {"app": "set dependsOn [db]"},
    "ordered": {"files": "set startup {order: 1}", "app": "set startup {order: 2}"},
    "ha": {
        "app": "set survive {maxDataLoss: 5m} & remove onBoot"
        " & set placement {nodes: [pve2, pve3], preferred: [pve2]}"
    },
}
"""The words that edit the first manifests."""
_ONLY_PINNED = {
    "window": dict.fromkeys(VMS, "set windows [{name: day, cron: '0 3 * * *', duration: 12h}]")
}

_TEMPLATE = {
    "name": "debian",
    "template": "1",
    "cores": "2",
    "memory": "2048",
    "scsi0": "nas:3,format=qcow2",
    "ide2": "nas:cloudinit",
    "net0": "virtio,bridge=vmbr0",
    "boot": "order=scsi0",
}


@cache
def imported(inherited: tuple[str, ...]) -> Services:
    """Return the manifests of the guests that exist before qlop."""
    if not inherited:
        return {}
    return adopted.imported(Cluster(_spec(inherited), seed=1, now=BEGAN.timestamp()))


def first_manifests(words: Collection[str], inherited: tuple[str, ...]) -> Services:
    services = {name: manifests.parsed(text) for name, text in _SERVICES.items()}
    for name, spec in imported(inherited).items():
        services[name] = manifests.edited(spec, _AFTER_IMPORT)
    for word in words:
        edits = {} if word in {*GRANTS, "adopted"} else (VARIANTS | _ONLY_PINNED)[word]
        for name in edits.keys() & services.keys():
            services[name] = manifests.edited(services[name], edits[name])
    return services


def _texts(services: Services) -> dict[str, str]:
    texts = {name: trees.service(json.dumps(spec), name) for name, spec in services.items()}
    return {"cluster": _CLUSTER, **texts}


@lru_cache(maxsize=256)
def _loaded(texts: tuple[tuple[str, str], ...]) -> Loaded:
    return load(trees.tree(**dict(texts)))


def loaded(services: Services) -> Loaded:
    return _loaded(tuple(_texts(services).items()))


def _spec(inherited: tuple[str, ...]) -> ClusterSpec:
    nas = replace(cluster_spec.NAS, content=(*cluster_spec.NAS.content, "rootdir"))
    spec = ClusterSpec(
        nodes=[NodeSpec(name=one, version="9.2.11") for one in NODES],
        storages=[cluster_spec.LOCAL, nas],
        volumes=[VolumeSpec(volid=ARCHIVES[0])],
        guests=[GuestSpec(vmid=9000, node="pve3", kind="qemu", config=_TEMPLATE)],
        pools=POOLS,
        users=(cluster_spec.root(),),
        timing=replace(Timing().faster(400), push_s=10, replication_round_s=60, ha_factor=1),
    )
    return adopted.joined(spec, inherited) if inherited else spec


def build(words: Collection[str], inherited: tuple[str, ...]) -> Cluster:
    """Return the cluster before qlop has created or adopted its guests."""
    texts = _texts(first_manifests(words, inherited))
    files = {f"{name}.yaml": text for name, text in texts.items()}
    privileges = [GRANTS[word] for word in words if word in GRANTS]
    spec = setup_token.set_up(_spec(inherited), files, privileges)
    return Cluster(spec, seed=1, now=BEGAN.timestamp())
