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
        module="qlop.manifest.convert.option_map",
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
