"""A small site with local ZFS: a database in a VM, and two containers that stay apart."""

from collections.abc import Mapping
from dataclasses import asdict, dataclass, replace

from pvesim import cluster_spec
from pvesim.cluster_spec import StorageSpec
from tests.scenarios import setup_token, story
from tests.scenarios.story import Expectation, Story

NODES = ("pve1", "pve2", "pve3")
SERVICES = ("db", "app")
REPLICAS = (("db", 1), ("app", 1), ("app", 2))
DATA_LOSS_MAX_S = 300.0
INTERVAL_S = 30.0
MEMORY_MIB = 1024
"""With any other size, the database is unhealthy."""

_TANK = StorageSpec(
    name="tank", type="zfspool", content=("images", "rootdir"), options={"pool": "tank"}
)
_CLUSTER = f"""\
apiVersion: qlop/v1
kind: Cluster
metadata: {{name: clinic}}
spec:
  nodes: [pve1, pve2, pve3]
  storages: [local, nas, tank]
  vmidRange: 10000-10999
  interval: {INTERVAL_S:.0f}s
"""
_DB = """\
apiVersion: qlop/v1
kind: Service
metadata: {{name: db}}
spec:
  type: vm
  source: {{clone: {{template: debian-12-cloud, storage: tank}}}}
  cpu: {{cores: {cores}}}
  memory: {memory_mib}MiB
  disks: [{{slot: scsi0, size: 3GiB}}]
  networks: [{{bridge: vmbr0, address: 10.0.20.11/24}}]
  cloudInit: {{user: admin}}
  agent: true
  onBoot: true
  changes: {{impact: {{reboot: do}}}}
  health: [{{http: {{port: 8080, path: /health}}, interval: 30s, startPeriod: 60s}}]
  rollback: {{mode: auto, watch: 3m, disks: true}}
  backup: {{schedule: "23:30", storage: nas}}
"""
_APP = """\
apiVersion: qlop/v1
kind: Service
metadata: {{name: app}}
spec:
  type: container
  replicas: 2
  source: {{archive: "local:vztmpl/debian-12-standard_12.7-1_amd64.tar.zst"}}
  cpu: {{cores: {cores}}}
  memory: 512MiB
  rootfs: {{storage: tank, size: 1GiB}}
  networks: [{{bridge: vmbr0, address: dhcp}}]
  onBoot: true
  changes: {{impact: {{reboot: do}}}}
"""
_SURVIVE = f"  survive: {{maxDataLoss: {DATA_LOSS_MAX_S:.0f}s}}\n"


@dataclass(frozen=True, slots=True, kw_only=True)
class Manifests:
    """What people edit."""

    protected: frozenset[str] = frozenset(SERVICES)
    cores: int = 1
    memory_mib: int = MEMORY_MIB

    def texts(self) -> Mapping[str, str]:
        services, sizes = {"db": _DB, "app": _APP}, asdict(self)
        return {"cluster.yaml": _CLUSTER} | {
            f"{name}.yaml": text.format(**sizes) + _SURVIVE * (name in self.protected)
            for name, text in services.items()
        }


def first_day(*, seed: int, is_pve_8: bool) -> Story:
    """Return the site without guests. qlop has the token that its setup prints."""
    spec = cluster_spec.hospital()
    nodes = tuple(replace(one, version="8.4.5") if is_pve_8 else one for one in spec.nodes)
    spec = replace(spec, nodes=nodes, storages=(*spec.storages, _TANK))
    texts = Manifests().texts()
    return replace(
        story.read("node-down-and-back"),
        name="power cuts",
        manifests=texts,
        spec=setup_token.set_up(spec, texts, ["REPLICATION_BEFORE_9"] * is_pve_8),
        token=setup_token.TOKEN,
        converged=False,
        node_ssh=True,
        script=(),
        expect=Expectation(),
        seed=seed,
    )
