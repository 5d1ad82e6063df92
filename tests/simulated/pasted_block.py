"""Paste a block that qlop has printed into a real bash, as root on a simulated node.

A temporary folder mirrors ``/etc/pve``. At each program of PVE, bash waits for pvesim.
"""

import re
import shlex
import subprocess
import tempfile
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from pvesim.cluster import Cluster
from pvesim.core.engine import World
from pvesim.messages import ApiError, ScriptError
from tests.simulated import node_commands

_ASKS = "pvesim? "
_PROGRAMS = f"""
exec 3>&1
pvesim() {{ echo "{_ASKS}${{*@Q}}" >&3; read -r status said; echo -n "$said"; return "$status"; }}
for program in ha-manager pct pvesh pvesm pvesr pveum qm sleep; do
  eval "$program() {{ pvesim $program \\"\\$@\\"; }}"
done
mv() {{ pvesim mv "$@" && command mv "$@"; }}
sed() {{ command sed "$@" && ! grep -q ^lock: "$3" && pvesim qm unlock "$(basename "$3" .conf)"; }}
perl() {{ echo "over SSH on $4: $5"; }}
date() {{ command date -d "@$(<now)" "$@"; }}
"""


@dataclass(frozen=True)
class Pasted:
    """The exit status, the output, the changes that succeeded, and the files in /root by name."""

    status: int
    output: str
    commands: list[str]
    saved: dict[str, str]


def block_in(output: str) -> str:
    """Return the last block in the output of a command."""
    blocks: list[str] = re.findall(r"^ *\( node=.*?^ *\)$", output, re.DOTALL | re.MULTILINE)
    assert blocks, f"no block in:\n{output}"
    return blocks[-1]


def paste(
    cluster: Cluster,
    text: str,
    node: str = "pve1",
    *,
    after: Callable[[str], object] = lambda _: None,
    wait: Callable[[float], object] | None = None,
) -> Pasted:
    """Run ``text`` on ``node``. The block waits for ``after`` at each change that it has made.

    ``wait`` lets seconds pass. A block that sleeps needs it.
    """
    assert cluster.world.nodes[node].up, f"{node} has no power"
    output, commands = [], []
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        mirror(cluster.world, node, folder)
        with subprocess.Popen(
            ["bash", "--norc", "-c", _PROGRAMS + relative(text)],
            cwd=folder,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        ) as bash:
            assert bash.stdout is not None
            for line in (re.sub(r"\.(?=/etc/pve|/root)", "", one) for one in bash.stdout):
                if not line.startswith(_ASKS):
                    output.append(line)
                    continue
                words = shlex.split(line.removeprefix(_ASKS))
                command, status = shlex.join(words), 0
                said, files = "", _files(cluster.world)
                try:
                    if words[0] == "sleep":
                        assert wait is not None, "the block sleeps"
                        wait(float(words[1]))
                    elif words[:2] == ["pvesh", "get"]:
                        said = node_commands.read(cluster, words)
                    else:
                        _run(cluster, command, node, wait)
                except (ApiError, ScriptError) as error:
                    output.append(f"{error}\n")
                    status = 1
                else:
                    commands.append(command)
                    after(command)
                _publish(cluster.world, node, folder)
                if words[0] != "mv":
                    _update(folder, files, _files(cluster.world))
                print(status, said, file=bash.stdin, flush=True)
        saved = {file.name: file.read_text() for file in folder.glob("root/*/*")}
    return Pasted(bash.returncode, "".join(output), commands, saved)


def _run(
    cluster: Cluster, command: str, node: str, wait: Callable[[float], object] | None
) -> None:
    """Run a command. The programs of PVE return only at the end of their task."""
    earlier = set(cluster.world.tasks)
    node_commands.run(cluster, command, node)
    for upid in cluster.world.tasks.keys() - earlier:
        while wait is not None and cluster.world.tasks[upid].end_at is None:
            wait(2)


def _files(world: World) -> dict[str, str]:
    return {guest.conf_path: guest.text() for guest in world.guests.values()}


def _update(folder: Path, before: dict[str, str], after: dict[str, str]) -> None:
    """Let the mirror follow what a command has changed."""
    for path in before.keys() - after.keys():
        (folder / "etc/pve" / path).unlink(missing_ok=True)
    for path, text in after.items() - before.items():
        (folder / "etc/pve" / path).write_text(text)


def relative(text: str) -> str:
    """Return a block that works on the mirror in the current folder."""
    return re.sub(r"(?=/etc/pve|/root)", ".", text)


def mirror(world: World, node: str, folder: Path) -> None:
    """Write the files that root sees on ``node`` into ``folder``."""
    pve = folder / "etc/pve"
    (folder / "root").mkdir()
    for name in (*world.nodes, *world.nodes.removed):
        for kind in ("qemu-server", "lxc"):
            (pve / "nodes" / name / kind).mkdir(parents=True)
    for guest in world.guests.values():
        (pve / guest.conf_path).write_text(guest.text())
    sections = [
        f"local: {job.id}\n" + "".join(f"\t{key} {value}\n" for key, value in job.options.items())
        for job in world.replications.values()
    ]
    if sections:
        (pve / "replication.cfg").write_text("\n".join(sections))
    _publish(world, node, folder)


def _publish(world: World, node: str, folder: Path) -> None:
    with world.seen_from(node):
        rows = ",\n".join(
            f'  "{name}": {{ "id": {one.node_id}, "online": {world.is_online(name):d}, '
            f'"ip": "{one.ip}"}}'
            for name, one in world.nodes.items()
        )
        (folder / "etc/pve/.members").write_text(
            f'{{\n"nodename": "{node}",\n"version": 7,\n"cluster": {{ "name": "site", '
            f'"version": 3, "nodes": {len(world.nodes)}, "quorate": {world.is_quorate():d} }},\n'
            f'"nodelist": {{\n{rows}\n  }}\n}}\n'
        )
    for name, heard_at in world.ha.heard_at.items():
        report = f'{{"mode":"active","timestamp":{int(heard_at + world.clock_offset_s)}}}'
        (folder / "etc/pve/nodes" / name / "lrm_status").write_text(report)
    (folder / "now").write_text(str(world.stamp()))
