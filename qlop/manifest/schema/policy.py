"""The schema of ``policy`` in the Cluster document."""

from typing import Annotated, Literal

from pydantic import Field

from qlop.manifest.schema.base import ManifestModel
from qlop.manifest.schema.features import restore_tests
from qlop.manifest.schema.features.drain import RebalancePart
from qlop.manifest.schema.maintenance_windows import Blackout, Window
from qlop.manifest.schema.values import field_types


class FuseLimit(ManifestModel):
    """A separate limit for one type of change: `guests` or `share`, whichever is more."""

    guests: int | None = Field(None, ge=0, description="Number of guests; 0 by default.")
    share: field_types.ShareOfWhole | None = Field(
        None, description="Share of all managed guests; 0% by default."
    )


class LostServices(ManifestModel):
    """How many services may be removed from the manifests at once."""

    services: int | None = Field(None, ge=0, description="Number of services; 3 by default.")
    share: field_types.ShareOfWhole | None = Field(
        None, description="Share of all managed services; 20% by default."
    )


class FusePart(ManifestModel):
    """A fuse protects you from a mistake that hits many guests at once.

    By default, the limit is 3 guests or 10% of the managed guests, whichever is more. If one plan
    would destroy, stop, reboot, disconnect or migrate more guests, qlop holds the whole plan until
    a person allows it with `qlop approve`.
    """

    guests: int | None = Field(None, ge=0, description="Number of guests; 3 by default.")
    share: field_types.ShareOfWhole | None = Field(
        None, description="Share of all managed guests; 10% by default."
    )
    destroy: FuseLimit | None = Field(
        None, description="A separate limit for guests that are destroyed."
    )
    stop: FuseLimit | None = Field(
        None, description="A separate limit for guests that are shut down."
    )
    reboot: FuseLimit | None = Field(
        None, description="A separate limit for guests that are rebooted."
    )
    move: FuseLimit | None = Field(
        None, description="A separate limit for guests that are migrated with an interruption."
    )
    disconnect: FuseLimit | None = Field(
        None,
        description="A separate limit for running guests that get another bridge, VLAN, MAC or"
        " address, or firewall rules that need an approval.",
    )
    lost_services: LostServices | None = Field(
        None,
        description="A limit for services that were removed from the manifests while their"
        " guests still exist.",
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

    A change waits if it would interrupt more guests. Each service also has its own budget,
    `update.maxUnavailable`. Starting a guest is always allowed.
    """

    node: int | None = Field(None, ge=1, description="On each node; no limit by default.")
    cluster: int | None = Field(
        None,
        ge=1,
        description="In the whole cluster. Without it, changes interrupt one service at a time.",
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
        " Until then, you can bring the guest back with `qlop keep`, or by putting its manifest"
        " back.",
    )
    backup: Literal["required", "notNeeded"] | None = Field(
        None,
        description="`required` (the default): qlop destroys a guest only if it has a backup"
        " that was made after its shutdown. On a storage that verifies backups, the backup must"
        " also be verified. `notNeeded`: it is destroyed without such a backup. In both cases, qlop"
        " first protects the last backup of a removed guest.",
    )
    settle: field_types.Span | None = Field(
        None,
        description="How long a guest must be missing from the manifests before qlop begins to"
        " remove it, from 2m to 7d; 2m by default. Until then the guest is left as it is.",
    )
    services: dict[field_types.Name, Literal["never", "stop", "destroy"]] | None = Field(
        None,
        description="The `mode` for single services (`{simrs-db: never}`). The mode is set"
        " here, so that it still applies when the manifest of the service is gone.",
    )
    surplus_replicas: dict[field_types.Name, Literal["never", "stop", "destroy"]] | None = Field(
        None,
        description="The `mode` for the guests that you remove by lowering `replicas`"
        " (`{web: stop}`). It overrides `services`, and has no effect without the manifest of"
        " the service.",
    )


class PolicyPart(ManifestModel):
    """Policies that apply to all services."""

    prune: Annotated[PrunePart, field_types.Shorthand("mode")] | None = Field(
        None,
        description="What happens to guests that were removed from the manifests. `prune:"
        " stop` is short for `prune: {mode: stop}`.",
    )
    fuse: FusePart | None = Field(None, description="Limits against accidental mass changes.")
    limits: LimitsPart | None = Field(
        None, description="How many actions may run at the same time."
    )
    budget: BudgetPart | None = Field(
        None, description="How many guests may be down at the same time."
    )
    memory_reserve: field_types.ShareOfWhole | None = Field(
        None,
        description="The share of a node's memory that qlop does not give to guests; 10% by default.",
    )
    memory_overcommit: field_types.Share | None = Field(
        None,
        description="How much memory the guests of a node may have together, as a share of the"
        " node's memory; 100% by default.",
    )
    storage_reserve: field_types.ShareOfWhole | None = Field(
        None, description="The share of each storage that qlop keeps free; 5% by default."
    )
    restore_test: restore_tests.RestoreProof | None = Field(
        None,
        description="Whether a change that could lose data needs a recent restore test."
        " `restoreTest: require` is short for `restoreTest: {mode: require}`.",
    )
    mount_points: Literal["warn", "ask"] | None = Field(
        None,
        description="A new mount point, or a new path of one, [hides files](changes.md#mount-points)"
        " of a container that has run. `ask`, the default: each one needs an approval. `warn`: only"
        " system folders need one.",
    )
    rebalance: RebalancePart | None = Field(
        None,
        description="When VMs move from full nodes to emptier ones. See"
        " [placement](nodes.md#room-and-rebalancing).",
    )
    backoff: BackoffPart | None = Field(None, description="Pauses after failed actions.")
    timezone: field_types.Zone | None = Field(
        None,
        description="Time zone for windows, black-outs and messages; `UTC` by default.",
    )
    blackouts: list[Blackout] | None = Field(
        None, description="Days on which no maintenance window opens."
    )
    windows: list[Window] | None = Field(None, description="Maintenance windows for the services.")
