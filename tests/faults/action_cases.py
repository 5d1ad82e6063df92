"""One test case for each action that qlop can send, with manifests that cause it."""

import re
from dataclasses import dataclass, replace
from datetime import UTC, datetime

from pvesim.accidents import commands
from qlop.model.action.verb import Verb
from qlop.model.guest.guest import GuestKind
from qlop.model.ids import OrderId, ServiceName, VmId
from qlop.model.orders.orders import Restart
from qlop.model.verdict import Hold
from qlop.ports import Method, PveApi, PveCall
from tests.faults.watched_cluster import CONTAINER_TEMPLATE, VMID, WatchedCluster
from tests.virtual_time import VirtualClock

VM, CT = GuestKind.VM, GuestKind.CONTAINER

_CLUSTER = """\
apiVersion: qlop/v1
kind: Cluster
metadata: {{name: hospital}}
spec:
  nodes: [pve1, pve2, pve3]
  storages: [local, local-lvm, nas]
  vmidRange: 10000-10009
  interval: 15s
  policy: {{prune: {prune}}}
"""
_SERVICE = """\
---
apiVersion: qlop/v1
kind: Service
metadata: {{name: web}}
spec:
  type: {type}
  memory: {memory}
  power: {power}
  onBoot: {on_boot}
  placement: {{preferred: [pve1]{allowed}}}
  changes: {{impact: {{reboot: do, downtime: do}}, fields: {{replace: do}}}}
  shutdown: {{timeout: 30s, thenStop: {then_stop}}}
  snapshots: {{keep: [{snapshots}], prune: true}}
  networks: [{{bridge: vmbr0, address: dhcp}}]
"""
_VM = """\
  source: {{{source}}}
  agent: true
  scsiController: virtio-scsi-single
  disks: [{{slot: scsi0, storage: {storage}, format: qcow2, size: {size}{second}]
  cloudInit: {{storage: nas, user: {user}}}
"""
_CT = """\
  source: {{{source}}}
  rootfs: {{storage: {storage}, size: {size}}}
  container: {{unprivileged: true, features: {{nesting: {nesting}}}}}
"""
_STORAGES = {VM: ("nas", "local-lvm"), CT: ("local-lvm", "nas")}
_ROLLBACK = """\
  rollback: {mode: auto, disks: true, watch: 60s}
  health: [{http: {port: 80}, interval: 5s, timeout: 1s, failures: 2, startPeriod: 20s}]
"""
"""The change is judged as bad before the longer faults end."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ServiceSpec:
    """The fields of the only service in the manifests. The defaults are its normal state."""

    exists: bool = True
    prune: str = "never"
    power: str = "running"
    memory: str = "1GiB"
    size: str = "3GiB"
    user: str = "admin"
    on_boot: bool = True
    pool: str = ""
    allowed: str = ""
    snapshots: str = ""
    nesting: bool = True
    then_stop: bool = True
    second_disk: bool = False
    clone: bool = False
    persistent: bool = False
    with_rollback: bool = False
    is_moved: bool = False
    """The first disk is on another storage."""

    def text(self, kind: GuestKind) -> str:
        """Return the manifests."""
        text = _CLUSTER.format(prune=self.prune)
        if not self.exists:
            return text
        text += _SERVICE.format(
            type="vm" if kind is VM else "container",
            memory=self.memory,
            power=self.power,
            on_boot=str(self.on_boot).lower(),
            allowed=f", nodes: [{self.allowed}]" if self.allowed else "",
            snapshots=self.snapshots,
            then_stop=str(self.then_stop).lower(),
        )
        if self.pool:
            text += f"  pool: {self.pool}\n"
        if self.with_rollback:
            text += _ROLLBACK
        second = "}, {slot: scsi1, storage: nas, size: 1GiB}" if self.second_disk else "}"
        if self.persistent and kind is VM:
            second = "}, {slot: scsi1, storage: nas, size: 1GiB, persistent: true}"
        elif self.persistent:
            mount = "{path: /srv, storage: local-lvm, size: 1GiB, persistent: true}"
            text += f"  mountPoints: [{mount}]\n"
        shape = _VM if kind is VM else _CT
        return text + shape.format(
            source=self._source(kind),
            storage=_STORAGES[kind][self.is_moved],
            size=self.size,
            second=second,
            user=self.user,
            nesting=str(self.nesting).lower(),
        )

    def _source(self, kind: GuestKind) -> str:
        if self.clone:
            template, storage = (9000, "nas") if kind is VM else (CONTAINER_TEMPLATE, "local-lvm")
            return f"clone: {{template: {template}, full: true, storage: {storage}}}"
        if kind is VM:
            return "image: 'local:import/debian-12-genericcloud-amd64.qcow2'"
        return "archive: 'local:vztmpl/debian-12-standard_12.7-1_amd64.tar.zst'"


_NO_GUEST = ServiceSpec(exists=False)
_DEFAULT = ServiceSpec()
_STOPPED = ServiceSpec(power="stopped")


@dataclass(frozen=True, slots=True, kw_only=True)
class ActionCase:
    """An action that qlop sends when the manifests change from ``before`` to ``after``.

    ``route`` is its API call, ``task`` the type of its task (empty: there is none), and
    ``storage`` the storage that needs space.
    """

    name: str
    kind: GuestKind
    verb: Verb
    before: ServiceSpec
    after: ServiceSpec
    route: str
    task: str = ""
    storage: str = ""
    remaining: tuple[int, ...] = (VMID,)
    """The VMIDs of all managed guests at the end."""
    accepted_holds: frozenset[Hold] = frozenset()
    """Reasons for which a guest may be held at the end."""
    orders: tuple[Restart, ...] = ()
    """Orders of people that cause the action."""
    is_approved: bool = False
    """A person approves each request and each offer."""

    @property
    def id(self) -> str:
        """Return the name of the case in test ids."""
        return f"{self.kind.value}-{self.name}"

    @property
    def pattern(self) -> str:
        """Return the shell pattern of the call, for faults."""
        return re.sub(r"[{}]", "?", self.route)


def _for_both_kinds(
    verb: Verb, before: ServiceSpec, after: ServiceSpec, call: str, tasks: tuple[str, str]
) -> tuple[ActionCase, ...]:
    return tuple(
        ActionCase(
            name=verb.value,
            kind=kind,
            verb=verb,
            before=before,
            after=after,
            route=call.replace("KIND", kind.value),
            task=task,
            storage="nas" if kind is VM else "local-lvm",
        )
        for kind, task in zip((VM, CT), tasks, strict=True)
    )


_ON = "/nodes/{node}/KIND/{vmid}"


def all_cases() -> tuple[ActionCase, ...]:
    """Return all cases, for both kinds of guests if PVE supports the action."""
    return (
        *_for_both_kinds(
            Verb.CREATE,
            _NO_GUEST,
            ServiceSpec(),
            "POST /nodes/{node}/KIND",
            ("qmcreate", "vzcreate"),
        ),
        *_for_both_kinds(
            Verb.CLONE,
            _NO_GUEST,
            ServiceSpec(clone=True, size="4GiB"),
            f"POST {_ON}/clone",
            ("qmclone", "vzclone"),
        ),
        *_for_both_kinds(
            Verb.CONFIGURE, _DEFAULT, ServiceSpec(on_boot=False), f"PUT {_ON}/config", ("", "")
        ),
        ActionCase(
            name="configure-with-a-disk",
            kind=VM,
            verb=Verb.CONFIGURE,
            before=_STOPPED,
            after=ServiceSpec(power="stopped", second_disk=True),
            route="POST /nodes/{node}/qemu/{vmid}/config",
            task="qmconfig",
            storage="nas",
        ),
        *_for_both_kinds(
            Verb.RESIZE, _DEFAULT, ServiceSpec(size="4GiB"), f"PUT {_ON}/resize", ("resize",) * 2
        ),
        ActionCase(
            name="regenerate",
            kind=VM,
            verb=Verb.REGENERATE,
            before=_DEFAULT,
            after=ServiceSpec(user="nurse"),
            route="PUT /nodes/{node}/qemu/{vmid}/cloudinit",
        ),
        *_for_both_kinds(
            Verb.ASSIGN_POOL, _DEFAULT, ServiceSpec(pool="ward"), "PUT /pools", ("", "")
        ),
        *_for_both_kinds(
            Verb.START, _STOPPED, _DEFAULT, f"POST {_ON}/status/start", ("qmstart", "vzstart")
        ),
        ActionCase(
            name="resume",
            kind=VM,
            verb=Verb.RESUME,
            before=_DEFAULT,
            after=_DEFAULT,
            route="POST /nodes/{node}/qemu/{vmid}/status/resume",
            task="qmresume",
        ),
        *_for_both_kinds(
            Verb.SHUTDOWN,
            _DEFAULT,
            _STOPPED,
            f"POST {_ON}/status/shutdown",
            ("qmshutdown", "vzshutdown"),
        ),
        ActionCase(
            name="reboot",
            kind=VM,
            verb=Verb.REBOOT,
            before=_DEFAULT,
            after=ServiceSpec(memory="2GiB"),
            route="POST /nodes/{node}/qemu/{vmid}/status/reboot",
            task="qmreboot",
        ),
        ActionCase(
            name="reboot",
            kind=CT,
            verb=Verb.REBOOT,
            before=_DEFAULT,
            after=ServiceSpec(nesting=False),
            route="POST /nodes/{node}/lxc/{vmid}/status/reboot",
            task="vzreboot",
        ),
        *(
            ActionCase(
                name=f"{call}-of-reboot",
                kind=CT,
                verb=Verb.REBOOT,
                before=ServiceSpec(then_stop=False),
                after=ServiceSpec(then_stop=False, nesting=False),
                route=f"POST /nodes/{{node}}/lxc/{{vmid}}/status/{call}",
                task=f"vz{call}",
            )
            for call in ("shutdown", "start")
        ),
        *_for_both_kinds(
            Verb.MIGRATE,
            _DEFAULT,
            ServiceSpec(allowed="pve2"),
            f"POST {_ON}/migrate",
            ("qmigrate", "vzmigrate"),
        ),
        *_for_both_kinds(
            Verb.SNAPSHOT,
            _DEFAULT,
            ServiceSpec(snapshots="good"),
            f"POST {_ON}/snapshot",
            ("qmsnapshot", "vzsnapshot"),
        ),
        *_for_both_kinds(
            Verb.DELETE_SNAPSHOT,
            ServiceSpec(snapshots="old"),
            _DEFAULT,
            f"DELETE {_ON}/snapshot/{{snapname}}",
            ("qmdelsnapshot", "vzdelsnapshot"),
        ),
        *_for_both_kinds(
            Verb.DESTROY,
            _STOPPED,
            ServiceSpec(exists=False, prune="{mode: destroy, grace: 5s, backup: notNeeded}"),
            f"DELETE {_ON}",
            ("qmdestroy", "vzdestroy"),
        ),
        *(
            replace(one, remaining=(VMID, VMID + 1), accepted_holds=frozenset({Hold.ORPHANED}))
            for one in _replacements()
        ),
        *(replace(one, accepted_holds=frozenset({Hold.REVISION_BAD})) for one in _rollbacks()),
    )


def ordered_cases() -> tuple[ActionCase, ...]:
    """Return the cases of actions that a person orders."""
    restarts = _for_both_kinds(
        Verb.RESTART, _DEFAULT, _DEFAULT, f"POST {_ON}/status/reboot", ("qmreboot", "vzreboot")
    )
    gentle = ActionCase(
        name="shutdown-of-restart",
        kind=CT,
        verb=Verb.RESTART,
        before=ServiceSpec(then_stop=False),
        after=ServiceSpec(then_stop=False),
        route="POST /nodes/{node}/lxc/{vmid}/status/shutdown",
        task="vzshutdown",
    )
    reset = ActionCase(
        name="reset",
        kind=VM,
        verb=Verb.RESET,
        before=_DEFAULT,
        after=_DEFAULT,
        route="POST /nodes/{node}/qemu/{vmid}/status/reset",
        task="qmreset",
    )
    return (
        *(replace(one, orders=(_restart(is_reset=False),)) for one in (*restarts, gentle)),
        replace(reset, orders=(_restart(is_reset=True),)),
    )


def approved_cases() -> tuple[ActionCase, ...]:
    """Return the cases of actions that always need an approval."""
    moved = ServiceSpec(is_moved=True)
    calls = (
        (VM, Verb.MOVE_DISK, f"POST {_ON}/move_disk", "qmmove"),
        (CT, Verb.MOVE_DISK, f"POST {_ON}/move_volume", "move_volume"),
        (VM, Verb.DELETE_OLD_DISK, f"POST {_ON}/config", "qmconfig"),
        (CT, Verb.DELETE_OLD_DISK, f"PUT {_ON}/config", ""),
    )
    return tuple(
        ActionCase(
            name=verb.value,
            kind=kind,
            verb=verb,
            before=_DEFAULT,
            after=moved,
            route=call.replace("KIND", kind.value),
            task=task,
            storage=_STORAGES[kind][True],
            is_approved=True,
        )
        for kind, verb, call, task in calls
    )


def _restart(*, is_reset: bool) -> Restart:
    began = datetime(2020, 1, 1, tzinfo=UTC)
    return Restart(
        id=OrderId("r1"),
        at=began,
        by="ani",
        reason="",
        until=datetime(2100, 1, 1, tzinfo=UTC),
        service=ServiceName("web"),
        index=1,
        vmid=VmId(VMID),
        reset=is_reset,
    )


def _replacements() -> tuple[ActionCase, ...]:
    """Return the actions that only occur in a replacement."""
    before, after = ServiceSpec(persistent=True), ServiceSpec(persistent=True, clone=True)
    tasks = {VM: ("move_disk", "qmmove"), CT: ("move_volume", "move_volume")}
    return (
        *_for_both_kinds(Verb.REPLACE, before, after, f"PUT {_ON}/config", ("", "")),
        *(
            ActionCase(
                name=Verb.HAND_OVER.value,
                kind=kind,
                verb=Verb.HAND_OVER,
                before=before,
                after=after,
                route=f"POST {_ON.replace('KIND', kind.value)}/{call}",
                task=task,
            )
            for kind, (call, task) in tasks.items()
        ),
    )


def _rollbacks() -> tuple[ActionCase, ...]:
    """Return the rollback after a change that makes a guest unhealthy (see ``prepare``)."""
    before, worse = (
        ServiceSpec(with_rollback=True),
        {VM: {"memory": "2GiB"}, CT: {"nesting": False}},
    )
    tasks = ("qmrollback", "vzrollback")
    call = f"POST {_ON}/snapshot/{{snapname}}/rollback"
    return tuple(
        replace(one, after=replace(before, **worse[one.kind]))  # type: ignore[arg-type]  # fields
        for one in _for_both_kinds(Verb.ROLLBACK, before, before, call, tasks)
    )


_NEEDED = {VM: "memory=1024", CT: "features=nesting=1"}


async def prepare(case: ActionCase, api: PveApi, cluster: WatchedCluster) -> None:
    """Do the preparations that a manifest can't express."""
    if case.verb is Verb.RESUME:
        await api.call(
            PveCall(
                method=Method.POST,
                route="/nodes/{node}/qemu/{vmid}/status/suspend",
                at={"node": "pve1", "vmid": VMID},
            )
        )
    if case.verb is Verb.ROLLBACK:
        needed = f"guest {VMID} app needs {_NEEDED[case.kind]}"
        commands.do(cluster, needed, VirtualClock().now().timestamp())
