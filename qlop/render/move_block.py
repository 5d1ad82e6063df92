"""Write the shell commands with which root takes the guests from a dead node.

They are pasted into an interactive bash. So they run in a subshell, and have no tab and no ``!``.
The format of ``.members`` is that of ``cfs_create_memberlist_msg`` (pmxcfs, ``status.c``). The lock
of a backup that died with the node is removed, as PVE does at each boot.
"""

import shlex
from collections.abc import Sequence
from datetime import datetime

from qlop.model.plan.config_move import ConfigMove

_FUNCTIONS = r"""
stop() { echo "Stopped: $1" >&2; exit 1; }
has() { grep -q "$1" <<<"$members"; }
check() {
  members=$(cat /etc/pve/.members)
  has '": { "id": [0-9]*, "online": [01]' || stop "can't tell which nodes are online."
  has "\"nodename\": \"$node\"" && stop "this is $node, so it is not off."
  has '"quorate": 1 ' || stop "this node has no quorum."
  has "\"$node\":" && { has "\"$node\":[^}]*\"online\": 0" || stop "$node is online."; }
  [ "$(date +%s)" -le $expires ] || stop "this block is too old. Run qlop restore again."
}
move() {
  check; file=/etc/pve/nodes/$node/$1/$2.conf
  [ -e $file ] || { echo "$2 has left $node already."; return; }
  cp $file $saved/ || stop "can't save $file."
  for job in "${@:4}"; do pvesr disable $job || { failed+=" $2"; return; }; done
  check; grep -qx 'lock: backup' $file && sed -i '/^lock: backup$/d' $file
  mv $file /etc/pve/nodes/$3/$1/ && echo "$2 is on $3 now." || failed+=" $2"
}
check; saved=$(mktemp -d /root/qlop-$node-XXXXXX) || stop "can't save the files."
if [ -e $jobs ]; then cp $jobs $saved/ || stop "can't save $jobs."; fi
"""

_END = """
[ -z "$failed" ] || stop "could not move$failed. Run qlop restore again."
echo "Done. Copies of the files are in $saved."
"""


def block(moves: Sequence[ConfigMove], until: datetime) -> str:
    """Return the block for moves from one node. It refuses after ``until``, by the cluster's clock."""
    (node,) = {move.node for move in moves}
    values = f"node={shlex.quote(node)} expires={int(until.timestamp())}"
    return "\n".join(
        (
            f"( {values} jobs=/etc/pve/replication.cfg failed=",
            _FUNCTIONS.strip(),
            *(
                shlex.join(("move", move.folder, str(move.vmid), move.target, *move.jobs))
                for move in moves
            ),
            _END.strip(),
            ")",
        )
    )
