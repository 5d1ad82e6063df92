"""Say what a run will do, and refuse it if the cluster lacks the room."""

from accept import token
from accept.catalog import NOT_POSSIBLE, Trial
from accept.errors import RefusedError
from accept.ground import Kind
from accept.options import ADDRESSES, NAME
from accept.survey import Cluster

_GIB = 1 << 30


def announcement(cluster: Cluster, trials: list[Trial]) -> str:
    """Return the text before the question."""
    options, due = cluster.options, [one for one in trials if one.due]
    reasons = not_possible(trials)
    if not due:
        raise RefusedError("\n".join(["No check is left to run.", *reasons]))
    names = list(dict.fromkeys(one.check.name for one in due))
    with_image = {one.storage for one in due if one.check.boots_image}
    space = {name: 21 if name in with_image else 1 for name in options.storages}
    space |= {NAME: 2 if with_image else 1}
    space.setdefault(options.backup_storage or NAME, 1)
    memory = 3 if with_image else 2
    _require_room(cluster, space, memory)
    where = (
        f"{ADDRESSES} addresses from {options.address}"
        if options.address
        else "addresses in 198.18.0.0/15"
    )
    lines = [
        f"Checks on PVE {cluster.version}: {', '.join(names)}.",
        *reasons,
        "",
        f"Guests    VMIDs {options.vmids[0]} to {options.vmids[-1]}, in the pool {NAME}, first on {cluster.home}",
        f"Network   {options.bridge}{f' with VLAN {options.vlan}' if options.vlan else ''}, {where}",
        f"Room      up to {memory} GiB of memory; {', '.join(f'{gib} GiB on {name}' for name, gib in space.items())}",
        f"Time      about {2 + sum(one.check.minutes for one in due)} minutes",
    ]
    if with_image:
        lines.append(
            f"Download  {options.image.partition('?')[0]}; its VMs need a package mirror{'' if options.address else ' and DHCP'}"
        )
    if any("backups" in one.check.needs for one in due):
        lines.append(
            f"Backups   on {options.backup_storage}{', with backup jobs' if options.jobs else ''}"
        )
        if cluster.storage(options.backup_storage or "")["type"] == "pbs":
            if not options.backups_stay:
                lines.append(
                    "          The server must allow Datastore.Prune. If it does not, add --backups-stay."
                )
            lines.append(
                "          If a sync job copies them to another server, the copies stay there."
            )
    lines += [
        f"Unseen    disks without a guest on {name}: PVE lists none there, before or after the run"
        for name in sorted(set(options.storages) - set(cluster.vm_storages))
    ]
    harms = {
        "replication": "gets replicated disks",
        "drain": "is drained",
        "maintain": "is REBOOTED",
        "ha": "runs guests in PVE HA",
        "power-cut": "LOSES ITS POWER",
    }
    lines += dict.fromkeys(
        f"Node      {cluster.others(one.storage)[0]} {harms[one.check.name]}"
        for one in due
        if one.check.name in harms
    )
    if "firewall" in names:
        lines.append("Firewall  security groups and IP sets for these guests")
    lines += [f"Token     {line}" for line in token.warnings(options)]
    if options.trust_token:
        lines.append("Token     NOT LIMITED to the things of this run (--trust-token)")
    but = ", except the backups" if options.backups_stay else ""
    return "\n".join([*lines, "", f"Everything that the run creates is removed at its end{but}."])


def not_possible(trials: list[Trial]) -> list[str]:
    """Return a line for each reason. It names the storage and the kind, unless it applies to all."""
    found: dict[tuple[str, str], dict[str, None]] = {}
    for trial in trials:
        others = {r for one in trials if one.check == trial.check for r in one.results.values()}
        for kind, (verdict, reason) in trial.results.items():
            if verdict != NOT_POSSIBLE:
                continue
            where = "here" if len(others) == 1 else f"on {trial.storage}"
            is_for_all = {*trial.results.values()} == {(verdict, reason)}
            if len(others) > 1 and not (is_for_all and len(trial.results) == len(Kind)):
                where = f"for {'VMs' if kind is Kind.VM else 'containers'} {where}"
            found.setdefault((where, reason), {})[trial.check.name] = None
    return [
        f"Not possible {where}, because {why}: {', '.join(names)}."
        for (where, why), names in found.items()
    ]


def _require_room(cluster: Cluster, space: dict[str, int], memory: int) -> None:
    remedy = "Free more, or add --skip-images."
    if cluster.free_memory < (memory + 1) * _GIB:
        raise RefusedError(
            f"Node {cluster.home} needs {memory + 1} GiB of free memory. Name another node first."
        )
    for name, gib in space.items():
        row = cluster.storage(name)
        if row["avail"] - gib * _GIB < row["total"] // 20:
            raise RefusedError(
                f"Storage {name} needs {gib} GiB, and 5% must stay free. {remedy if gib > 1 else 'Free more.'}"
            )
