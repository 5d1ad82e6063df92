"""Run scripts/accept on a new simulated cluster. Other options than these go to the script.

    python -m tests.accept --storage tank --backup-storage vault --only backup

The storages are local-lvm, tank (ZFS), nas (NFS) and vault (backup server). The test bridge is vmbr9.
With --site, the cluster is that site of pvesim without its guests, and the options name its storages.
"""

import argparse
import shlex
import sys
import tempfile
from pathlib import Path

from pvesim import cluster_spec
from tests.accept.bench import PVE_9, SITES, emptied, serving, three_nodes


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawTextHelpFormatter, allow_abbrev=False
    )
    parser.add_argument("--pve", default=PVE_9, help="the version of the nodes")
    parser.add_argument("--site", choices=SITES, help="a site of pvesim")
    parser.add_argument("--broken", default="", help="a rule in broken_qlop.py")
    own, words = parser.parse_known_args()
    directory, options = Path(tempfile.mkdtemp(prefix="accept-bench-")), shlex.join(words)
    sys.stderr.write(f"To see the progress: tail -F {directory}/output\n")
    spec = three_nodes(own.pve)
    if own.site:
        spec, options = (
            emptied(cluster_spec.site(own.site), own.pve),
            f"{SITES[own.site]} {options}",
        )
    with serving(directory, spec, own.broken) as bench:
        bench.as_root("PUT", "/cluster/firewall/options", enable=1)
        options += f" {bench.power_switch}" * ("--disturb-nodes" in words)
        bench.grant(options)
        run = bench.accept(f"--yes {options}")
    sys.stdout.write(run.output)
    return run.code


if __name__ == "__main__":
    sys.exit(main())
