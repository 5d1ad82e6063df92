"""Define the kinds of document."""

from typing import Annotated, Literal

from pydantic import Field

from qlop.manifest.schema import database_dump, restore_tests
from qlop.manifest.schema.base import ManifestModel
from qlop.manifest.schema.cluster import cluster_objects
from qlop.manifest.schema.cluster.inventory import NodeHardware
from qlop.manifest.schema.cluster.rebalance import RebalancePart
from qlop.manifest.schema.guest import (
    backups,
    guest_files,
    hardware,
    health_and_updates,
    lifecycle,
)
from qlop.manifest.schema.guest.exporters import Exporter
from qlop.manifest.schema.load_tests.load_test import LoadTest
from qlop.manifest.schema.software.provision import OsUpdates, Provision
from qlop.manifest.schema.traffic.access import AccessPart, AllowFrom, NamedNetwork
from qlop.manifest.schema.traffic.balancer import BalancerSettings, Publish
from qlop.manifest.schema.traffic.vpn import VpnSettings
from qlop.manifest.schema.values import field_types, pve_limits
from qlop.manifest.schema.windows import Blackout, Window, WindowOrName

API_VERSION = "qlop/v1"
MAX_REPLICAS = 1000
DEFAULT_VMID_RANGE = (10_000, 19_999)

GuestType = Literal["vm", "container"]


class GuestSpec(ManifestModel):
    """All settings of a guest. Settings without a value are not changed in PVE."""

    type: GuestType | None = Field(None, description="A virtual machine or an LXC container.")
    source: hardware.Source | None = Field(None, description="Where a new guest comes from.")
    vmid_range: field_types.VmIdRange | None = Field(
        None, description="VMIDs for new guests; by default the cluster's `vmidRange`."
    )
    power: Literal["running", "stopped"] | None = Field(
        None, description="Whether the guest should run; `running` by default."
    )
    when_missing: Literal["hold", "recreate"] | None = Field(
        None,
        description="What to do if a guest has run and no longer exists, because somebody"
        " deleted it. `hold` (the default): create nothing, and show how to"
        " restore it. `recreate`: create an empty one; only for services whose"
        " guests have no data.",
    )
    cpu: hardware.Cpu | None = Field(None, description="The processor.")
    memory: field_types.Memory | None = Field(
        None, description="Memory. Required, because it is needed to choose a node."
    )
    balloon: field_types.SizeOrZero | None = Field(
        None,
        description="VM: the memory that the VM keeps when the node runs short; `0B` disables"
        " the balloon device.",
    )
    swap: field_types.SizeOrZero | None = Field(None, description="Container: swap space.")
    machine: field_types.Machine | None = Field(None, description="VM: machine type (`q35`).")
    bios: pve_limits.Bios | None = Field(None, description="VM: firmware.")
    efi_disk: hardware.EfiDisk | None = Field(None, description="VM: disk for the UEFI variables.")
    tpm: hardware.Tpm | None = Field(None, description="VM: a trusted platform module.")
    os_type: pve_limits.GuestOs | None = Field(
        None,
        description="Operating system: `l26` (Linux) or `win11` for a VM; for a container its"
        " distribution, which PVE detects.",
    )
    scsi_controller: pve_limits.ScsiController | None = Field(
        None,
        description="VM: controller of the scsi disks; `virtio-scsi-single` is the best choice.",
    )
    disks: list[hardware.Disk] | None = Field(
        None, description="VM: disks. Other disks of the VM stay unchanged."
    )
    rootfs: hardware.RootFs | None = Field(None, description="Container: root file system.")
    mount_points: list[hardware.MountPoint] | None = Field(
        None,
        description="Container: additional volumes. Other volumes of the container stay"
        " unchanged.",
    )
    networks: list[hardware.Network] | None = Field(
        None,
        description="All network interfaces: others are removed. Without this key they stay"
        " unchanged.",
    )
    allow_from: AllowFrom | None = Field(
        None, description="Who may reach the guests. See [access](access.md)."
    )
    access: AccessPart | None = Field(None, description="The mode and the probes of `allowFrom`.")
    dns: hardware.Dns | None = Field(None, description="Name resolution.")
    cloud_init: hardware.CloudInit | None = Field(None, description="VM: cloud-init settings.")
    container: hardware.Container | None = Field(
        None, description="Settings that only containers have."
    )
    agent: hardware.AgentField | None = Field(None, description="VM: the QEMU guest agent.")
    boot_order: list[field_types.BootDevice] | None = Field(
        None, min_length=1, description="VM: boot devices, in this order (`[scsi0, net0]`)."
    )
    display: hardware.DisplayPart | None = Field(None, description="VM: the graphics card.")
    serial_ports: list[field_types.SerialPort] | None = Field(
        None,
        max_length=pve_limits.SERIAL_PORTS,
        description="VM: serial ports: `socket`, or a device of the node.",
    )
    rng: hardware.Rng | None = Field(None, description="VM: a source of randomness.")
    watchdog: hardware.Watchdog | None = Field(None, description="VM: a watchdog device.")
    hotplug: list[pve_limits.Hotplug] | None = Field(
        None, description="VM: what PVE may change while the VM runs; `[]` is nothing."
    )
    tablet: bool | None = Field(
        None, description="VM: a tablet device, for an exact mouse pointer in the console."
    )
    kvm: bool | None = Field(None, description="VM: hardware virtualization; on by default.")
    hook_script: field_types.Volume | None = Field(
        None,
        description="A snippet that PVE runs when the guest starts and stops. PVE allows this"
        " setting to root@pam only, not to API tokens; an existing value may be"
        " written here.",
    )
    on_boot: bool | None = Field(None, description="Start the guest when its node boots.")
    startup: lifecycle.Startup | None = Field(None, description="Boot order and delays.")
    tags: list[field_types.Tag] | None = Field(
        None,
        description="Tags in PVE. The tag `qlop` is always added, except for a guest with"
        " `source: {existing: true}` and no tags.",
    )
    description: field_types.Description | None = Field(
        None,
        description="Notes in PVE. `{index}`, `{name}` and `{service}` are replaced.",
    )
    pool: field_types.PoolRef | None = Field(None, description="Resource pool, which must exist.")
    protection: bool | None = Field(
        None, description="Protection flag of PVE: the guest and its disks can't be removed."
    )
    placement: lifecycle.Placement | None = Field(
        None, description="On which nodes the guests run."
    )
    snapshots: lifecycle.Snapshots | None = Field(None, description="Snapshots of the guest.")
    load_test: LoadTest | None = Field(
        None, description="A test that changes must pass. See [load tests](load-tests.md)."
    )
    backup: backups.Backup | None = Field(
        None, description="Regular backups of the guests. See [backups](backups.md)."
    )
    files: list[guest_files.GuestFile] | None = Field(
        None, description="Configuration files in the VMs. See [files](files.md)."
    )
    provision: Provision | None = Field(
        None, description="Playbooks or a script for the guests. See [software](software.md)."
    )
    os_updates: OsUpdates | None = Field(None, description="Regular updates of packages.")
    shutdown: lifecycle.Shutdown | None = Field(None, description="How the guest is shut down.")
    changes: lifecycle.Changes | None = Field(
        None, description="Which changes are allowed, and when."
    )
    windows: list[WindowOrName] | None = Field(
        None,
        description="Maintenance windows for changes that wait for one: names from the"
        " cluster's `policy.windows`, or windows of its own. By default all of"
        " the cluster's.",
    )
    update: health_and_updates.Update | None = Field(
        None, description="How changes are rolled out to the guests of the service."
    )
    health: list[health_and_updates.Check] | None = Field(
        None,
        max_length=10,
        description="Health checks. Without checks a running guest counts as healthy, after"
        " `update.readyAfter`. See [health](health.md).",
    )
    exporters: list[Exporter] | None = Field(
        None,
        max_length=10,
        description="Programs in the guest that Prometheus scrapes. See [monitoring](monitoring.md).",
    )
    rollback: health_and_updates.Rollback | None = Field(
        None, description="What happens if a change leaves a guest unhealthy."
    )
    depends_on: list[field_types.Name] | None = Field(
        None,
        description="Services that this one depends on: they start before it and stop after"
        " it. Changes wait until they are healthy and match their manifests.",
    )


class ServiceSpec(GuestSpec):
    """The guests of the service and their number."""

    profiles: list[field_types.Name] | None = Field(
        None,
        description="Profiles to inherit from. A later one overrides an earlier one, the"
        " service overrides all. Mappings are merged, lists are replaced.",
    )
    replicas: int | None = Field(
        None,
        ge=1,
        le=MAX_REPLICAS,
        description="Number of guests: `name-1`, `name-2` and so on. Without this key there"
        " is one, called `name`.",
    )
    vmid: int | None = Field(
        None,
        ge=pve_limits.VMID_MIN,
        le=pve_limits.VMID_MAX,
        description="VMID; with `replicas` that of the first guest, the others follow. By"
        " default the lowest free one of the range.",
    )
    publish: Publish | None = Field(None, description="Offer the service through a load balancer.")
    guest_name: field_types.GuestName | None = Field(
        None,
        description="Name in PVE, if it differs from the service (`Web01.example.org`)."
        " `{index}`, `{name}` and `{service}` are replaced.",
    )


class FuseLimit(ManifestModel):
    """A separate limit for this type of change."""

    guests: int | None = Field(None, ge=0, description="Number of guests; 0 by default.")
    share: field_types.ShareOfWhole | None = Field(
        None, description="Share of all guests of qlop; 0% by default."
    )


class LostServices(ManifestModel):
    """How many services may be removed from the manifests at once."""

    services: int | None = Field(None, ge=0, description="Number of services; 3 by default.")
    share: field_types.ShareOfWhole | None = Field(
        None, description="Share of all services of qlop; 20% by default."
    )


class FusePart(ManifestModel):
    """Limits for one plan.

    If it would destroy, stop, reboot, disconnect or migrate more guests, the whole plan is held
    until a person acknowledges it (`qlop acknowledge`). The larger of ``guests`` and ``share``
    counts.
    """

    guests: int | None = Field(None, ge=0, description="Number of guests; 3 by default.")
    share: field_types.ShareOfWhole | None = Field(
        None, description="Share of all guests of qlop; 10% by default."
    )
    destroy: FuseLimit | None = Field(
        None, description="A separate limit for guests that are destroyed."
    )
    stop: FuseLimit | None = Field(None, description="The same for guests that are shut down.")
    reboot: FuseLimit | None = Field(None, description="The same for guests that are rebooted.")
    move: FuseLimit | None = Field(
        None, description="The same for guests that are migrated with an interruption."
    )
    disconnect: FuseLimit | None = Field(
        None,
        description="The same for running guests that get another bridge, VLAN, MAC or address.",
    )
    lost_services: LostServices | None = Field(
        None, description="Services with managed guests that are no longer in any manifest."
    )


class LimitsPart(ManifestModel):
    """How many actions may run at the same time."""

    cluster: int | None = Field(
        None, ge=1, le=1000, description="In the whole cluster; 24 by default."
    )
    node: int | None = Field(None, ge=1, le=1000, description="On a node; 6 by default.")
    node_migrations: int | None = Field(
        None, ge=1, le=100, description="Migrations from or to a node; 2 by default."
    )
    storage_clones: int | None = Field(
        None, ge=1, le=100, description="Clones to a storage; 1 by default."
    )


class BudgetPart(ManifestModel):
    """How many guests may be down at the same time.

    Changes that would exceed this wait. Each service also has its own budget,
    `update.maxUnavailable`. Starting a guest is always allowed.
    """

    node: int | None = Field(None, ge=1, description="On each node; no limit by default.")
    cluster: int | None = Field(
        None, ge=1, description="In the whole cluster; no limit by default."
    )


class BackoffPart(ManifestModel):
    """How long qlop waits after a failed action. The pause doubles with each failure."""

    first: field_types.Span | None = Field(
        None, description="Pause after the first failure; 10s by default."
    )
    max: field_types.Span | None = Field(None, description="Longest pause; 15m by default.")


class PrunePart(ManifestModel):
    """What happens to guests that were removed from the manifests."""

    mode: Literal["never", "stop", "destroy"] | None = Field(
        None,
        description="`never` (the default): the guest stays as it is. `stop`: it is shut down"
        " and kept. `destroy`: it is shut down, kept for `grace`, and then"
        " destroyed **with its disks**.",
    )
    grace: field_types.Span | None = Field(
        None,
        description="How long a stopped guest is kept before it is destroyed; 7d by default."
        " Until then `qlop undelete` or its manifest brings it back.",
    )
    backup: Literal["required", "notNeeded"] | None = Field(
        None,
        description="`required` (the default): a guest is destroyed only if there is a backup"
        " from after it was stopped, verified where the storage does that."
        " `notNeeded`: it is destroyed without a backup.",
    )
    settle: field_types.Span | None = Field(
        None,
        description="How long a guest must be missing from the manifests before the removal"
        " counts, 2m to 7d; 2m by default. Until then the guest is left as it is.",
    )
    services: dict[field_types.Name, Literal["never", "stop", "destroy"]] | None = Field(
        None,
        description="The `mode` for single services (`{simrs-db: never}`). It is set here,"
        " so that it still counts when the manifest of the service is gone.",
    )


class PolicyPart(ManifestModel):
    """Policies that apply to all services."""

    prune: Annotated[PrunePart, field_types.Shorthand("mode")] | None = Field(
        None,
        description="What happens to guests that were removed from the manifests. `prune:"
        " stop` is short for `prune: {mode: stop}`.",
    )
    fuse: FusePart | None = Field(None, description="Limits against accidental mass changes.")
    limits: LimitsPart | None = Field(None, description="Actions at the same time.")
    budget: BudgetPart | None = Field(
        None, description="Guests that may be down at the same time."
    )
    memory_reserve: field_types.ShareOfWhole | None = Field(
        None, description="Share of a node's memory kept free of guests; 10% by default."
    )
    memory_overcommit: field_types.Share | None = Field(
        None,
        description="Share of a node's memory that may be promised to guests; 100% by default.",
    )
    storage_reserve: field_types.ShareOfWhole | None = Field(
        None, description="Share of a storage kept free; 5% by default."
    )
    restore_test: restore_tests.RestoreProof | None = Field(
        None,
        description="Whether a change that could lose data needs a recent restore test."
        " `restoreTest: require` is short for `restoreTest: {mode: require}`.",
    )
    rebalance: RebalancePart | None = Field(None, description="See [placement](placement.md).")
    backoff: BackoffPart | None = Field(None, description="Pauses after failed actions.")
    timezone: field_types.Zone | None = Field(
        None,
        description="Time zone for windows, black-outs and messages; `UTC` by default.",
    )
    blackouts: list[Blackout] | None = Field(
        None, description="Days on which no maintenance window opens."
    )
    windows: list[Window] | None = Field(None, description="Maintenance windows for the services.")


class ClusterSpec(ManifestModel):
    """Expected nodes and storages, policies, and defaults for all services."""

    nodes: Annotated[list[field_types.NodeRef], Field(min_length=1)] = Field(
        description="Nodes of the cluster."
    )
    maintenance: list[field_types.NodeRef] | None = Field(
        None, description="Nodes that qlop drains and keeps empty. See [drain](drain.md)."
    )
    inventory: list[NodeHardware] | None = Field(
        None, description="Hardware of the nodes. See [handbook](handbook.md)."
    )
    storages: list[field_types.StorageRef] | None = Field(
        None,
        description="Storages of the cluster. If set, manifests can't name others.",
    )
    vmid_range: field_types.VmIdRange | None = Field(
        None,
        description="VMIDs that guests get; {}-{} by default.".format(*DEFAULT_VMID_RANGE),
    )
    interval: field_types.Span | None = Field(
        None,
        description="How often qlop checks the cluster if nothing else triggers it, 1s to 2m;"
        " 30s by default.",
    )
    pools: list[cluster_objects.Pool] | None = Field(
        None,
        description="Resource pools that qlop creates and keeps. Other pools are not changed."
        " See [pools](pools.md).",
    )
    networks: list[NamedNetwork] | None = Field(
        None, description="Networks with a name. See [access](access.md)."
    )
    test_network: restore_tests.TestNetwork | None = Field(
        None,
        description="A closed network for copies of guests. See [restore](restore.md).",
    )
    policy: PolicyPart | None = Field(None, description="Policies that apply to all services.")
    defaults: GuestSpec | None = Field(
        None,
        description="Defaults for every service. Settings that a VM or container can't have"
        " are ignored for it.",
    )


class Metadata(ManifestModel):
    """Name and labels of the document."""

    name: field_types.Name = Field(description="Name, unique among documents of the same kind.")
    labels: dict[str, str] | None = Field(None, description="For people and their tools.")
    annotations: dict[str, str] | None = Field(None, description="For people and their tools.")


class Cluster(ManifestModel):
    """Settings of the cluster. There is one document of this kind."""

    api_version: Literal["qlop/v1"] = Field(description="Always `qlop/v1`.")
    kind: Literal["Cluster"] = Field(description="`Cluster`.")
    metadata: Metadata = Field(
        description="Name of the cluster; it is part of the owner mark of every guest."
    )
    spec: ClusterSpec = Field(description="Nodes, storages and policies.")


class Profile(ManifestModel):
    """Settings that several services share."""

    api_version: Literal["qlop/v1"] = Field(description="Always `qlop/v1`.")
    kind: Literal["Profile"] = Field(description="`Profile`.")
    metadata: Metadata = Field(description="Name that services refer to.")
    spec: GuestSpec = Field(description="Settings that the services inherit.")


class Service(ManifestModel):
    """One guest, or several equal ones."""

    api_version: Literal["qlop/v1"] = Field(description="Always `qlop/v1`.")
    kind: Literal["Service"] = Field(description="`Service`.")
    metadata: Metadata = Field(description="Name of the service and of its guests.")
    spec: ServiceSpec = Field(description="Description of the guests.")


class VpnSpec(VpnSettings):
    """The gateway, and who may connect to it."""

    guest: ServiceSpec = Field(description="The VM of the gateway, with Debian 12 or newer.")


class Vpn(ManifestModel):
    """A WireGuard gateway. See [VPN](vpn.md)."""

    api_version: Literal["qlop/v1"] = Field(description="Always `qlop/v1`.")
    kind: Literal["Vpn"] = Field(description="`Vpn`.")
    metadata: Metadata = Field(description="Name of the VPN and of its guest.")
    spec: VpnSpec = Field(description="The gateway and its peers.")


class LoadBalancerSpec(BalancerSettings):
    """The guests of a load balancer, and what they share."""

    guest: ServiceSpec = Field(description="The Debian VMs, with the keys of a service.")


class LoadBalancer(ManifestModel):
    """HAProxy in front of published services. See [load balancer](load-balancer.md)."""

    api_version: Literal["qlop/v1"] = Field(description="Always `qlop/v1`.")
    kind: Literal["LoadBalancer"] = Field(description="`LoadBalancer`.")
    metadata: Metadata = Field(description="Name of the balancer and of its guests.")
    spec: LoadBalancerSpec = Field(description="Its guests, address and certificates.")


class RestoreTest(ManifestModel):
    """Regular tests whether guests can be restored. See [restore](restore.md)."""

    api_version: Literal["qlop/v1"] = Field(description="Always `qlop/v1`.")
    kind: Literal["RestoreTest"] = Field(description="`RestoreTest`.")
    metadata: Metadata = Field(description="Name of the test.")
    spec: restore_tests.RestoreTestSpec = Field(description="What is tested, and when.")


class DatabaseDump(ManifestModel):
    """Regular dumps of the databases in a guest. See [dumps](dumps.md)."""

    api_version: Literal["qlop/v1"] = Field(description="Always `qlop/v1`.")
    kind: Literal["DatabaseDump"] = Field(description="`DatabaseDump`.")
    metadata: Metadata = Field(description="Name of the dumps, for commands and metrics.")
    spec: database_dump.DatabaseDumpSpec = Field(description="What is dumped, when and where to.")


KINDS: dict[str, type[ManifestModel]] = {
    "Cluster": Cluster,
    "Profile": Profile,
    "Service": Service,
    "DatabaseDump": DatabaseDump,
    "RestoreTest": RestoreTest,
    "Vpn": Vpn,
    "LoadBalancer": LoadBalancer,
}
