"""Run the commands that change the simulated mirror."""

from pvesim.cluster import Cluster
from pvesim.cluster_spec import GIB, MirrorFileSpec
from pvesim.messages import ScriptError

HELP = """\
mirror TEXT down | corrupt | missing | up        break all URLs that contain TEXT, or repair them
mirror aplinfo missing | up                      empty the nodes' index of archives, or renew it
mirror TEXT publish [none | plain | agent]       new content for these files, or for a new URL
"""


def command(cluster: Cluster, words: list[str]) -> str:
    """Run ``mirror TEXT …``."""
    mirror, part, verb = cluster.mirror, words[0], words[1]
    if verb in {"down", "corrupt", "missing"}:
        mirror.faults[part] = verb
    elif verb == "up":
        mirror.faults.pop(part, None)
    elif verb == "publish":
        sizes = {url: file.size_bytes / GIB for url, file in mirror.files.items() if part in url}
        if not sizes and "://" not in part:
            raise ScriptError(f"no URL contains '{part}'. For a new file, write its URL.")
        for url, size in (sizes or {part: 0.4}).items():
            mirror.publish(MirrorFileSpec(url=url, size_gib=size, os=[*words, "plain"][2]))
    else:
        raise ScriptError("mirror TEXT down | corrupt | missing | up | publish [OS]")
    return f"mirror {' '.join(words)}"
