"""Rules of qlop to break. The import of this module breaks the one that ``VARIABLE`` names."""

import os

from tests import breaking
from tests.breaking import Break

VARIABLE = "BROKEN_RULE_OF_QLOP"
RULES = {
    "reboot-without-approval": Break(
        module="qlop.model.desired.change_policy",
        rule="reboot: ChangeMode = ChangeMode.ASK",
        instead="reboot: ChangeMode = ChangeMode.DO",
    ),
    "position-taken-as-slot": Break(
        module="qlop.manifest.convert.devices",
        rule='if "slot" not in item:',
        instead="if False:",
    ),
    "removed-key-kept": Break(
        module="qlop.manifest.convert_service",
        rule='part.removed == "restore"',
        instead="False",
    ),
    "written-before-approval": Break(
        module="qlop.manifest.convert_service",
        rule="bool(part.write_ahead)",
        instead="True",
    ),
    "deleted-guest-recreated": Break(
        module="qlop.manifest.convert_service",
        rule='spec.when_missing or "hold"',
        instead='"recreate"',
    ),
    "persistent-disk-not-moved": Break(
        module="qlop.manifest.convert.devices",
        rule="persistent=bool(disk.persistent)",
        instead="persistent=False",
    ),
    "mount-point-not-in-backup": Break(
        module="qlop.model.guest.manifest_keys",
        rule='"mp": ("path", TEXT),\n    "backup": ("backup", FLAG),',
        instead='"mp": ("path", TEXT),',
    ),
    "rollback-keeps-disks": Break(
        module="qlop.manifest.convert.health_and_updates",
        rule="disks=bool(part.disks)",
        instead="disks=False",
    ),
}

if name := os.environ.get(VARIABLE):
    breaking.install([RULES[name]])
