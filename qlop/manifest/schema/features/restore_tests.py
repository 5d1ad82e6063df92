"""The schema of the test network, and of regular restore tests."""

from typing import Annotated, Literal

from pydantic import Field

from qlop.manifest.schema import schedules
from qlop.manifest.schema.base import ManifestModel
from qlop.manifest.schema.values import field_types, pve_limits


class TestNetwork(ManifestModel):
    """Where qlop runs copies of guests: for restore tests, `qlop restore` and `qlop test-copy`."""

    __test__ = False  # The name does not make this a test of pytest.

    bridge: field_types.Bridge = Field(
        description="A bridge without a physical port and without an address of the node. It must"
        " exist on every node that may run copies."
    )
    storage: field_types.StorageRef = Field(description="Storage for the disks of the copies.")
    vmids: field_types.VmIdRange = Field(
        description="VMIDs that only copies get (`9900-9949`). They must be outside of all other"
        " ranges."
    )
    runner: int = Field(
        ge=pve_limits.VMID_MIN,
        le=pve_limits.VMID_MAX,
        description="VMID of a small VM on this bridge, with the guest agent and `curl`. It runs"
        " the health checks.",
    )
    data_sizes: dict[field_types.Name, field_types.Size] | None = Field(
        None,
        description="For each service with large thin disks, the most data that one of its guests"
        " has (`{archive: 300GiB}`). On a thin `storage`, a copy then needs only this much free"
        " space, instead of the size of its disks. If the data is larger, the copy can fill the"
        " storage.",
    )


class RestoreTestSpec(ManifestModel):
    """Which backups are tested, and when."""

    services: list[field_types.Name] = Field(
        min_length=1, description="Services whose guests are tested, one after another."
    )
    schedule: schedules.ScheduleText = Field(
        description="When the tests begin: `sun 04:00`, `daily` or a cron line, in the `timezone`"
        " of the policy."
    )
    max_restore_time: field_types.Span | None = Field(
        None,
        description="How long it may take until the restored guest works. If it takes longer, the"
        " test fails. Default: `backup.maxRestoreTime` of the service.",
    )
    max_data_loss: field_types.Span | None = Field(
        None,
        description="How old the newest backup may be. If it is older, the test fails. Default:"
        " `backup.maxDataLoss` of the service.",
    )
    measure: list[Literal["reboot", "bad-change"]] | None = Field(
        None,
        description="More recoveries to measure on the copy, after the restore. `reboot`: qlop"
        " reboots the copy. `bad-change`: qlop disconnects the network of the copy, and"
        " connects it again when a health check fails.",
    )


class RestoreProofPart(ManifestModel):
    """Whether a change that could lose data needs a recent restore test of the guest."""

    mode: Annotated[Literal["off", "report", "require"], field_types.ReportWas("warn")] | None = (
        Field(
            None,
            description="`report` (the default): the change is done, with a warning. `require`: the"
            " change waits for a successful restore test. `off`: restore tests don't matter. Restores,"
            " undoing a change and `qlop approve --emergency` never wait.",
        )
    )
    within: field_types.Span | None = Field(
        None, description="How old the restore test may be; 30d by default."
    )


RestoreProof = Annotated[RestoreProofPart, field_types.Shorthand("mode")]
