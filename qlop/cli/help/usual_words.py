"""Lead from the commands of other tools, and from typing errors, to those of qlop."""

from qlop.cli.help.command_table import COMMANDS, GROUPS, OLD_COMMANDS
from qlop.model.messages.text import misspelled

_SNAPSHOT = "docs/daily.md#go-back-to-a-snapshot"
_ADVICE = {
    "list ls ps get guest guests vm vms ct qm pct nodes services top watch state stat": (
        "`qlop status --all` lists the nodes and guests.",
    ),
    "show describe info why health": (
        "`qlop explain NAME` shows one guest with its health, and `qlop status --all` shows all.",
    ),
    "diff preview dry-run changes drift": ("`qlop plan` shows what would change.",),
    "log logs events audit journal tasks": (
        "`qlop history` shows what qlop did, and `qlop output NAME` what a playbook printed.",
        "The log of the daemon: `journalctl -u qlop`",
    ),
    "stop shutdown halt poweroff down kill": (
        "To stop a guest, write `power: stopped` and `onBoot: false` in its manifest.",
        "To stop all changes by qlop: `qlop suspend --all --for 2h`",
    ),
    "start boot poweron": (
        "To start a guest, write `power: running` in its manifest.",
        "To start the daemon: `systemctl start qlop`",
    ),
    "reboot reset": (
        "`qlop restart NAME` restarts a guest. For a node, see `qlop maintain --help`.",
    ),
    "delete destroy remove rm del prune purge": (
        "To delete a guest, remove its manifest. Then shut the guest down and remove it in PVE.",
        "To let qlop do that, see policy.prune in docs/changes.md.",
        "To stop managing a guest: `qlop release NAME`",
    ),
    "rollback revert": (
        "To undo a change of the manifests: `git revert`, then push.",
        "For older data, see `qlop backups NAME` and `qlop restore --help`.",
        f"For a snapshot, see {_SNAPSHOT}.",
    ),
    "snapshot snapshots": (
        "For regular snapshots, write `snapshots: {schedule: daily}` in the manifest.",
        f"`qlop explain NAME` then lists them. To go back to one, see {_SNAPSHOT}.",
    ),
    "migrate move mv evacuate cordon maintenance": (
        "To move one guest, write `placement: {nodes: [pve2]}` in its manifest.",
        "Remove this line afterwards, or the guest can't leave pve2 in a drain.",
        "To move all guests away from a node: `qlop drain NODE`",
    ),
    "sync deploy up reconcile refresh reload": (
        "The daemon applies the manifests by itself. Without a daemon: `qlop apply`",
    ),
    "edit set scale resize": ("Edit the manifest. `qlop plan` shows what would change.",),
    "create add clone": ("`qlop new NAME` writes the manifest of a new guest.",),
    "init login connect config configure": ("`qlop setup` connects qlop to a cluster.",),
    "check lint test verify": (
        "`qlop validate` checks manifests, and `qlop doctor` checks the installation.",
    ),
    "refuse reject deny decline disapprove": (
        "`qlop approve NAME --refuse` refuses a change that waits.",
    ),
    "pause hold lock": ("`qlop suspend NAME --for 2h` stops changes. The guest keeps running.",),
    "cancel abort continue unapprove uncordon unfreeze unpause unsuspend": (
        "`qlop revoke NAME` ends an approval, a suspension or a drain. `qlop status --all` lists them.",
    ),
    "forget unadopt unmanage": ("`qlop release NAME` stops managing a guest.",),
    "export": ("`qlop import --all` writes manifests for existing guests.",),
    "update upgrade patch": (
        "For guests, see osUpdates in docs/software.md. For nodes: `qlop maintain --help`",
        "For qlop itself, see docs/install.md#upgrade.",
    ),
    "ssh exec shell console": ("qlop opens no shell. Use SSH, or the console of PVE.",),
    "uninstall": ("See docs/recipes.md#leave-qlop.",),
    "remote": ("see: qlop --help",),  # Not a slip for "remove".
    "help man": ("`qlop --help` lists the commands.",),
    "version": ("`qlop --version` shows the version.",),
}
ADVICE = {word: "\n".join(lines) for words, lines in _ADVICE.items() for word in words.split()}


def advice(typed: str) -> str:
    """Return what to do instead of a command that does not exist. Nothing runs on a guess."""
    meanings = {name: f"qlop {name}" for name in (*COMMANDS, *GROUPS)}
    meanings |= {name: successor for name, (_, successor) in OLD_COMMANDS.items()}
    hints = ADVICE | {name: f"Did you mean `{text}`?" for name, text in meanings.items()}
    word = typed.lower()
    found = [word] if word in hints else misspelled(word, hints)
    found = found or [name for name in COMMANDS if name.startswith(f"{word}-")]
    return "\n".join(dict.fromkeys(hints[name] for name in found)) or "see: qlop --help"
