"""Run the command ``root`` of ``pvesim do``: restore and configure guests as root on a node."""

from itertools import groupby

from pvesim.accidents import colleague
from pvesim.accidents.colleague import Step
from pvesim.cluster import Cluster
from pvesim.messages import ApiError, ScriptError

HELP = """\
root NODE COMMAND [&& COMMAND]                   as root: qmrestore, qm create | set, pct restore | set
"""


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
    match words:
        case ["qmrestore", archive, vmid, *rest]:
            method, path, params = "POST", "qemu", {"vmid": vmid, "archive": archive}
        case ["qm", "create", vmid, *rest]:
            method, path, params = "POST", "qemu", {"vmid": vmid}
        case ["pct", "restore", vmid, archive, *rest]:
            method, path = "POST", "lxc"
            params = {"vmid": vmid, "ostemplate": archive, "restore": "1"}
        case ["qm" | "pct" as tool, "set", vmid, *rest]:
            method, path, params = "PUT", f"{'qemu' if tool == 'qm' else 'lxc'}/{vmid}/config", {}
        case _:
            raise ScriptError(f"'{' '.join(words)}' is unknown. See 'help'.")
    params |= {key.lstrip("-"): value for key, value in zip(rest[::2], rest[1::2], strict=True)}
    return Step(method=method, path=f"/nodes/{node}/{path}", params=params)
