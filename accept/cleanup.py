"""Remove what a run has created, and nothing else.

Each thing carries the random name of its run. That name decides, not a list on this machine: a
process can be killed between a creation and its record.
"""

import re
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from functools import partial
from hashlib import sha256
from urllib.parse import unquote

from accept import inventory, waiting
from accept.api import Api, Row
from accept.errors import CheckError, require
from accept.inventory import Found
from accept.options import NAME, Options


@dataclass
class Cleanup:
    """The removal of the things of one run."""

    api: Api
    options: Options
    run: str
    unproven: set[str] = field(default_factory=set)
    """What has a VMID of the run, but stays, because it lacks the name of the run."""
    kept: dict[str, int] = field(default_factory=dict)
    """The backups of the run that stay because of ``--backups-stay``, with their VMIDs."""
    _failures: set[str] = field(default_factory=set)
    """Errors about volumes. They are kept, because a volume is hidden once its guest is gone."""
    _has_changed: bool = False

    def finish(self) -> None:
        """Remove everything, and then look at each VMID again. Only this proves that nothing is left."""
        self._require_range()
        self.remove()
        vmids = self.options.vmids
        for guest in inventory.guests(self.api, vmids):
            is_of_a_run = guest.belongs_to(inventory.ANY_RUN)
            require(not is_of_a_run, "another run uses these VMIDs, so wait for its end")
        self._failures.clear()
        reserved = inventory.reserved(self.api, vmids)
        self.unproven |= {f"{user} with VMID {vmid}" for vmid, user in reserved.items()}
        used = {row["vmid"] for row in inventory.listed(self.api)} | reserved.keys()
        try:
            inventory.reveal(self.api, self.run, [one for one in vmids if one not in used])
        finally:
            self.remove()
        require(not self._failures, "; ".join(sorted(self._failures)))

    def remove(self, spare: Collection[int] = ()) -> None:
        """Remove until a whole look finds nothing. With ``spare``, these guests and the tiny files stay."""

        def one_pass() -> None:
            self._has_changed = False
            self._remove_objects()
            self._require_no_tasks()
            _all(
                lambda: self._remove_guests(spare),
                lambda: self._remove_files(keeps_tiny=bool(spare)),
                self._remove_firewall,
            )
            require(not self._has_changed, "new things of the run still appear")

        waiting.until(one_pass, 300 * self.options.patience)

    def _require_range(self) -> None:
        rows = inventory.listed(self.api)
        near = {
            row["vmid"]
            for row in rows
            if row.get("pool") == NAME or self.run in row.get("name", "")
        }
        for guest in inventory.guests(self.api, near - set(self.options.vmids)):
            require(
                not guest.belongs_to(self.run),
                f"guest {guest.vmid} is of this run, so give the --first-vmid of that run",
            )

    @contextmanager
    def _noting_failure(self, remedy: str = "") -> Iterator[None]:
        try:
            yield
        except CheckError as error:
            self._failures.add(f"{error}{remedy}")

    def _delete(self, path: str, **params: object) -> None:
        self.api.do("DELETE", path, **params)
        self._has_changed = True

    def _marked(self, path: str) -> list[Row]:
        return [
            row for row in self.api.rows(path) if f"[qlop/v1 {self.run} " in row.get("comment", "")
        ]

    def _remove_objects(self) -> None:
        """Remove the jobs and HA objects first, because they start new tasks."""
        for row in self._marked("/cluster/backup"):
            if row["id"].startswith(f"qlop-{self.run}-"):  # A copy by hand has another id.
                self._delete(f"/cluster/backup/{row['id']}")
        for row in self._marked("/cluster/ha/resources"):
            if int(row["sid"].partition(":")[2]) in self.options.vmids:
                self._delete(f"/cluster/ha/resources/{row['sid']}")
        kind = "group" if self.api.get("/version")["version"].startswith("8.") else "rule"
        for row in self._marked(f"/cluster/ha/{kind}s"):
            self._delete(f"/cluster/ha/{kind}s/{row[kind]}")
        jobs = [
            one
            for one in self._marked("/cluster/replication")
            if int(one["guest"]) in self.options.vmids
        ]
        for row in jobs:
            if not row.get("remove_job"):
                self._delete(f"/cluster/replication/{row['id']}")
        require(not jobs, "PVE has not removed the replicated copies yet")

    def _require_no_tasks(self) -> None:
        """Wait for tasks, because a clone or a restore gets its notes only at the end."""
        user = self.options.token_id.partition("!")[0]
        for node in inventory.nodes(self.api, needs_all=False):
            for task in self.api.rows(f"/nodes/{node}/tasks", source="active", limit=10_000):
                vmid = re.match(r"\d+\b", str(task.get("id", "")))
                is_ours = (
                    int(vmid[0]) in self.options.vmids
                    if vmid
                    else task["user"].partition("!")[0] == user
                )
                is_console = task["type"].endswith(("proxy", "shell"))
                require(
                    not is_ours or is_console or task.get("endtime"),
                    f"task {task['upid']} still runs",
                )

    def _remove_guests(self, spare: Collection[int]) -> None:
        found = [
            one for one in inventory.guests(self.api, self.options.vmids) if one.vmid not in spare
        ]
        own = [one for one in found if one.belongs_to(self.run)]
        self.unproven = {one for one in self.unproven if not one.startswith("guest ")}
        self.unproven |= {f"guest {one.vmid}" for one in found if one not in own}
        with self._noting_failure():
            volumes = inventory.volumes(self.api, self.options.backup_storage) if own else []
            for row in volumes:
                if row["content"] == "backup" and int(row.get("vmid") or 0) in self.options.vmids:
                    self._remove_backup(row)
        with self._noting_failure():
            self._note_loose_disks(own)
        own.sort(key=lambda one: int(one.config.get("template", 0)))  # Linked clones go first.
        _all(*(partial(self.destroy, one) for one in own))

    def _note_loose_disks(self, own: list[Found]) -> None:
        """Note the disks that would outlast these guests. Later, the token no longer sees them."""
        if not own:
            return
        guests = {one.vmid: one for one in own}
        for row in inventory.volumes(self.api, *self.options.storages):
            guest = guests.get(int(row.get("vmid") or 0))
            if guest and row["content"] in {"images", "rootdir"}:
                name = re.split("[:/]", row["volid"])[-1]
                is_elsewhere = row["place"] not in {"", guest.node}
                if (
                    is_elsewhere
                    and name == f"vm-{guest.vmid}-cloudinit"
                    and self.options.power_off
                ):
                    self._delete(row["path"])  # A failover leaves it on the dead node.
                elif is_elsewhere or name not in str(guest.config):
                    self.unproven.add(f"volume {row['volid']} on {row['node']}")

    def destroy(self, guest: Found) -> None:
        """Stop and destroy a guest of the run, with the disks in its configuration."""
        guest = replace(guest, config=self.api.get(f"{guest.path}/config"))
        require(guest.belongs_to(self.run), f"guest {guest.vmid} is not of this run")
        tool = "qm" if guest.type == "qemu" else "pct"
        require(
            "lock" not in guest.config,
            f"guest {guest.vmid} is locked. If no task runs on it, run on {guest.node}: {tool} unlock {guest.vmid}",
        )
        if inventory.is_running(self.api, guest):
            self.api.do("POST", f"{guest.path}/status/stop")
        self._delete(guest.path)

    def _remove_files(self, *, keeps_tiny: bool) -> None:
        starts = [f"qlop-{sha256(self.run.encode()).hexdigest()[:6]}-"]  # as qlop names its files
        if not keeps_tiny:
            starts.append(f"{self.run}-")
        for row in inventory.volumes(self.api, NAME):
            if row["volid"].startswith(tuple(f"{NAME}:{row['content']}/{one}" for one in starts)):
                self._delete(row["path"])

    def _remove_backup(self, row: Row) -> None:
        if row["volid"] in self.kept:
            return
        text, name = "", f"backup {row['volid']}"
        with suppress(CheckError):  # An unreadable backup is not provably ours.
            text = self.api.get(f"/nodes/{row['node']}/vzdump/extractconfig", volume=row["volid"])
        if not inventory.is_marked(unquote(text), self.run, int(row["vmid"])):
            self.unproven.add(name)
            return
        self.unproven.discard(name)
        remedy = "a backup server must allow Datastore.Prune, or add --backups-stay"
        with self._noting_failure(f" ({name} stays; {remedy})"):
            if row.get("protected"):
                self.api.do("PUT", row["path"], protected=0)
            if self.options.backups_stay:
                self.kept[row["volid"]] = int(row["vmid"])
            else:
                self._delete(row["path"])

    def _remove_firewall(self) -> None:
        for row in self._marked("/cluster/firewall/groups"):
            path = f"/cluster/firewall/groups/{row['group']}"
            for _ in self.api.rows(path):
                self._delete(f"{path}/0")
            self._delete(path)
        for row in self._marked("/cluster/firewall/ipset"):
            self._delete(f"/cluster/firewall/ipset/{row['name']}", force=1)


def _all(*steps: Callable[[], None]) -> None:
    """Take all steps, so that one failure leaves nothing else behind. Then raise their errors."""
    errors = []
    for step in steps:
        try:
            step()
        except CheckError as error:
            errors.append(str(error))
    require(not errors, "; ".join(errors))
