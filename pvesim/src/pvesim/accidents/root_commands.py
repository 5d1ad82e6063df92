"""Run the command ``root`` of ``pvesim do``: restore and configure guests as root on a node."""

import re
from itertools import groupby

from pvesim.accidents import colleague, failures
from pvesim.accidents.colleague import Step
from pvesim.cluster import Cluster
from pvesim.core import conffile
from pvesim.core.call import write
from pvesim.messages import ApiError, ScriptError
from pvesim.storage import thin_pools

HELP = """\
root NODE COMMAND [&& COMMAND]                   as root: qmrestore, qm create | set, pct restore | set,
                                                 ha-manager add | set | remove | groupadd | groupset,
                                                 ha-manager rules add | set,
                                                 pvesr create-local-job | enable | disable | delete | schedule-now,
                                                 mv CONFIG_FILE FOLDER_OF_A_NODE (as the last one),
                                                 flock LOCK sed -i ... CONFIG_FILE (as the last one),
                                                 lvcreate -kn -n VOLUME -s GROUP/SNAPSHOT (as the first one),
                                                 lvconvert --repair GROUP/POOL (the same),
                                                 lvextend -L | --poolmetadatasize +SIZE GROUP/POOL (the same)
"""

_RAW_LINES = re.escape(r"/^lxc\.environment\.runtime/!{/^lxc\./d}")
_DELETION = re.compile(rf"1,/\^\\\[/\{{(?:/\^(\w+):/d|{_RAW_LINES})\}}")

_MOVE = re.compile(
    r"mv /etc/pve/(?P<file>nodes/[^/]+/(?P<folder>lxc|qemu-server)/(?P<vmid>\d+)\.conf) "
    r"/etc/pve/nodes/(?P<target>[^/]+)/(?P=folder)(?:/|/(?P=vmid)\.conf)?"
)

_Call = tuple[str, str, dict[str, str], list[str]]
"""The method, the path, the arguments of the command, and its options."""


def root(cluster: Cluster, words: list[str]) -> str:
    """Run ``root NODE COMMAND [&& COMMAND]``. Each command waits for the one before it.

    Raises:
        ScriptError: a command is unknown, or PVE refuses the first one.
    """
    groups = groupby(words[1:], key=lambda word: word == "&&")
    commands = [[*command] for is_joint, command in groups if not is_joint]
    if not commands:
        raise ScriptError("root NODE COMMAND [&& COMMAND]")
    while commands and commands[0][0] in {"lvcreate", "lvextend", "lvconvert"}:
        thin_pools.run_lvm(cluster.world, words[0], commands.pop(0))
    edit = commands.pop() if commands and commands[-1][0] in {"flock", "mv"} else None
    steps = [_step(words[0], command) for command in commands]
    try:
        colleague.act(cluster, colleague.ROOT, steps)
    except ApiError as error:
        raise ScriptError(f"PVE refuses: {error}") from error
    if edit is not None:
        (_move_file if edit[0] == "mv" else _edit_file)(cluster, words[0], edit)
    return f"root runs the command on {words[0]}"


def _move_file(cluster: Cluster, node: str, words: list[str]) -> None:
    world, move = cluster.world, _MOVE.fullmatch(" ".join(words))
    if move is None:
        raise ScriptError(f"'{' '.join(words)}' is unknown. See 'help'.")
    guest = world.guests.get(int(move["vmid"]))
    if guest is None or guest.conf_path != move["file"] or move["target"] not in world.nodes:
        raise ScriptError(f"mv: cannot move '{words[1]}': No such file or directory")
    if node in world.isolated_at or not world.is_quorate():
        raise ScriptError(f"mv: cannot move '{words[1]}': Permission denied")
    failures.move_config(world, guest, move["target"])


def _edit_file(cluster: Cluster, node: str, words: list[str]) -> None:
    """Run a sed that inserts options, and deletes their old lines from the first section."""
    file = re.fullmatch(r"/etc/pve/(?:lxc|qemu-server)/(\d+)\.conf", words[-1])
    inserts = [one.removeprefix("1i ") for one in words[5:-1:2] if one.startswith("1i ")]
    deletions = [_DELETION.fullmatch(one) for one in words[5:-1:2] if not one.startswith("1i ")]
    if file is None or words[2:4] != ["sed", "-i"] or not all(deletions):
        raise ScriptError(f"'{' '.join(words)}' is unknown. See 'help'.")
    guest = cluster.world.guests.get(int(file[1]))
    if guest is None or guest.node != node:
        raise ScriptError(f"sed: can't read {words[-1]}: No such file or directory")
    for deletion in filter(None, deletions):
        pattern = deletion[1] or r"lxc\.(?!environment\.runtime).*"
        for key in [key for key in guest.config if re.fullmatch(pattern, key)]:
            del guest.config[key]
    guest.config |= conffile.parse(re.sub(r"\\(.)", r"\1", "\n".join(inserts)))[0]
    write(cluster.world, guest)


def _step(node: str, words: list[str]) -> Step:
    call = _on_guest(f"/nodes/{node}", words) or _on_cluster(words)
    if call is None:
        raise ScriptError(f"'{' '.join(words)}' is unknown. See 'help'.")
    method, path, params, rest = call
    params |= {key.lstrip("-"): value for key, value in zip(rest[::2], rest[1::2], strict=True)}
    return Step(method=method, path=path, params=params)


def _on_guest(node: str, words: list[str]) -> _Call | None:
    match words:
        case ["qmrestore", archive, vmid, *rest]:
            return "POST", f"{node}/qemu", {"vmid": vmid, "archive": archive}, rest
        case ["pvesr", "schedule-now", job]:
            return "POST", f"{node}/replication/{job}/schedule_now", {}, []
        case ["qm", "create", vmid, *rest]:
            return "POST", f"{node}/qemu", {"vmid": vmid}, rest
        case ["pct", "restore", vmid, archive, *rest]:
            return (
                "POST",
                f"{node}/lxc",
                {"vmid": vmid, "ostemplate": archive, "restore": "1"},
                rest,
            )
        case ["qm" | "pct" as tool, "set", vmid, *rest]:
            return "PUT", f"{node}/{'qemu' if tool == 'qm' else 'lxc'}/{vmid}/config", {}, rest
        case _:
            return None


def _on_cluster(words: list[str]) -> _Call | None:
    """Return the call of a command (``PVE/CLI/ha_manager.pm``, ``PVE/CLI/pvesr.pm``)."""
    match words:
        case ["ha-manager", "add", sid, *rest]:
            return "POST", "/cluster/ha/resources", {"sid": sid}, rest
        case ["ha-manager", "set" | "remove" as verb, sid, *rest]:
            return "PUT" if verb == "set" else "DELETE", f"/cluster/ha/resources/{sid}", {}, rest
        case ["ha-manager", "groupadd", group, *rest]:
            return "POST", "/cluster/ha/groups", {"group": group}, rest
        case ["ha-manager", "groupset", group, *rest]:
            return "PUT", f"/cluster/ha/groups/{group}", {}, rest
        case ["ha-manager", "rules", "add", kind, rule, *rest]:
            return "POST", "/cluster/ha/rules", {"type": kind, "rule": rule}, rest
        case ["ha-manager", "crm-command", "arm-ha"]:
            return "POST", "/cluster/ha/status/arm-ha", {}, []
        case ["ha-manager", "rules", "set", kind, rule, *rest]:
            return "PUT", f"/cluster/ha/rules/{rule}", {"type": kind}, rest
        case ["pvesr", "create-local-job", job, target, *rest]:
            return (
                "POST",
                "/cluster/replication",
                {"id": job, "target": target, "type": "local"},
                rest,
            )
        case ["pvesr", "enable" | "disable" as verb, job]:
            return "PUT", f"/cluster/replication/{job}", {"disable": f"{verb == 'disable':d}"}, []
        case ["pvesr", "delete", job, "--force" | "--keep" as flag]:
            return "DELETE", f"/cluster/replication/{job}", {}, [flag, "1"]
        case ["pvesr", "delete", job, *rest]:
            return "DELETE", f"/cluster/replication/{job}", {}, rest
        case _:
            return None
