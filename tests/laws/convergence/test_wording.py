"""Law: the text of a change has the key of the manifest and both values, and no syntax of PVE.

It runs on the table of edits, which has each key of the schema (see ``test_edits.py``).
"""

import re
from dataclasses import replace

import pytest

from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import Disk, GuestKind, Nic, Power
from qlop.model.history.records import History
from qlop.model.observed.state import GuestConfig
from qlop.model.plan import change_text
from qlop.rules.config import config_actions, config_diff
from tests import builders as b
from tests.laws.edits import manifests
from tests.laws.edits.table import CONTAINER, ROWS, VM, Row

FIRST = {
    VM: manifests.edited(
        manifests.parsed(manifests.NEW["vm-with-devices"]), "set disks.0.size 3GiB"
    ),
    CONTAINER: manifests.edited(
        manifests.parsed(manifests.NEW["container"]),
        "insert container.devices.0 {path: /dev/ttyS1}",
    ),
}
NOT_WRITTEN = re.compile(
    r"power|.*\.storage|(disks|mountPoints)\.\*\.(volume|hostPath)"
    r"|container\.(unprivileged|arch)|efiDisk\..*|tpm\..*"
)
"""No write changes these keys in an existing guest."""
PRIVATE = {"description", "args", "container.entrypoint", "container.lxc"}
"""Their values may have passwords, so the text has neither."""
SHOWN_AS = {
    "serialPorts": ("serialPorts (serial1) none -> socket",),
    "cloudInit.sshKeys": ("cloudInit.sshKeys [ssh-ed25519 …",),
    "cloudInit.password.localSecret": ("cloudInit.password ", "db", "vpn-key"),
    "container.env.MODE.value": ('container.env.MODE "fast" -> "safe"',),
    "container.env.TOKEN.localSecret": ("container.env.TOKEN ", "db", "vpn-key"),
    "hookScript": ("hookScript nas:snippets/",),
}
"""The texts of the keys whose values are not repeated as they were written."""


def declared(kind: str, row: Row, value: str) -> DesiredGuest:
    entry = "1" if row.key.startswith("disks") else "0"
    parent = row.key.rpartition(".")[0]
    edits = filter(None, (row.needs.replace("~", f"{parent}."), f"set {row.key} {value}"))
    commit = " & ".join(edits).replace("*", entry).replace("#", entry)
    loaded = manifests.loaded(manifests.edited(FIRST[kind], commit))
    assert loaded.desired is not None, loaded.findings
    (guest,) = loaded.desired.guests.values()
    return guest


def built(want: DesiredGuest) -> GuestConfig:
    """Return the configuration of a guest that matches its manifest."""
    is_vm = want.kind is GuestKind.VM
    config = b.config(b.mark() if is_vm else b.container_mark())
    options = {
        key: value if isinstance(value, str) else {name: one for name, one in value.items() if one}
        for key, value in want.options.items()
    }
    disks = {
        one.slot: Disk(
            slot=one.slot,
            volume=one.volume or f"{one.storage or 'nas'}:vm-10000-disk-0",
            storage=one.storage,
            size_bytes=one.size_bytes,
            properties=one.properties,
        )
        for one in want.disks
    }
    nics = {
        one.slot: Nic(slot=one.slot, mac=one.mac or "02:00:00:00:00:99", properties=one.properties)
        for one in want.nics
    }
    return replace(config, options=options, disks=disks, nics=nics)


def text_of_edit(before: DesiredGuest, after: DesiredGuest) -> str:
    have = built(before)
    guest = b.guest(kind=before.kind, power=Power.STOPPED, config=have)
    diff = config_diff.config_diff(after, guest, have)
    steps = [*config_actions.steps_for(after, guest, have, diff, History(), digest="")]
    return "; ".join(change_text.values_text(step, hides=False) for step in steps)


def as_written(row: Row, value: str) -> str:
    entry = "1" if row.key.startswith("disks") else "0"
    return value.replace("'", "").replace("{index}", "1").replace("#", entry)


@pytest.mark.parametrize("kind", [VM, CONTAINER])
def test_each_edit_is_told_with_its_key_and_both_values(kind):
    wrong = {}
    for row in ROWS[kind]:
        is_fixed = NOT_WRITTEN.fullmatch(row.key) or (kind, row.key) == (CONTAINER, "osType")
        if not row.fact or is_fixed or row.key == "pool":  # The pool has a test of its own.
            continue
        old, new, *_ = manifests.choices(row)
        if row.key == "serialPorts":  # A shorter list removes no port.
            old, new = new, old
        text = text_of_edit(declared(kind, row, old), declared(kind, row, new))
        key = row.key.rpartition(".*.")[2].replace("rootfs.", "rootfs ")
        plain = f"{key} {as_written(row, old)} -> {as_written(row, new)}"
        has_all = all(part.lower() in text.lower() for part in SHOWN_AS.get(row.key, (plain,)))
        if row.key in PRIVATE:
            has_all = text == f"{row.key} changed"
        if not has_all or re.search(r"\w=\S", text):
            wrong[row.key] = text

    assert wrong == {}
