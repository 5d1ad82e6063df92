"""Run commands of a node's shell as root on a simulated cluster, without a process."""

import json
import re
import shlex
from pathlib import PurePath
from urllib.parse import quote, unquote

from pvesim.accidents import colleague, commands, root_commands
from pvesim.accidents.colleague import Step
from pvesim.cluster import Cluster
from pvesim.core.state import Kind
from pvesim.guests import power
from pvesim.messages import ApiError, SimRequest
from pvesim.serve import pveum

QUIET = " 2>/dev/null"


def run(cluster: Cluster, script: str, node: str = "pve1") -> None:
    """Run lines of commands. Only those that hide their errors may fail."""
    for line in re.split(r"\n|; ", script):
        if not line.startswith(("pveum", "pvesh")):
            _guest_command(cluster, node, shlex.split(line))
            continue
        for command in line.removesuffix(" || true").split(" && "):
            call = pveum.parsed(shlex.split(command.removesuffix(QUIET))[1:])
            assert call is not None, f"unknown command: {command}"
            try:
                _call(cluster, *call)
            except ApiError:
                if not command.endswith(QUIET):
                    raise


def read(cluster: Cluster, words: list[str]) -> str:
    """Return what ``pvesh get`` prints as JSON."""
    method, path, params = pveum.parsed(words[1:])
    assert params.pop("output-format") == "json"
    ticket = colleague._log_in(cluster.world, colleague.ROOT)  # noqa: SLF001 - root needs no token
    response = cluster.respond(
        SimRequest(method=method, path=path, params=params, authorization=ticket)
    )
    if response.status != 200:
        raise ApiError(response.reason)
    return json.dumps(response.value(), separators=(",", ":"))


def _guest_command(cluster: Cluster, node: str, words: list[str]) -> None:
    match words:
        case [
            "qm" | "pct",
            "start" | "shutdown" | "stop" | "reset" | "resume" | "destroy" | "migrate" as verb,
            vmid,
            *rest,
        ]:
            path = colleague.path_of(cluster.world.guests[int(vmid)])
            options = {word[2:]: "1" for word in rest if word.startswith("--")}
            if verb == "migrate":
                _call(cluster, "POST", f"{path}/migrate", {"target": rest[0], **options})
            elif verb in {"start", "shutdown", "stop", "reset", "resume"}:
                _call(cluster, "POST", f"{path}/status/{verb}", options)
            else:
                _call(cluster, "DELETE", path, options)
        case ["qm" | "pct", "delsnapshot", vmid, name, "--force"]:
            path = colleague.path_of(cluster.world.guests[int(vmid)])
            _call(cluster, "DELETE", f"{path}/snapshot/{name}", {"force": "1"})
        case ["qm" | "pct", "snapshot", vmid, name]:
            path = colleague.path_of(cluster.world.guests[int(vmid)])
            _call(cluster, "POST", f"{path}/snapshot", {"snapname": name})
        case ["lxc-stop", "--name", vmid, "--kill"]:
            assert cluster.world.guests[int(vmid)].node == node, f"{vmid} is not on {node}"
            power.stopped(cluster.world, cluster.world.guests[int(vmid)])
        case ["qm" | "pct", "unlock", vmid]:
            commands.do(cluster, f"unlock {vmid}", cluster.now)
        case ["ha-manager", "set", sid, option, value]:
            _call(cluster, "PUT", f"/cluster/ha/resources/{sid}", {option[2:]: value})
        case ["ha-manager", "rules", "set", kind, name, option, value]:
            _call(cluster, "PUT", f"/cluster/ha/rules/{name}", {"type": kind, option[2:]: value})
        case ["ha-manager", "crm-command", "node-maintenance", mode, name]:
            state = {"enable": "on", "disable": "off"}[mode]
            commands.do(cluster, f"node {name} maintenance {state}", cluster.now)
        case ["ha-manager", "crm-command", "arm-ha"]:
            _call(cluster, "POST", "/cluster/ha/status/arm-ha", {})
        case ["ha-manager", "migrate", sid, target]:
            _call(cluster, "POST", f"/cluster/ha/resources/{sid}/migrate", {"node": target})
        case _:
            _storage_command(cluster, node, words)


def _storage_command(cluster: Cluster, node: str, words: list[str]) -> None:
    match words:
        case ["pveam", "download", storage, name]:  # The index of pvesim has few archives.
            file = {"content": "vztmpl", "filename": name, "url": f"https://example.org/{name}"}
            _call(cluster, "POST", f"/nodes/{node}/storage/{storage}/download-url", file)
        case ["pkill", "-F", pid_file]:
            vmid, world = int(PurePath(pid_file).stem), cluster.world
            if world.left_running.pop((node, Kind.QEMU, vmid), None) is None:
                assert world.guests[vmid].node == node, f"{pid_file} is not on {node}"
                power.kill(world, world.guests[vmid])
        case ["qm", "disk", "move", vmid, disk, storage, "--delete", "1"]:
            move = {"disk": disk, "storage": storage, "delete": "1"}
            _call(cluster, "POST", f"/nodes/{node}/qemu/{vmid}/move_disk", move)
        case ["pveam", "update"]:
            cluster.mirror.faults.pop("aplinfo", None)
        case ["pvesm", "free", volume]:
            storage = volume.partition(":")[0]
            _call(
                cluster,
                "DELETE",
                f"/nodes/{node}/storage/{storage}/content/{quote(volume, safe='')}",
                {},
            )
        case ["pvesm", "set", storage, "--content", types]:
            cluster.world.storages[storage].content = types.split(",")
        case ["pvesm", "set", storage, "--prune-backups", rules]:
            _call(cluster, "PUT", f"/storage/{storage}", {"prune-backups": rules})
        case ["pvesm", "set", storage, "--disable", "0" | "1" as flag]:
            cluster.world.storages[storage].disabled = flag == "1"
        case _:
            root_commands.root(cluster, [node, *words])


def _call(cluster: Cluster, method: str, path: str, params: dict[str, str]) -> None:
    colleague.act(
        cluster, colleague.ROOT, [Step(method=method, path=unquote(path), params=params)]
    )
