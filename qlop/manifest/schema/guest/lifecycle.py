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
    memory: bool | None = Field(
        None,
        description="VM: include the memory of a running VM. PVE can't with most PCI devices.",
    )
    schedule: ScheduleText | None = Field(
        None,
        description="When further snapshots are taken, without memory. They are named"
        " `qlop-auto-YYYYMMDD-HHMM`.",
    )
    retain: Keep | None = Field(
        None,
        description="Which scheduled snapshots are kept; the last 7 by default. You can keep at"
        " most 24 snapshots, for at most 7 days.",
    )


class Shutdown(ManifestModel):
    """How a guest is shut down."""

    timeout: field_types.Seconds | None = Field(
        None, description="Timeout of the shutdown; 3m by default."
    )
    then_stop: bool | None = Field(
        None,
        description="After the timeout, stop the guest by force. Without this key, the guest"
        " keeps running, and qlop asks you.",
    )


_WARN = field_types.ReportWas("warn")
Word = Annotated[Literal["do", "window", "ask", "report"], _WARN]
FieldWord = Annotated[Literal["do", "window", "ask", "report", "ignore"], _WARN]


class ImpactPolicy(ManifestModel):
    """The policy for each impact on the users of a guest.

    A stricter policy also applies to all higher impacts: with `hot: ask`, reboots need an approval
    too. The policies for `disconnect` and `reboot` do not affect each other.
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

    With `do`, qlop makes a change at once. With `window`, it waits for a maintenance window, and
    with `ask` for `qlop approve`. With `report`, it never makes the change, but reports the
    difference. With `ignore`, it does not compare the value. For example, `changes: {impact:
    {reboot: window}}` lets all changes that need a reboot wait for a window.
    """

    impact: ImpactPolicy | None = Field(
        None, description="The policy for each impact that a change can have, such as a reboot."
    )
    fields: dict[str, FieldWord] | None = Field(
        None,
        description="The policy for single fields, such as `{memory: window}`. It has priority"
        " over `impact`. A field is an option of PVE (`memory`, `net0`, `net0.rate`,"
        " `scsi0.size`), or one of these words: `power` (starting and stopping), `placement`"
        " (moving to another node), `pool`, `provision` (playbooks) and `replace` (creating a"
        " new guest in place of the old one). By default, qlop starts a guest at once, and asks"
        " before it stops a guest that was meant to run.",
    )
    removed: Literal["keep", "restore"] | None = Field(
        None,
        description="What happens if you remove a key from the manifest, for example with `git"
        " revert`. `restore`: the guest gets the value that it had before the key was added."
        " `keep`: the guest keeps the value, and qlop tells you so. The default is `restore`,"
        " except for [keys that were removed earlier](changes.md#keys-that-were-removed-earlier).",
    )
    by_hand: Literal["keep", "ask", "undo"] | None = Field(
        None,
        description="What happens if somebody uses PVE to change a value that the manifest"
        " sets, or to shut the guest down. `keep`: qlop writes the change into the manifest, if"
        " the setting `keep.write` allows that. It still asks about some changes, such as a"
        " shutdown. `ask`: the change stays until a person keeps it"
        " (`qlop keep NAME`) or undoes it (`qlop undo NAME`). `undo` (default): qlop"
        " undoes the change like any other difference, and reports that it did.",
    )
    write_ahead: bool | None = Field(
        None,
        description="If a change needs a reboot, write it to PVE at once as a pending change,"
        " so that any reboot applies it. A start after a crash then also applies the change,"
        " without an approval. With `false` (the default), qlop writes the change right before"
        " its own reboot.",
    )
