"""The schema of start order, placement, snapshots and allowed changes."""

from typing import Annotated, Literal

from pydantic import Field

from qlop.manifest.schema.base import ManifestModel, OptionsModel, keys
from qlop.manifest.schema.schedules import Keep, ScheduleText
from qlop.manifest.schema.values import field_types


class Startup(OptionsModel):
    """The order in which guests start and stop with their node."""

    removable = keys("order upDelay downDelay")

    order: int | None = Field(
        None, ge=0, description="Guests with a lower number start earlier and stop later."
    )
    up_delay: field_types.Seconds | None = Field(
        None, description="Pause after the start of this guest, before the next one starts."
    )
    down_delay: field_types.Seconds | None = Field(None, description="Timeout of the shutdown.")


class Placement(ManifestModel):
    """On which nodes the guests run. This applies when a guest is created or has to move."""

    nodes: list[field_types.NodeRef] | None = Field(
        None, min_length=1, description="Allowed nodes; by default every node."
    )
    preferred: list[field_types.NodeRef] | None = Field(
        None, description="Preferred nodes, the best one first."
    )
    spread: bool | None = Field(
        None, description="Place replicas on different nodes if possible (the default)."
    )
    apart_from: list[field_types.Name] | None = Field(
        None, description="Services whose guests must not be on the same node."
    )
    together_with: list[field_types.Name] | None = Field(
        None, description="Services whose guests should be on the same node."
    )


class Snapshots(ManifestModel):
    """The snapshots that each guest has."""

    keep: list[field_types.Snapshot] | None = Field(
        None, description="Names of the snapshots. Missing ones are created."
    )
    prune: bool | None = Field(
        None, description="Delete snapshots that qlop created and that are no longer in `keep`."
    )
    memory: bool | None = Field(None, description="VM: include the memory of a running VM.")
    schedule: ScheduleText | None = Field(
        None,
        description="When further snapshots are taken, without memory. They are named"
        " `qlop-auto-YYYYMMDD-HHMM`.",
    )
    retain: Keep | None = Field(
        None,
        description="How many scheduled snapshots are kept: 24 and 7 days at most; the last 7 by"
        " default.",
    )


class Shutdown(ManifestModel):
    """How a guest is shut down."""

    timeout: field_types.Seconds | None = Field(
        None, description="Timeout of the shutdown; 3m by default."
    )
    then_stop: bool | None = Field(
        None,
        description="After the timeout, stop the guest by force. Otherwise it keeps running,"
        " and qlop asks. In a reboot, PVE stops a container by force after the timeout in any case.",
    )


_WARN = field_types.ReportWas("warn")
Word = Annotated[Literal["do", "window", "ask", "report"], _WARN]
FieldWord = Annotated[Literal["do", "window", "ask", "report", "ignore"], _WARN]


class ImpactPolicy(ManifestModel):
    """The policy for each impact on the users of a guest.

    A stricter policy also applies to all higher impacts: with `hot: ask`, reboots need an approval
    too. `disconnect` is independent of reboots.
    """

    none: Word | None = Field(None, description="No effect on users; `do` by default.")
    hot: Word | None = Field(
        None,
        description="Done while the guest runs, with hardly any effect (a live migration);"
        " `do` by default.",
    )
    reboot: Word | None = Field(
        None,
        description="Requires a reboot; `ask` by default. The change is written right"
        " before that reboot.",
    )
    disconnect: Word | None = Field(
        None,
        description="Users may lose the connection: another bridge, VLAN, MAC or address, a"
        " removed network, or a firewall that is switched on; `ask` by default.",
    )
    downtime: Word | None = Field(
        None, description="The guest is down during the change; `ask` by default."
    )
    data_loss: Annotated[Literal["ask", "report"], _WARN] | None = Field(
        None, description="Stored data is lost; `ask` by default."
    )


class Changes(ManifestModel):
    """Which changes qlop makes, and when.

    `do`: at once. `window`: in a maintenance window. `ask`: after an approval of exactly this
    action (`qlop approve`). `report`: never, but the difference is reported. `ignore`: the value is
    not compared.
    """

    impact: ImpactPolicy | None = Field(None, description="By the impact of the change.")
    fields: dict[str, FieldWord] | None = Field(
        None,
        description="By the field that changes; this has priority over `impact`. Options as"
        " plans name them (`memory`, `net0`, `net0.rate`, `scsi0.size`), and"
        " `power` (starting and stopping; by default a guest is started at once,"
        " and stopping one that was meant to run needs an approval), `placement`"
        " (moving), `pool`, `provision` (playbooks)"
        " and `replace` (creating a new guest in its place).",
    )
    removed: Literal["keep", "restore"] | None = Field(
        None,
        description="What happens if a key is removed from the manifest, as by `git revert`."
        " `restore`: the guest gets the value that it had before the key was added."
        " `keep` (default): the value stays, and qlop names it.",
    )
    by_hand: Literal["ask", "undo"] | None = Field(
        None,
        description="What happens if somebody changes a value of the manifest in PVE, or shuts the"
        " guest down there. `ask`: the change stays until a person keeps it (`qlop import NAME`) or"
        " undoes it (`qlop approve NAME`). `undo` (default): qlop undoes it like any other"
        " difference, and says so.",
    )
    write_ahead: bool | None = Field(
        None,
        description="Write a change that needs a reboot at once, so that a reboot in PVE applies"
        " it. A crash then applies it too, without an approval. Default: `false`, the change is"
        " written right before its reboot.",
    )
