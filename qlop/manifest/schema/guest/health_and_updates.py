"""The schema of health checks, rollouts and rollbacks."""

from typing import Annotated, Literal

from pydantic import ConfigDict, Field

from qlop.manifest.schema.base import ManifestModel
from qlop.manifest.schema.maintenance_windows import WindowOrName
from qlop.manifest.schema.secrets import Header
from qlop.manifest.schema.values import field_types, value_formats
from qlop.model.guest.protocols import PROTOCOLS, Protocol

MAX_CHECKS = 50
"""Checks of one guest."""
_STATUS_PATTERN = r"^[1-5]\d\d-[1-5]\d\d$"


def statuses(value: object) -> tuple[int, int]:
    """Return the lowest and the highest HTTP status of ``200`` or ``200-399``."""
    if type(value) is int and 100 <= value <= 599:
        return value, value
    if isinstance(value, str):
        low, dash, high = value.partition("-")
        if dash and low.isdecimal() and high.isdecimal() and 100 <= int(low) <= int(high) <= 599:
            return int(low), int(high)
    message = f"{value!r} is not a valid HTTP status"
    raise value_formats.invalid_value("malformed", message, "write 200 or 200-399")


Statuses = Annotated[
    tuple[int, int],
    field_types.Formatted(
        statuses,
        (
            ("type", ("integer", "string")),
            ("pattern", _STATUS_PATTERN),
            ("examples", (200, "200-399")),
        ),
    ),
]
Port = Annotated[int, Field(ge=1, le=65535)]


class Tcp(ManifestModel):
    """A TCP port accepts connections."""

    port: Port = Field(description="The port.")


class Http(ManifestModel):
    """A GET request returns an allowed status. Redirections are not followed."""

    port: Port = Field(description="The port.")
    path: Annotated[str, Field(pattern=r"^/[!-~]*$")] | None = Field(
        None, description="Path, beginning with `/`; `/` by default."
    )
    scheme: Literal["http", "https"] | None = Field(None, description="`http` by default.")
    status: Statuses | None = Field(
        None, description="Expected status codes; `200-399` by default."
    )
    host: field_types.DnsName | None = Field(
        None,
        description="Host name, which a certificate must match; the address by default.",
    )
    headers: list[Header] | None = Field(None, description="Headers of the request.")
    verify: bool | None = Field(
        None, description="Whether an https certificate must be valid; `true` by default."
    )
    contains: Annotated[str, Field(min_length=1, max_length=500)] | None = Field(
        None, description="A text that the first 256 KiB of the page must contain."
    )


_PORTS = ", ".join(f"`{name.value}` {facts.port}" for name, facts in PROTOCOLS.items())


class ProtocolPart(ManifestModel):
    """A server answers the first words of its protocol. This needs no password."""

    name: Protocol = Field(strict=False, description="The protocol.")
    port: Port | None = Field(None, description=f"The port. The defaults are {_PORTS}.")
    host: field_types.DnsName | None = Field(
        None,
        description="`tls`: the name that the certificate must have; the address by default."
        " `dns`: a name that the server must resolve. Without it, each answer passes.",
    )
    verify: bool | None = Field(
        None, description="`tls`: whether the certificate must be valid; `true` by default."
    )


UnitName = Annotated[
    str, field_types.Matching(r"[A-Za-z0-9_@][A-Za-z0-9:_.@\\-]{0,254}", "name of a systemd unit")
]


class Heal(ManifestModel):
    """What qlop does with a guest if this check has failed.

    qlop tries `restartUnit`, `restart` and `reset` in this order, as far as you have set them. It
    takes a step only if the step before has not helped.
    """

    mode: Annotated[Literal["report", "act"], field_types.ReportWas("observe")] | None = Field(
        None,
        description="`report` (the default): qlop only records what it would have done, see"
        " `qlop healing`. `act`: qlop does it.",
    )
    restart_unit: UnitName | None = Field(
        None,
        description="Restart this systemd unit in the guest (`tomcat9.service`), through the guest"
        " agent or, without one, over SSH.",
    )
    restart: Literal[True] | None = Field(
        None, description="Shut the guest down and start it again."
    )
    reset: Literal[True] | None = Field(
        None,
        description="VM: reset the guest, if it has written nothing to its disks and sent nothing"
        " over the network for two minutes.",
    )
    not_during: list[WindowOrName] | None = Field(
        None,
        description="Times in which qlop does not heal the guest. Write names from the"
        " cluster's `policy.windows`, or define windows here.",
    )


_Text = Annotated[str, Field(max_length=2000)]
_Words = Annotated[list[_Text], Field(min_length=1, max_length=50)]


class Check(ManifestModel):
    """A health check. Write exactly one of `running`, `agent`, `tcp`, `protocol`, `http`, `command` and `query`."""

    model_config = ConfigDict(json_schema_extra={"minProperties": 1})

    running: Literal[True] | None = Field(
        None, description="The check passes while PVE reports that the guest is running."
    )
    agent: Literal[True] | None = Field(
        None,
        description="VM: the guest agent answers. This check is slower than the others, because"
        " it goes through the API of PVE.",
    )
    tcp: Tcp | None = Field(None, description="The guest accepts a TCP connection.")
    protocol: Annotated[ProtocolPart, field_types.Shorthand("name")] | None = Field(
        None, description="The guest answers in a protocol, such as `protocol: postgres`."
    )
    http: Http | None = Field(None, description="The guest answers an HTTP request.")
    command: Annotated[_Words, field_types.Shorthand()] | None = Field(
        None,
        description="A line for `sh`, or a list with a program and its arguments. The check"
        " passes if the command ends with status 0. In a VM, the command runs as root, through"
        " the guest agent. In a container it runs over SSH.",
    )
    query: _Text | None = Field(
        None,
        description="An SQL query, such as `SELECT 1`. The check passes if the database server"
        " runs it without an error. qlop logs in over SSH, and uses the database client that"
        " the guest has, or the client of the service's DatabaseDump.",
    )
    interval: field_types.Seconds | None = Field(
        None,
        description="The time between two checks; 10s by default, 30s for `command` and `query`.",
    )
    timeout: field_types.Seconds | None = Field(
        None, description="How long an answer may take; 5s by default."
    )
    failures: int | None = Field(
        None,
        ge=1,
        le=100,
        description="How many attempts in a row must fail before qlop reports the check as"
        " failed; 3 by default.",
    )
    successes: int | None = Field(
        None,
        ge=1,
        le=100,
        description="How many attempts in a row must succeed before qlop reports the check as"
        " passing again; 1 by default.",
    )
    start_period: field_types.Seconds | None = Field(
        None,
        description="How long qlop ignores failures after a start or a change of the guest; 60s"
        " by default.",
    )
    card: (
        Annotated[str, field_types.Matching(r"net\d{1,2}", "network card, such as net1")] | None
    ) = Field(
        None,
        description="`tcp`, `protocol` and `http`: the network card whose address is checked,"
        " such as `net1`. By default, qlop checks the first address of the guest.",
    )
    report_only: bool | None = Field(
        None,
        description="`tcp`, `protocol` and `http`: with `true`, a failure causes no healing or"
        " rollback, holds no start, and uses no budget. Restore tests, rollouts, snapshots and"
        " commands still ask the check.",
    )
    heal: Heal | None = Field(
        None,
        description="What qlop does if the check has failed. By default it only reports the guest.",
    )


class Update(ManifestModel):
    """How changes are rolled out to the guests of a service, in the order of their numbers.

    A step begins when the guests of the previous step are healthy and match their manifests.
    Changes without impact (tags, notes) are made on all guests at once.
    """

    order: Literal["stop-first", "start-first"] | None = Field(
        None,
        description="How a guest is replaced by a new one. `stop-first` (the default): the old"
        " guest is stopped before the new one starts. `start-first`: the new guest is running"
        " and healthy before the old one is stopped. `start-first` is not possible if both"
        " guests would share a fixed address or MAC, a `vmid` or a persistent disk.",
    )
    canary: int | None = Field(
        None,
        ge=0,
        le=1000,
        description="Number of guests that are changed first, alone; 0 by default, at least 1"
        " with `source.clone.follow`.",
    )
    pause_after_canary: field_types.Seconds | None = Field(
        None,
        description="How long qlop waits after the `canary` guests, before it changes the"
        " others; 0s by default.",
    )
    batch_size: int | None = Field(
        None,
        ge=1,
        le=1000,
        description="How many of the remaining guests are changed at the same time; 1 by default.",
    )
    max_unavailable: int | None = Field(
        None,
        ge=0,
        description="How many guests of the service may be down at the same time. A change"
        " waits if it would exceed this number, whatever the reason why the other guests are"
        " down; 1 by default, `0` for none.",
    )
    progress_deadline: field_types.Seconds | None = Field(
        None,
        description="How long a step may need after its last action to become complete and"
        " healthy; 15m by default. After that time, qlop reports the rollout as stalled,"
        " and stops the interruptions of other services that wait.",
    )
    ready_after: field_types.Seconds | None = Field(
        None,
        description="How long qlop waits after a start before it assumes that a guest without"
        " `health` checks is ready; 60s by default, `0s` to disable.",
    )


class Rollback(ManifestModel):
    """What happens after a change that interrupted a guest and left it unhealthy."""

    mode: Literal["none", "auto"] | None = Field(
        None,
        description="`none` (the default): the change stays. `auto`: qlop takes a snapshot"
        " before the change and watches the guest afterwards. If the guest is not"
        " healthy, its old configuration is restored, and the change is not tried"
        " again until the manifest changes.",
    )
    watch: field_types.Seconds | None = Field(
        None, description="How long the guest is watched; 5m by default."
    )
    disks: bool | None = Field(
        None,
        description="Roll back the disks as well: **all data written since then is lost**."
        " qlop asks first if the guest may have worked after the change. `false` by default.",
    )
    memory: bool | None = Field(
        None, description="VM: include the RAM in the snapshot. `false` by default."
    )
