"""Write the ``spec`` of a new service. It has only what the service does not inherit."""

import contextlib
import os
import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path

import typer

from qlop.cli.new import network
from qlop.cli.new.addresses import Addresses
from qlop.cli.new.storages import Storages
from qlop.cli.new.wishes import DEFAULT_IMAGE, NONE, Wishes
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.cli.setup.dialog import Dialog
from qlop.manifest.checks.ssh_keys import is_whole
from qlop.manifest.inherit.resolve import Resolver
from qlop.manifest.schema import suggestions
from qlop.manifest.schema.guest.source import APPLIANCES, CLOUD_IMAGES
from qlop.manifest.schema.validate import Entry
from qlop.manifest.schema.values.field_types import VOLUME_PATTERN
from qlop.manifest.schema.values.pve_limits import SSH_KEY_PATTERN
from qlop.manifest.yaml.paths import value_at
from qlop.manifest.yaml.positions import Yaml
from qlop.model.guest.guest import GuestKind
from qlop.model.observed.state import Observed, ObservedGuest
from qlop.model.observed.system_disk import system_disk
from qlop.model.reading import Known
from qlop.model.units import format_size, parse_size
from qlop.model.value_class import value_class

Spec = dict[str, Yaml]

_CONTENT = {"vm": "images", "container": "rootdir"}
_SIZE = {"vm": "20GiB", "container": "8GiB"}
NIGHTLY = "02:30"
KEEP = {"daily": 7, "weekly": 4}


@value_class
class Draft:
    """The wishes for a service, and the site. ``entries`` have the Cluster document."""

    wishes: Wishes
    entries: Sequence[Entry]
    observed: Observed
    addresses: Addresses
    dialog: Dialog

    def spec(self) -> Spec:
        """Return the keys of the service.

        Raises:
            CommandError: if a wish is not possible, or the cluster lacks something.
        """
        wishes, kind = self.wishes, self._kind()
        base, is_vm = self.inherited(kind), kind == "vm"
        if not wishes.storage and (other := self._storage_for_clone(kind, base)):
            return replace(self, wishes=replace(wishes, storage=other)).spec()
        spec: Spec = {"profiles": [*wishes.profile]} if wishes.profile else {}
        if base.get("type") != kind:
            spec["type"] = kind
        if wishes.image or wishes.template or "source" not in base:
            spec["source"] = self._source(kind)
        if wishes.cores is not None or ("cpu" not in base and not wishes.profile):
            spec["cpu"] = {"cores": 2 if wishes.cores is None else wishes.cores}
        if wishes.memory or "memory" not in base:
            spec["memory"] = wishes.memory or ("2GiB" if is_vm else "1GiB")
        source = mapping(spec.get("source") or base.get("source"))
        spec |= self._disk(kind, base, source)
        spec |= self._networks(kind, base)
        spec |= self._login(kind, base, source)
        is_built = self._image_of(source) is not None
        if is_vm and is_built and "agent" not in base:
            spec["agent"] = True
        if "onBoot" not in base and base.get("power") != "stopped":
            spec["onBoot"] = True
        return spec | self.backup(mapping(base.get("backup")), {**base, **spec})

    def _named(self, kind: str) -> dict[str, Entry]:
        return {entry.name: entry for entry in self.entries if entry.kind == kind}

    @property
    def _cluster(self) -> Entry:
        return next(entry for entry in self.entries if entry.kind == "Cluster")

    @property
    def _storages(self) -> Storages:
        return Storages(self._cluster, self.entries, self.observed)

    def _templates(self, name: str) -> list[ObservedGuest]:
        """Return the templates in PVE with this name or VMID, unless qlop builds it."""
        if not name or name in self._named("Template"):
            return []
        guests = self.observed.guests.values()
        return [one for one in guests if one.template and name in {one.name, str(one.vmid)}]

    def _kind(self) -> str:
        wishes, profiles = self.wishes, self._named("Profile")
        if wishes.container:
            return "container"
        for guest in self._templates(wishes.template):
            return "vm" if guest.kind is GuestKind.VM else "container"
        types = (profiles[name].spec.get("type") for name in reversed(wishes.profile or ()))
        return str(next(filter(None, types), "vm"))

    def inherited(self, kind: str) -> Mapping[str, Yaml]:
        """Return what a guest of this type gets from the defaults and its profiles."""
        resolver = Resolver(self._cluster, self._named("Profile"))
        return resolver.base(tuple(self.wishes.profile or ()), kind).spec

    def _source(self, kind: str) -> Spec:
        if name := self.wishes.template:
            clone: Spec = {"template": int(name) if name.isdecimal() else name}
            if self.wishes.storage:
                clone["storage"] = self.wishes.storage
            return {"clone": clone}
        key, names = ("image", CLOUD_IMAGES) if kind == "vm" else ("archive", APPLIANCES)
        name = self.wishes.image or DEFAULT_IMAGE
        if name not in names and not re.fullmatch(VOLUME_PATTERN, name):
            forms = f"write a volume (storage:path), or one of {', '.join(names)}"
            hint = suggestions.did_you_mean(name, names, forms)
            raise CommandError(f"{name} is not a volume or the short name of an {key}.", hint)
        return {key: name}

    def _image_of(self, source: Spec) -> Yaml:
        """Return the image of the template that qlop builds for a source, None if it builds none."""
        template = self._named("Template").get(str(value_at(source, ("clone", "template"))))
        if template is not None:
            return template.spec.get("image")
        return source["image"] if str(source.get("image")) in CLOUD_IMAGES else None

    def _disk(self, kind: str, base: Mapping[str, Yaml], source: Spec) -> Spec:
        wishes, is_vm, is_clone = self.wishes, kind == "vm", "clone" in source
        inherited = mappings(base.get("disks")) if is_vm else [mapping(base.get("rootfs"))]
        before = inherited[0] if inherited else {}
        slot, size = self._template_disk(str(before.get("slot", "")))
        disk = dict(before) or ({"slot": slot or "scsi0"} if is_vm else {})
        if wishes.storage or not (is_clone or "storage" in disk):
            disk["storage"] = wishes.storage or self._storage(kind, base)
        if disk.get("storage") == "":
            raise CommandError(
                f"No active storage has the content type {_CONTENT[kind]}.",
                "Add one in PVE: Datacenter > Storage. If the Cluster document has storages,"
                " add it there too.",
            )
        is_foreign = is_clone and self._image_of(source) is None
        if wishes.disk or not (is_foreign or "size" in disk):
            disk["size"] = wishes.disk or _SIZE[kind]
        elif size:
            disk.setdefault("size", format_size(size))
        if disk == before or disk.keys() <= {"slot"}:
            return {}
        return {"disks": [disk, *inherited[1:]]} if is_vm else {"rootfs": disk}

    def _template_disk(self, slot: str) -> tuple[str, int]:
        """Return the slot and size of the system disk, or of ``slot``, in the chosen template of PVE.

        Its copies on several nodes may differ. The largest is returned, because no disk shrinks.
        """
        found = [("", 0)]
        for one in self._templates(self.wishes.template):
            if isinstance(one.config, Known):
                disk = one.config.value.disks.get(slot or system_disk(one.kind, one.config.value))
                if disk is not None:
                    found.append((disk.slot, disk.size_bytes or 0))
        return max(found, key=lambda pair: pair[1])

    def _storage(self, kind: str, base: Mapping[str, Yaml], node: str = "") -> str:
        size = 0
        with contextlib.suppress(ValueError):  # The check of the manifest explains a wrong size.
            size = parse_size(self.wishes.disk or _SIZE[kind])
        return self._storages.for_disk(_CONTENT[kind], size, self._backup_storage(base), node)

    def _backup_storage(self, base: Mapping[str, Yaml]) -> str:
        """Return the storage that has the backups of the guest, or would get them later."""
        wish = "" if self.wishes.backup == NONE else self.wishes.backup
        best = next(iter(self._storages.for_backups), "")
        return str(wish or mapping(base.get("backup")).get("storage") or best)

    def _storage_for_clone(self, kind: str, base: Mapping[str, Yaml]) -> str:
        """Return another storage if the chosen template is on the one for backups, else ""."""
        name, backup = self.wishes.template, self._backup_storage(base)
        is_inherited = base.keys() & {"source", "disks", "rootfs"}
        if is_inherited or backup not in self._template_storages(name):
            return ""
        other = self._storage(kind, base, next((one.node for one in self._templates(name)), ""))
        return "" if other == backup else other

    def _template_storages(self, name: str) -> set[str]:
        if built := self._named("Template").get(name):
            return {str(built.spec.get("storage"))}
        return {
            disk.storage
            for one in self._templates(name)
            if isinstance(one.config, Known)
            for disk in one.config.value.disks.values()
            if disk.storage and not disk.is_cdrom
        }

    def backup(self, inherited: Spec, whole: Spec) -> Spec:
        """Return the backups that a person chooses. If nobody is asked, show how to add them."""
        wish, storages = self.wishes.backup, self._storages
        is_off = inherited.get("enabled") is False
        if not wish and (is_off or "storage" in inherited):
            return {}
        clone = mapping(value_at(whole, ("source", "clone")))
        parts = (clone, mapping(whole.get("rootfs")), *mappings(whole.get("disks")))
        disks = {str(one["storage"]) for one in parts if "storage" in one}
        disks = disks or self._template_storages(str(clone.get("template", "")))
        storage = storages.for_backup(wish, disks, self.dialog)
        if not storage:
            terminal.show_note(_offer([one for one in storages.for_backups if one not in disks]))
        if storage in {"", NONE}:
            return {"backup": {"enabled": False}} if storage and inherited else {}
        own: Spec = {"schedule": NIGHTLY, "storage": storage, "keep": {**KEEP}}
        own = {key: own[key] for key in own if key == "storage" or key not in inherited}
        return {"backup": own | {"enabled": True} if is_off else own}

    def _networks(self, kind: str, base: Mapping[str, Yaml]) -> Spec:
        wishes, inherited = self.wishes, mappings(base.get("networks"))
        first = inherited[0] if inherited else {}
        is_wished = wishes.address or wishes.bridge or wishes.gateway or wishes.vlan is not None
        if first.get("address") == network.DHCP and not is_wished:
            return {}
        chosen = network.choose(wishes, first, self.observed, self.addresses, self.dialog)
        prefixes = {"slot": "net"} if kind == "vm" else {"slot": "net", "name": "eth"}
        return {
            "networks": [
                {**{key: f"{prefix}{position}" for key, prefix in prefixes.items()}, **entry}
                for position, entry in enumerate([chosen, *inherited[1:]])
            ]
        }

    def _login(self, kind: str, base: Mapping[str, Yaml], source: Spec) -> Spec:
        wishes, key = self.wishes, "cloudInit" if kind == "vm" else "container"
        inherited = mapping(base.get(key))
        own: Spec = {}
        if kind == "vm":
            image = str(self._image_of(source))
            usual = image.partition("-")[0] if image in CLOUD_IMAGES else ""
            if wishes.user or (usual and "user" not in inherited):
                own["user"] = wishes.user or usual
        elif wishes.user:
            raise CommandError("The SSH key of a container is for root.", "Leave out --user.")
        elif "clone" in source:
            return {}  # PVE takes keys only with an archive.
        elif not inherited:
            own |= {"unprivileged": True, "features": {"nesting": True}}  # As PVE's wizard does.
        if wishes.ssh_key or not inherited.get("sshKeys"):
            keys = choose_ssh_keys(wishes.ssh_key, self.dialog)
            if keys:
                own["sshKeys"] = [*keys]
                terminal.show_note(_own_keys_note(key, is_inherited="sshKeys" in inherited))
        return {key: own} if own or key not in base else {}


def _own_keys_note(key: str, *, is_inherited: bool) -> str:
    """Return that a list of keys in a service replaces the shared one."""
    if is_inherited:
        return f"This guest does not get the inherited {key}.sshKeys, because it has its own."
    return f"If you add {key}.sshKeys to the defaults later, remove this key: it overrides them."


def _offer(storages: Sequence[str]) -> str:
    """Return how to add backups to a manifest that has none."""
    keep = ", ".join(f"{rule}: {count}" for rule, count in KEEP.items())
    first = "" if storages else " add another storage for backups in PVE. Then"
    storage = storages[0] if storages else "NAME"
    return (
        f"This guest gets no backups (--backup). For one each night,{first} add to its spec:"
        f' `backup: {{schedule: "{NIGHTLY}", storage: {storage}, keep: {{{keep}}}}}`'
    )


def mapping(value: Yaml) -> Spec:
    """Return a value if it is a mapping, else an empty one."""
    return value if isinstance(value, dict) else {}


def mappings(value: Yaml) -> list[Spec]:
    """Return the mappings in a value that is a list."""
    return [*map(mapping, value)] if isinstance(value, list) else []


# Find the public SSH keys of the person who runs the command.

_FILES = ("id_ed25519.pub", "id_ecdsa.pub", "id_rsa.pub", "id_ed25519_sk.pub", "id_ecdsa_sk.pub")
_CHARS_MAX = 64 * 1024


def choose_ssh_keys(given: str, dialog: Dialog) -> list[str]:
    """Return the keys in the file ``given``, else the user's own, else those that a person names.

    Raises:
        CommandError: if ``given`` has no public key.
    """
    if given:
        return _keys_of(given)
    homes = dict.fromkeys((f"~{os.environ.get('SUDO_USER', '')}", "~"))
    for file in (f"{home}/.ssh/{name}" for home in homes for name in _FILES):
        if os.access(os.path.expanduser(file), os.R_OK):  # noqa: PTH111 - no exceptions
            terminal.show_note(f"The SSH key is from {file}.")
            return _keys_of(file)
    while dialog.can_ask:
        try:
            return _keys_of(typer.prompt("Your public SSH key, or its file", NONE, err=True))
        except CommandError as error:
            terminal.show_error(str(error), error.remedy)
    return []


def _keys_of(given: str) -> list[str]:
    """Return the keys in a text or a file. Errors show neither, because it may be a private key."""
    if given == NONE:
        return []
    text, remedy = given, "Give a file that ends with .pub, or its line: ssh-ed25519 AAAA…"
    if not re.fullmatch(SSH_KEY_PATTERN, given.strip()):
        try:
            with Path(given).expanduser().open(encoding="utf-8", errors="replace") as file:
                text = file.read(_CHARS_MAX)
        except (OSError, RuntimeError) as error:
            reason = getattr(error, "strerror", "unknown user")
            raise CommandError(
                f"The file of the SSH key can't be read: {reason}", remedy
            ) from None
    lines = [line.strip() for line in text.splitlines()]
    keys = [line for line in lines if re.fullmatch(SSH_KEY_PATTERN, line)]
    if not keys:
        raise CommandError("This file has no public SSH key.", remedy)
    if not all(map(is_whole, keys)):
        raise CommandError("The SSH key is incomplete, so PVE would refuse it.", remedy)
    return keys
