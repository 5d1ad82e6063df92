"""The cases: each key on each kind of guest. A case is one line.

    vm; set cloudInit.userData nas:snippets/a.yaml; set cloudInit.user siti | set cloudInit.user budi

The start and all commits but the last prepare the guest. The last edit of the last commit is
judged. Of its alternatives, the first is taken that is valid and not true already.

After an earlier commit, the guest boots, and the team removes the SSH keys that have left the
manifest. ``unbooted`` before a commit omits both. ``lose the journal`` is a step of its own,
and so is ``without netplan``, which makes the VM an AlmaLinux.
"""

from tests.laws.edits import drawing, manifests
from tests.laws.edits.cluster import ARCHIVES, SNIPPETS
from tests.laws.edits.table import CONTAINER, ROWS, VM
from tests.laws.support.any_guest import KEY

STARTS = {
    "vm": VM,
    "imported-vm": VM,
    "installed-vm": VM,
    "container": CONTAINER,
    "imported-container": CONTAINER,
}
_IMPORTED_DEVICES = {VM: {"usbDevices": [{}]}, CONTAINER: {"container": {"devices": [{}, {}]}}}
"""The lists that only the hand-made guests have, with as many entries."""
OTHER_KEY, THIRD_KEY = (KEY.replace("NluA", f"Nlu{one}") for one in "BC")
UNBOOTED, LOST_JOURNAL = "unbooted ", "lose the journal"
WITHOUT_NETPLAN = "without netplan"

_BACKUP = "set backup {schedule: hourly, storage: nas, keep: {last: 2}}"
_GROWS = "growFilesystems true"
_PATH = "set disks.1.path /srv/data"
_WITHOUT_ROW = {
    VM: (
        _BACKUP,
        "set source {clone: {template: 9001}}",
        "set agent.enabled true & set files [{path: /etc/app.conf, content: new}]",
        f"set disks.1.size 5GiB & set {_GROWS}",
    ),
    CONTAINER: (
        _BACKUP,
        f"set source {{archive: '{ARCHIVES[1]}'}}",
        f"set container.sshKeys [{KEY}]",
        "set container.password {localSecret: db}",
    ),
}
"""Keys that the table of edits does not draw."""

_KEYS = f"set cloudInit.sshKeys [{KEY}]"
_DNS = "set dns.servers [10.0.0.53]"
_USER, _NETWORK, _META = (
    f"set cloudInit.{one}Data {SNIPPETS[0]}" for one in ("user", "network", "meta")
)
_REBOOTS = "set changes.impact.reboot do"
_SEARCH = "set dns.search [a.example]"
_ONE, _TWO = (f"set networks.{one}.address dhcp" for one in (0, 1))
_FIXED = "set networks.0.address 10.0.0.99/16 & remove networks.1.address"
_UNSTATED = "remove networks.0.address & remove networks.1.address"
_THIRD = "networks.2.address"
_CUTS = "set changes.impact.disconnect do"
_WINDOWS = "set osType win11"
_DHCP = (
    *(
        f"{start}; {case}"
        for start in (VM, CONTAINER)
        for case in (
            f"{_ONE} & {_TWO}; {_DNS}",
            f"{_ONE} & {_TWO}; {_SEARCH}",
            f"{_TWO}; {_DNS}",
            f"{_ONE} & {_TWO} & {_DNS}",
            f"{_REBOOTS} & {_CUTS} & set {_THIRD} dhcp; remove {_THIRD} & {_DNS}",
            f"{_ONE} & {_TWO}; set power stopped; {_DNS}",
            f"{_REBOOTS} & {_ONE} & {_TWO}; {_DNS}",
            f"{_REBOOTS} & {_CUTS} & {_ONE} & {_TWO}; {_FIXED} & {_DNS}",
        )
    ),
    f"vm; {WITHOUT_NETPLAN}; {_ONE} & {_TWO}; {_DNS}",
    f"container; set osType ubuntu & {_ONE} & {_TWO}; {_DNS}",
    f"container; set osType ubuntu & {_REBOOTS} & {_ONE} & {_TWO}; {_DNS}",
    f"container; set osType alpine & {_ONE} & {_TWO}; {_DNS}",
    f"container; set networks.0.address6 dhcp; {_DNS}",
    f"vm; set changes.removed keep & {_ONE} & {_TWO}; {_UNSTATED}; {_DNS}",
    f"vm; set changes.removed keep; {_UNSTATED}; {_DNS}",
    f"vm; {_UNSTATED}; {_DNS}",
    f"vm; {_WINDOWS}; {_DNS}",
    f"vm; {_WINDOWS}; {_SEARCH}",
    f"vm; {_WINDOWS} & {_ONE} & {_TWO}; {_DNS}",
    *(
        f"{start}; {_ONE} & remove networks.2 & remove networks.1; {six}; {_DNS}"
        for start in (VM, CONTAINER)
        for six in ("set networks.0.address6 auto", "set networks.0.address6 'fd00::5/64'")
    ),
)
_B, _C, _BOTH = (
    f"set cloudInit.sshKeys [{one}]" for one in (OTHER_KEY, THIRD_KEY, f"{KEY}, {OTHER_KEY}")
)
_PASSWORD = "set cloudInit.password.localSecret"
_REVERTS = (
    *(
        f"{start}; {_KEYS}; {between}; {_KEYS}"
        for start in (VM, "imported-vm")
        for between in (
            _B,
            f"{_B}; {_C}",
            f"{UNBOOTED}{_B}",
            f"{_B}; {LOST_JOURNAL}",
            f"{_B}; set power stopped",
            f"{_B} & {_REBOOTS}",
            f"{_B} & {_DNS}",
            f"{_B} & {_PASSWORD} db",
        )
    ),
    f"vm; {_BOTH}; {_KEYS}; {_BOTH}",
    f"vm; {_KEYS}; {UNBOOTED}{_B}; {_C}; {_B}",
    f"vm; {_PASSWORD} db; {_PASSWORD} vpn-key; {_PASSWORD} db",
    "vm; set cloudInit.upgrade true; set cloudInit.upgrade false; set cloudInit.upgrade true",
    *(
        f"vm; {system}{edit % first}; {boot}{edit % second}; {edit % first}"
        for system, boot in (("", ""), ("", UNBOOTED), (f"{_WINDOWS} & ", ""))
        for edit, first, second in (
            ("set dns.servers [%s]", "10.0.0.53", "10.0.0.54"),
            ("set guestName %s", "front", "back"),
        )
    ),
    "vm; set networks.0.address 10.0.0.98/16; set networks.0.address '10.0.0.1{index}/16'",
    f"vm; {_WINDOWS} & {_KEYS}; {_B}",
    f"vm; {_WINDOWS} & {_BOTH}; {_B}",
    f"vm; {_WINDOWS} & {_KEYS}; {_B}; {_KEYS}",
    f"vm; {_WINDOWS} & {_USER}; {_KEYS}",
    f"vm; {_WINDOWS} & {_USER}; {_PASSWORD} db",
    f"vm; {_WINDOWS} & {_USER}; {_DNS} & {_KEYS}",
    f"container; set container.sshKeys [{KEY}]; set container.sshKeys [{OTHER_KEY}]",
)
_OLD_MACHINES = tuple(
    f"vm; set machine {machine} & set bios ovmf & set efiDisk.storage nas; set {key} local-lvm"
    for machine in ("pc-q35-8.1", "q35")
    for key in ("efiDisk.storage", "disks.1.storage")
)
_CIRCUMSTANCES = (
    f"vm; {_KEYS}; set cloudInit.sshKeys [{KEY}, {OTHER_KEY}]",
    f"vm; set cloudInit.sshKeys [{KEY}, {OTHER_KEY}]; {_KEYS}",
    f"vm; {_KEYS}; set cloudInit.sshKeys [{OTHER_KEY}]",
    f"vm; {_USER}; {_KEYS}",
    f"vm; {_USER}; {_DNS}",
    f"vm; {_NETWORK}; {_DNS}",
    f"vm; {_NETWORK}; {_KEYS}",
    f"vm; {_NETWORK}; set networks.0.address 10.0.0.99/16",
    f"vm; {_META}; {_KEYS}",
    f"vm; {_META}; {_DNS}",
    f"vm; set power stopped; {_KEYS}",
    f"vm; {_REBOOTS}; {_KEYS}",
    f"vm; {_REBOOTS}; set memory 3GiB",
    f"vm; {_REBOOTS}; set memory 3GiB & {_KEYS}",
    f"vm; set memory 3GiB & {_KEYS}",
    "vm; set memory 3GiB & set cpu.limit 2",
    "vm; set changes.writeAhead true; set memory 3GiB",
    "vm; set cpu.numa true & set hotplug [memory]; set memory 3GiB",
    "vm; set hotplug []; set networks.0.mtu 1400",
    "vm; set replicas 2",
    f"vm; set disks.1.size 5GiB; set {_GROWS}",
    f"vm; set {_GROWS}; set disks.1.size 5GiB",
    f"vm; set {_GROWS}; set memory 3GiB & set disks.0.size 5GiB",
    f"vm; set {_GROWS}; set power stopped; set disks.1.size 5GiB",
    f"vm; set agent.enabled false; set disks.1.size 5GiB & set {_GROWS}",
    f"vm; set osType win11; set disks.1.size 5GiB & set {_GROWS}",
    f"vm; {_PATH}",
    f"vm; set disks.1.filesystem xfs & {_PATH}",
    f"vm; {_PATH}; set disks.1.filesystem xfs",
    f"vm; set {_GROWS}; set disks.1.size 5GiB & {_PATH}",
    f"vm; set power stopped; {_PATH}",
    f"vm; set changes.impact.hot ask; {_PATH}",
    f"vm; set agent.enabled false; {_PATH}",
    f"vm; set osType win11; {_PATH}",
    *_DHCP,
    *_REVERTS,
    *_OLD_MACHINES,
    "container; set replicas 2",
    f"container; {_REBOOTS}; {_DNS}",
    f"container; {_REBOOTS}; set guestName front",
    f"container; set osType unmanaged; {_DNS}",
    "container; set osType unmanaged; set container.timezone Asia/Jakarta",
    "container; set container.timezone Asia/Jakarta; set container.timezone none",
    "container; set networks.1.address dhcp",
    "container; set changes.impact.disconnect do; set networks.1.address dhcp",
)
"""Where the outcome of a key depends on its old value, or on another key."""

WITHOUT_CASE = {
    "type vmid source.existing source.clone.full source.clone.storage source.clone.follow"
    " vmidRange whenMissing": "it only says which guest is meant, or how it is made",
    "source.image source.iso source.backup source.empty": "the cases of source stand for it",
    "cloudInit.password.secret container.env.*.secret": "PVE gets the same as from localSecret",
    "profiles": "profiles are merged before a guest is compared",
    "changes windows update dependsOn loadTest shutdown": "it only says when qlop acts",
    "disks.*.persistent mountPoints.*.persistent": "it only says what a replacement keeps",
    "health rollback exporters access": "it only says how a guest is watched",
    "provision osUpdates snapshots publish": "it orders work whose result no key states",
    "allowFrom": "its rules are in the firewall's file",
    "placement survive ha replication": "the cluster of this law has one node",
}
"""The keys that have no case, each with all keys below it."""


def is_excused(key: str) -> bool:
    return f"{key}.".startswith(tuple(f"{one}." for one in " ".join(WITHOUT_CASE).split()))


def _commits(start: str) -> dict[str, str]:
    """Return a commit for each key. An entry of a list is its second, or a new one."""
    kind = STARTS[start]
    spec = manifests.parsed(manifests.NEW[kind])
    if start != kind:
        spec |= _IMPORTED_DEVICES[kind]
    found = {
        row.key: " | ".join(
            drawing.setting(spec, row, value, 1) for value in manifests.choices(row)
        )
        for row in ROWS[kind]
        if not is_excused(row.key)
    }
    return found | {key_of(commit): commit for commit in _WITHOUT_ROW[kind]}


def key_of(commit: str) -> str:
    """Return the key of the last edit."""
    return commit.rpartition(" & ")[2].split()[1]


def all_cases() -> dict[str, str]:
    """Return the cases by their names."""
    found = {
        f"{start} {key}": f"{start}; {commit}"
        for start in STARTS
        for key, commit in _commits(start).items()
    }
    for case in _CIRCUMSTANCES:
        found[case.replace(KEY, "A").replace(OTHER_KEY, "B").replace(THIRD_KEY, "C")] = case
    return found
