"""Read and change a VM's configuration: at once, or pending until its next start.

As in ``update_vm_api`` of ``qemu-server src/PVE/API2/Qemu.pm``, every change first goes to the
pending section. Then it is applied, by hotplug if the VM runs.
"""

import hashlib
import re
from collections.abc import Mapping

from pvesim.core.call import Call, Handlers, check_lock, write
from pvesim.core.engine import guest_lock
from pvesim.core.state import Guest, Task, Worker
from pvesim.guests import drives, grants, option_rules, ssh_keys, tags
from pvesim.messages import ApiError, Row, bad_parameters
from pvesim.outside import Json
from pvesim.qemu import disks as qemu_disks
from pvesim.qemu import hotplug
from pvesim.qemu import options as qemu_options
from pvesim.replication import copies
from pvesim.storage import volume_access, volumes

_NOT_CONFIG = {
    "node",
    "vmid",
    "digest",
    "background_delay",
    "skip_cloud_init",
    "import-working-storage",
    "skiplock",
    "delete",
    "revert",
    "force",
}


def read(call: Call) -> Json:
    """Answer ``GET …/config``. It includes pending values unless ``current=1``."""
    if call.get("snapshot") is not None and call.flag("current"):
        text = "cannot use 'snapshot' parameter with 'current'"
        raise bad_parameters({"snapshot": text, "current": text})
    guest = call.guest()
    row = qemu_options.shown(selected(call, guest), qemu_options.integer_options())
    return {**row, "digest": guest.digest()}


def selected(call: Call, guest: Guest) -> dict[str, str]:
    """Return the part of a configuration that a read asks for.

    Raises:
        ApiError: 500, the snapshot does not exist.
    """
    if (name := call.get("snapshot")) is not None:
        if name not in guest.snapshots:
            raise ApiError(f"snapshot '{name}' does not exist")
        return guest.snapshots[name]
    config = dict(guest.config)
    if not call.flag("current"):
        config.update(guest.pending)
        for option in guest.deletes:
            config.pop(option, None)
    return config


def pending(call: Call) -> Json:
    """Answer ``GET …/pending``."""
    guest, integers = call.guest(), qemu_options.integer_options()
    return pending_rows(
        guest,
        qemu_options.shown(guest.config, integers),
        qemu_options.shown(guest.pending, integers),
    )


def pending_rows(guest: Guest, current: Row, later: Row) -> list[Json]:
    """Return each option with its current and its pending value."""
    rows: list[Json] = []
    for key, value in current.items():
        row: Row = {"key": key, "value": value}
        if key in later:
            row["pending"] = later[key]
        if key in guest.deletes:
            row["delete"] = 2 if guest.deletes[key] else 1
        rows.append(row)
    rows += [{"key": key, "pending": value} for key, value in later.items() if key not in current]
    rows.append({"key": "digest", "value": guest.digest()})
    return rows


def put(call: Call) -> None:
    """Answer ``PUT …/config``. The change is complete when the answer is sent."""
    change = _prepared(call)
    call.enter()
    call.delay_s += _apply(call, change)


def post(call: Call) -> Json:
    """Answer ``POST …/config``. A worker makes the change."""
    change = _prepared(call)
    return call.fork("qmconfig", call.vmid, lambda task: _work(call, task, change))


def _work(call: Call, task: Task, change: _Change) -> Worker:
    yield from call.world.hold(task, guest_lock(call.vmid))
    _check_config(call, change)
    task.say(change.line)
    yield call.world.spec.timing.config_s
    created = qemu_disks.Created()
    seconds = _apply(call, change, created)
    for line in created.lines:
        task.say(line)
    yield seconds


class _Change:
    """A checked change: the options to set, to remove and to revert."""

    __slots__ = ("delete", "force", "line", "params", "revert")

    def __init__(self, call: Call) -> None:
        call.refuse_skiplock()
        given = {key: value for key, value in call.params.items() if key not in {"node", "vmid"}}
        shown = {
            key: "<hidden>" if key == "cipassword" else given[key]
            for key in sorted(given)
            if key not in {"digest", "background_delay", "skip_cloud_init"}
        }
        words = " ".join(f"-{key} {value}" for key, value in shown.items())
        self.line = f"update VM {call.vmid}: {words}"
        self.params = {key: value for key, value in given.items() if key not in _NOT_CONFIG}
        self.force = call.flag("force")
        if "sshkeys" in self.params:
            ssh_keys.check(self.params["sshkeys"])
        if not self.params and not call.text("delete") and not call.text("revert"):
            raise ApiError("no options specified")
        if (alias := self.params.pop("cdrom", None)) is not None:
            self.params["ide2"] = f"{alias},media=cdrom"
        self.revert = self._revert(call)
        self.delete = self._delete(call)

    def _revert(self, call: Call) -> list[str]:
        names = split_list(call.text("revert"))
        for option in names:
            if not qemu_options.exists(option):
                raise bad_parameters({"revert": f"unknown option '{option}'"})
            if option in self.params:
                raise bad_parameters(
                    {"delete": f"you can't use '-{option}' and -revert {option}' at the same time"}
                )
        return names

    def _delete(self, call: Call) -> list[str]:
        names = ["ide2" if name == "cdrom" else name for name in split_list(call.text("delete"))]
        for option in names:
            if option in self.params:
                raise bad_parameters(
                    {"delete": f"you can't use '-{option}' and -delete {option}' at the same time"}
                )
            if option in self.revert:
                raise bad_parameters(
                    {
                        "revert": f"you can't use '-delete {option}' and -revert {option}' at the same time"
                    }
                )
            if not qemu_options.exists(option):
                raise bad_parameters({"delete": f"unknown option '{option}'"})
        return names


def split_list(value: str) -> list[str]:
    """Return the items of a PVE list, separated by comma, semicolon, space or NUL."""
    return [item for item in re.split(r"[,;\s\0]+", value) if item]


def _prepared(call: Call) -> _Change:
    world = call.world
    change = _Change(call)
    qemu_disks.check_drives(call, change.params)
    for option, value in change.params.items():
        if re.fullmatch(r"net\d+", option):
            change.params[option] = qemu_options.print_net(world, value)
        elif option == "vmgenid" and value == "1":
            change.params[option] = qemu_options.new_uuid(world)
        elif option == "hookscript":
            _check_hookscript(call, value)
    qemu_options.check_permissions(call, call.vmid, change.delete)
    qemu_options.check_permissions(call, call.vmid, change.params)
    qemu_disks.check_storage_access(call, change.params, call.vmid)
    copies.check_new_volumes(call.world, call.vmid, change.params)
    _check_config(call, change)
    old = call.guest().config
    for names, verb in ((change.delete, "delete"), (change.params, "modify")):
        touched = {key: old[key] for key in names if key in old}
        grants.check_devices(call, touched, call.vmid, verb=verb)
    grants.check_devices(call, change.params, call.vmid, verb="modify")
    if "tags" in change.params or "tags" in change.delete:
        tags.check(call, call.vmid, old.get("tags", ""), change.params.get("tags", ""))
    touched = {key: old[key] for key in (*change.params, *change.delete) if key in old}
    grants.check_bridges(call, touched, change.params)
    grants.check_cpu_model(call, change.params, old.get("cpu", ""))
    return change


def _check_hookscript(call: Call, volid: str) -> None:
    """Refuse a volume that is not a script in the snippets of a storage (``check_hookscript``)."""
    parts = volume_access.split(volid)
    if parts is None:
        raise bad_parameters({"hookscript": f"unable to parse volume ID '{volid}'\n"})
    volume = volume_access.named(volumes.config_of(call.world, parts[0]), parts[1])
    if volume.content != "snippets":
        raise bad_parameters({"hookscript": f"'{volid}' is not in the snippets directory\n"})
    if volumes.find(call.world, volid, call.node) is None:
        raise bad_parameters({"hookscript": f"script '{volid}' does not exist\n"})


def _check_config(call: Call, change: _Change) -> Guest:
    guest = call.guest()
    if (digest := call.get("digest")) and digest != guest.digest():
        raise ApiError("checksum mismatch (file change by other user?)")
    check_lock(guest, *(("suspended",) if "vmstate" in change.delete else ()))
    _check_balloon(guest, change.params)
    return guest


def _check_balloon(guest: Guest, params: Mapping[str, str]) -> None:
    if "memory" not in params and "balloon" not in params:
        return
    merged = {**guest.config, **guest.pending, **params}
    if int(merged.get("balloon", "0")) > qemu_options.memory_mib(merged):
        raise ApiError("balloon value too large (must be smaller than assigned memory)")


def _apply(call: Call, change: _Change, created: qemu_disks.Created | None = None) -> float:
    """Make the change, and return the seconds it takes."""
    world = call.world
    guest = _check_config(call, change)
    created = created or qemu_disks.Created()
    world.note(call.node, call.who.full, change.line)
    delete = list(change.delete)
    params = dict(change.params)
    for option in change.revert:
        if option in guest.config:
            params[option] = guest.config[option]
        elif option in guest.pending:
            delete.append(option)
    modified = _to_pending(call, guest, change, delete=delete, params=params, created=created)
    cleanup(guest)
    write(world, guest)
    if not guest.pending and not guest.deletes:
        return created.seconds
    errors: dict[str, str] = {}
    seconds = 0.0
    if guest.is_running:
        errors, seconds = hotplug.apply_hot(world, guest, modified)
    else:
        hotplug.apply_cold(world, guest)
    write(world, guest)
    if errors:
        error = bad_parameters(errors)
        error.delay_s = seconds
        raise error
    return created.seconds + seconds


def _to_pending(
    call: Call,
    guest: Guest,
    change: _Change,
    *,
    delete: list[str],
    params: dict[str, str],
    created: qemu_disks.Created,
) -> set[str]:
    modified: set[str] = set()
    order = drives.parse(guest.config.get("boot", ""), "legacy").get("order", "")
    bootorder = [name for name in order.split(";") if name]
    for option in delete:
        if option not in guest.config and option not in guest.pending:
            continue
        modified.add(option)
        if option in bootorder:
            bootorder.remove(option)
            guest.pending["boot"] = f"order={';'.join(bootorder)}" if bootorder else " "
            modified.add("boot")
        _delete_one(call, guest, option, force=change.force)
    for option in sorted(params):
        value = params[option]
        modified.add(option)
        if guest.pending.get(option) == value:
            continue
        _set_one(call, guest, option, value, created)
        new = guest.pending.get(option, "")
        is_rom = drives.is_drive(option) and drives.is_cdrom(new) and "cloudinit" not in new
        if is_rom and bootorder and option not in bootorder:
            bootorder.append(option)
            guest.pending["boot"] = f"order={';'.join(bootorder)}"
            modified.add("boot")
        guest.deletes.pop(option, None)
    if "ostype" in params and "machine" not in modified and "machine" not in guest.pending:
        machine = option_rules.pinned_machine(guest.config.get("machine", ""), params["ostype"])
        if machine:
            guest.pending["machine"] = machine
    _check_boot_order(guest, params, delete)
    return modified


def _delete_one(call: Call, guest: Guest, option: str, *, force: bool) -> None:
    world = call.world
    value = guest.config.get(option, guest.pending.get(option, ""))
    was_pending = guest.pending.pop(option, None)
    is_protected = guest.config.get("protection") == "1"
    if option.startswith("unused"):
        volid = drives.parse(value).get("file", "")
        if is_protected:
            raise ApiError(f"can't remove unused disk '{volid}' - protection mode enabled")
        qemu_disks.free_unused(world, guest, option)
    elif drives.is_drive(option):
        if is_protected:
            raise ApiError(f"can't remove drive '{option}' - protection mode enabled")
        qemu_options.check_drive_permission(call, guest.vmid, value)
        if was_pending is not None:
            qemu_disks.register_unused(world, guest, was_pending)
        guest.deletes[option] = force
    elif option == "tags":
        guest.config.pop(option, None)
    elif option == "vmstate":
        for key in ("vmstate", "lock", "runningmachine", "runningcpu"):
            guest.config.pop(key, None)
    else:
        guest.deletes[option] = force


def _set_one(
    call: Call, guest: Guest, option: str, value: str, created: qemu_disks.Created
) -> None:
    if drives.is_drive(option):
        qemu_options.check_drive_permission(call, guest.vmid, guest.config.get(option, value))
        qemu_options.check_drive_permission(call, guest.vmid, value)
        option_rules.check_format(call.world, option, value)
        if option == "tpmstate0" and option in guest.config:
            option_rules.check_tpm(guest.config[option], value)
        if option in guest.pending:
            qemu_disks.register_unused(call.world, guest, guest.pending[option])
        if (drive := drives.parse(value)).get("file", "").startswith("/dev/"):
            created.values[option] = drives.show(drive)  # A node has every disk that root names.
        else:
            qemu_disks.create(call.world, guest.node, guest.vmid, {option: value}, created)
        guest.pending[option] = created.values[option]
    elif option == "tags":
        guest.pending[option] = tags.unique(call.world, value) or " "
    elif option == "cipassword":
        # PVE draws a new salt for each write, so an earlier password makes a new instance too.
        old = guest.config.get(option)
        salt = hashlib.sha256(old.encode()).hexdigest()[:8] if old else "pvesim"
        guest.config[option] = stored_password(value, guest.config.get("ostype", ""), salt)
    else:
        option_rules.check_hardware(option, value)
        guest.pending[option] = value


def stored_password(password: str, ostype: str, salt: str = "pvesim") -> str:
    """Return a password as PVE stores it: as a hash, except for Windows. No login accepts this hash."""
    if ostype.startswith("w") or re.match(r"\$([156]|2[ay])\$.+\$.", password):
        return password
    return f"$5${salt}${hashlib.sha256(password.encode()).hexdigest()[:43]}"


def _check_boot_order(guest: Guest, params: Mapping[str, str], delete: list[str]) -> None:
    if "boot" not in params:
        return
    order = drives.parse(params["boot"], "legacy").get("order", "")
    for device in split_list(order):
        there = device in guest.config or device in guest.pending or device in params
        if not there or device in delete:
            guest.pending.pop("boot", None)
            raise ApiError(f"invalid bootorder: device '{device}' does not exist'")


def cleanup(guest: Guest) -> None:
    """Remove pending changes that change nothing (``cleanup_pending``)."""
    for option in [
        name for name, value in guest.pending.items() if guest.config.get(name) == value
    ]:
        del guest.pending[option]
    for option in [name for name in guest.deletes if name not in guest.config]:
        del guest.deletes[option]


def unlink(call: Call) -> None:
    """Answer ``PUT …/unlink``. It deletes the drives from the configuration."""
    call.params = {
        "node": call.params["node"],
        "vmid": call.params["vmid"],
        "delete": call.params["idlist"],
        **({"force": call.params["force"]} if "force" in call.params else {}),
    }
    put(call)


HANDLERS: Handlers = {
    "GET /nodes/{node}/qemu/{vmid}/config": read,
    "PUT /nodes/{node}/qemu/{vmid}/config": put,
    "POST /nodes/{node}/qemu/{vmid}/config": post,
    "GET /nodes/{node}/qemu/{vmid}/pending": pending,
    "PUT /nodes/{node}/qemu/{vmid}/unlink": unlink,
}
