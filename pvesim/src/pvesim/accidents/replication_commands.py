"""Break replication jobs, and mend them."""

from pvesim.cluster import Cluster
from pvesim.messages import ScriptError

HELP = """\
replication JOB|all fail [ERROR]                 each run of the job fails
replication JOB|all hang                         its next run does not end, and blocks the node's others
replication JOB|all work                         end both
"""
_ERROR = "command 'set -o pipefail && pvesm export' failed: exit code 1"


def command(cluster: Cluster, words: list[str]) -> str:
    """Run a command that begins with ``replication``."""
    known = cluster.world.replications
    name, verb, *error = words
    if name != "all" and name not in known:
        raise ScriptError(f"unknown job '{name}'. Jobs: {', '.join(known) or 'none'}")
    if verb not in {"fail", "hang", "work"}:
        raise ScriptError("replication JOB|all fail [ERROR] | hang | work")
    for job in known.values():
        if name in {"all", job.id}:
            job.fails_with = (" ".join(error) or _ERROR) if verb == "fail" else ""
            job.hangs = verb == "hang"
    return f"replication {name}: {verb}"
