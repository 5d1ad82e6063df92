"""Run the command ``root`` of ``pvesim do``: restore and configure guests as root on a node."""

from itertools import groupby

from pvesim.accidents import colleague
from pvesim.accidents.colleague import Step
from pvesim.cluster import Cluster
from pvesim.messages import ApiError, ScriptError

HELP = """\
root NODE COMMAND [&& COMMAND]                   as root: qmrestore, qm create | set, pct restore | set,
                                                 ha-manager add | set | remove | rules set,
                                                 pvesr create-local-job | delete
"""

_Call = tuple[str, str, dict[str, str], list[str]]
"""The method, the path, the arguments of the command, and its options."""


def root(cluster: Cluster, words: list[str]) -> str:
    """Run ``root NODE COMMAND [&& COMMAND]``. Each command waits for the one before it.

    Raises:
        ScriptError: a command is unknown, or PVE refuses the first one.
    """
    groups = groupby(words[1:], key=lambda word: word == "&&")
    steps = [_step(words[0], [*command]) for is_joint, command in groups if not is_joint]
    if not steps:
        raise ScriptError("root NODE COMMAND [&& COMMAND]")
    try:
        colleague.act(cluster, colleague.ROOT, steps)
    except ApiError as error:
        raise ScriptError(f"PVE refuses: {error}") from error
    return f"root runs the command on {words[0]}"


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
        case ["ha-manager", "rules", "set", kind, rule, *rest]:
            return "PUT", f"/cluster/ha/rules/{rule}", {"type": kind}, rest
        case ["pvesr", "create-local-job", job, target, *rest]:
            return (
                "POST",
                "/cluster/replication",
                {"id": job, "target": target, "type": "local"},
                rest,
            )
        case ["pvesr", "delete", job, *rest]:
            return "DELETE", f"/cluster/replication/{job}", {}, rest
        case _:
            return None
