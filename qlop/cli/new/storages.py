"""Choose the storages for the disk and the backups of a new guest, so that they differ."""

from collections.abc import Collection, Sequence

import typer

from qlop.cli.new.wishes import NONE
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.cli.setup.dialog import Dialog
from qlop.manifest.schema.validate import Entry
from qlop.manifest.yaml.paths import value_at
from qlop.model.observed.node import ObservedStorage
from qlop.model.observed.state import Observed

_FIXED_VOLUMES = frozenset({"iscsi", "iscsidirect", "nvmeof"})
"""PVE can't create a disk on these storages."""


class Storages:
    """The active storages that the Cluster document allows."""

    def __init__(self, cluster: Entry, entries: Sequence[Entry], observed: Observed) -> None:
        nodes, allowed = (cluster.spec.get(key) for key in ("nodes", "storages"))
        self._on_nodes: dict[str, list[ObservedStorage]] = {}
        for (name, node), store in sorted(observed.storages.items()):
            is_named = isinstance(nodes, list) and node in nodes
            is_allowed = not isinstance(allowed, list) or name in allowed
            if is_named and is_allowed and store.active and store.plugin not in _FIXED_VOLUMES:
                self._on_nodes.setdefault(name, []).append(store)
        used = [value_at(dict(entry.spec), ("backup", "storage")) for entry in entries]

        def rank(name: str) -> tuple[int, ...]:
            stores = self._on_nodes[name]
            is_server = stores[0].plugin == "pbs"
            return stores[0].shared, used.count(name), len(stores), is_server, self._room(name)

        self.for_backups = sorted(self._with("backup"), key=rank, reverse=True)
        """The storages that take backups, the best one first."""

    def for_disk(self, content: str, size: int, backup: str, node: str = "") -> str:
        """Return a storage with room for a disk, on ``node`` if it is given. Empty if none exists.

        It is not ``backup``, if possible. Then it is on most nodes, and takes no backups at all.
        """

        def rank(name: str) -> tuple[int, ...]:
            stores = self._on_nodes[name]
            fits = any(one.free_bytes > size for one in stores)
            is_apart = name not in self.for_backups
            return fits, name != backup, len(stores), is_apart, self._room(name)

        return max(self._with(content, node), key=rank, default="")

    def for_backup(self, wish: str, disks: Collection[str], dialog: Dialog) -> str:
        """Return the storage that a person chooses for backups, or ``NONE``. Empty if nobody does.

        Raises:
            CommandError: if the storage ``wish`` takes no backups, or a script has not chosen.
        """
        others = [name for name in self.for_backups if name not in disks]
        choices = ", ".join([*others, f"or {NONE}"]) if others else NONE
        while not wish and others:
            # Backups on a node's own storage are lost with the node, and can fill its system disk.
            default = others[0] if self._on_nodes[others[0]][0].shared else NONE
            question = f"Storage for a backup each night ({choices})"
            if not dialog.can_ask:
                if default == NONE:
                    break
                if dialog.says_yes:
                    return default
                remedy = f"in a script, add --backup {default} or --backup {NONE}"
                raise CommandError(f"No terminal for the question: {question}", remedy)
            answer = typer.prompt(question, default=default, err=True).strip()
            try:
                return self.for_backup(answer, disks, dialog)
            except CommandError as error:
                terminal.show_error(str(error))
        if wish not in {"", NONE, *self.for_backups}:
            raise CommandError(
                f"{wish} is not an active storage for backups that the Cluster document allows.",
                f"Choose {choices}.",
            )
        return wish

    def _with(self, content: str, node: str = "") -> list[str]:
        return [
            name
            for name, stores in self._on_nodes.items()
            if any(content in one.content and node in {"", one.node} for one in stores)
        ]

    def _room(self, name: str) -> int:
        return min(one.free_bytes for one in self._on_nodes[name])
