"""List rules of the simulator, a change that breaks each, and the test that must fail then."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True, kw_only=True)
class Mutant:
    """A rule of PVE in ``pvesim.MODULE``, and how to break it.

    Its text ``rule`` is replaced by ``instead``. Then ``catcher`` must fail: a story of the
    recordings (see ``tests.contract.recordings``), ``https: NAME`` if it must be played over
    HTTPS, or ``story: NAME`` of ``tests/scenarios``.
    """

    name: str
    module: str
    rule: str
    instead: str
    catcher: str = "stopped guests"


MUTANTS = (
    Mutant(
        name="an error ends the connection",
        module="http.http",
        rule="keeps = answer.status < 400 and",
        instead="keeps =",
        catcher="https: http",
    ),
    Mutant(
        name="answers of pvedaemon have two Connection headers",
        module="cluster",
        rule='return ("close",) if call.route.protected else ()',
        instead="return ()",
        catcher="https: http",
    ),
    Mutant(
        name="another node's proxy keeps connections for reads only",
        module="cluster",
        rule='    if call.route.method != "GET":\n        return ("close",)\n',
        instead="",
        catcher="https: two nodes",
    ),
    Mutant(
        name="a path outside the API answers with plain text",
        module="http.proxy",
        rule="return self._plain(500, f\"no such file '{path}'\\n\")",
        instead="return self._plain(404, f\"no such file '{path}'\\n\")",
        catcher="https: http",
    ),
    Mutant(
        name="a 401 comes after three seconds, without a body",
        module="core.access",
        rule="status=401, delay_s=AUTH_DELAY_S, empty=True",
        instead="status=401, delay_s=AUTH_DELAY_S",
        catcher="https: http",
    ),
    Mutant(
        name="a change with a cookie needs a CSRF token",
        module="core.access",
        rule="if is_mutation and self.csrf.get(ticket) != csrf:",
        instead="if False:",
        catcher="http",
    ),
    Mutant(
        name="a token needs privileges of its own",
        module="core.access",
        rule='return own & self._granted(path, {("token", who.full)}, set())',
        instead="return own",
        catcher="access",
    ),
    Mutant(
        name="permissions are checked before parameters",
        module="cluster",
        rule="            guard.check(world, route, who, {**raw, **at})",
        instead="            params.checked(route, raw, at), guard.check(world, route, who, {**raw, **at})",
        catcher="access",
    ),
    Mutant(
        name="a body must not contradict the path",
        module="cluster",
        rule="if name in raw and str(raw[name]) != value:",
        instead="if False:",
        catcher="http",
    ),
    Mutant(
        name="booleans are 0 and 1",
        module="schema.params",
        rule='case "b" if value not in {"0", "1"}:',
        instead='case "b" if value not in {"0", "1", "on", "yes", "true", "True"}:',
    ),
    Mutant(
        name="numbers have limits",
        module="schema.params",
        rule="if spec.minimum is not None and number < spec.minimum:",
        instead="if False:",
    ),
    Mutant(
        name="unknown parameters are refused",
        module="schema.params",
        rule="        elif not route.open:\n            errors[name] = _UNKNOWN",
        instead="",
    ),
    Mutant(
        name="an unescaped equals sign cuts a value",
        module="http.form_decoding",
        rule='pieces = part.split("=")',
        instead='pieces = part.split("=", 1)',
    ),
    Mutant(
        name="a semicolon separates parameters",
        module="http.form_decoding",
        rule='for part in re.split("[&;]", text):',
        instead='for part in re.split("[&]", text):',
    ),
    Mutant(
        name="another node that is down is a 595",
        module="cluster",
        rule="if node != contacted and not world.is_reachable(node):",
        instead="if False:",
        catcher="two nodes",
    ),
    Mutant(
        name="calls of pvedaemon are a 595 without it",
        module="cluster",
        rule="if route.protected and not world.nodes[node].daemon_up:",
        instead="if False:",
        catcher="daemon down",
    ),
    Mutant(
        name="a VMID can't be used twice",
        module="qemu.create",
        rule="    refuse_taken(call, vmid)\n    for key",
        instead="    for key",
    ),
    Mutant(
        name="creation adds an order of boot devices",
        module="qemu.create",
        rule='if "boot" not in done:',
        instead="if False:",
    ),
    Mutant(
        name="a protected guest is not destroyed",
        module="guests.destroy",
        rule='if guest.config.get("protection") == "1":',
        instead="if False:",
    ),
    Mutant(
        name="a running guest is not destroyed",
        module="qemu.create",
        rule='    if guest.is_running:\n        raise ApiError(f"VM {call.vmid} is running',
        instead='    if False:\n        raise ApiError(f"VM {call.vmid} is running',
        catcher="running vm",
    ),
    Mutant(
        name="a template with linked clones is not destroyed",
        module="guests.destroy",
        rule="    _refuse_used_base(call, guest)\n",
        instead="",
    ),
    Mutant(
        name="the disks of a destroyed guest are deleted",
        module="guests.destroy",
        rule="    volumes.drop(world, volume)\n",
        instead="    pass\n",
    ),
    Mutant(
        name="a VM with snapshots can't become a template",
        module="qemu.create",
        rule="if guest.snapshots:",
        instead="if False:",
    ),
    Mutant(
        name="a stale digest is refused",
        module="qemu.config",
        rule='if (digest := call.get("digest")) and digest != guest.digest():',
        instead="if False:",
    ),
    Mutant(
        name="a lock mark prevents changes",
        module="core.call",
        rule="if guest.lock is not None and guest.lock not in allowed:",
        instead="if False:",
    ),
    Mutant(
        name="a read shows pending values",
        module="qemu.config",
        rule="config.update(guest.pending)",
        instead="pass",
        catcher="running vm",
    ),
    Mutant(
        name="a change without hotplug stays pending",
        module="qemu.hotplug",
        rule='_need(option in {"cpuunits", "cpulimit"})',
        instead="pass",
        catcher="running vm",
    ),
    Mutant(
        name="a detached disk is kept as unused",
        module="qemu.disks",
        rule="    add_unused(world, guest, file)\n",
        instead="",
    ),
    Mutant(
        name="the MAC address is the value of the model",
        module="qemu.options",
        rule='[f"{model}={mac}", *',
        instead='[f"{model},macaddr={mac}", *',
    ),
    Mutant(
        name="an update stores tags in lower case",
        module="guests.tags",
        rule="split(text.lower())",
        instead="split(text)",
    ),
    Mutant(
        name="a password is not shown",
        module="qemu.options",
        rule="row[key] = HIDDEN",
        instead="row[key] = value",
    ),
    Mutant(
        name="only root can set raw options",
        module="qemu.options",
        rule="raise ApiError(f\"only root can set '{option}' config\")",
        instead="continue",
    ),
    Mutant(
        name="an unknown option can't be deleted",
        module="qemu.config",
        rule='if not qemu_options.exists(option):\n                raise bad_parameters({"delete"',
        instead='if False:\n                raise bad_parameters({"delete"',
    ),
    Mutant(
        name="a running guest can't be started",
        module="guests.power",
        rule='    if guest.is_running:\n        raise TaskError(f"VM {guest.vmid} already running")',
        instead="",
        catcher="running vm",
    ),
    Mutant(
        name="a template can't be started",
        module="qemu.power",
        rule="    if guest.is_template:\n        raise TaskError(\"you can't start a vm",
        instead="    if False:\n        raise TaskError(\"you can't start a vm",
    ),
    Mutant(
        name="reboot, reset and suspend need a running VM",
        module="qemu.power",
        rule='    if not guest.is_running:\n        raise ApiError(f"VM {call.vmid} not running")\n    return guest',
        instead="    return guest",
        catcher="running vm",
    ),
    Mutant(
        name="stopping a stopped container is refused",
        module="lxc.power",
        rule="    if not _is_running(call):\n        raise ApiError",
        instead="    if False:\n        raise ApiError",
        catcher="containers",
    ),
    Mutant(
        name="a guest that ignores a shutdown continues to run",
        module="guests.power",
        rule="        if guest.run is run and not force:",
        instead="        if False:",
        catcher="running vm",
    ),
    Mutant(
        name="an API reboot applies pending changes and starts the VM again",
        module="qemu.power",
        rule="    power.reboot_later(world, guest)",
        instead="    pass",
        catcher="guest os",
    ),
    Mutant(
        name="a paused VM can't be rebooted",
        module="qemu.power",
        rule='    if guest.run.paused:\n        raise ApiError("VM is paused - cannot shutdown")\n    return',
        instead="    return",
        catcher="guest os",
    ),
    Mutant(
        name="a call to a silent agent takes three seconds",
        module="guests.power",
        rule="if run is None or run.paused or run.hung or guest.agent_hung or not run.has_agent:",
        instead="if run is None:",
        catcher="guest os",
    ),
    Mutant(
        name="a snapshot name can't be used twice",
        module="guests.snapshots",
        rule='    if name in guest.snapshots:\n        raise TaskError(f"snapshot name',
        instead='    if False:\n        raise TaskError(f"snapshot name',
    ),
    Mutant(
        name="raw images in a directory have no snapshots",
        module="storage.volumes",
        rule='return volume.format == "qcow2"',
        instead="return True",
    ),
    Mutant(
        name="the list of snapshots ends with current",
        module="guests.snapshots",
        rule="    rows.append(current)\n",
        instead="",
    ),
    Mutant(
        name="a rollback stops the guest",
        module="guests.snapshots",
        rule="        power.kill(world, guest)\n",
        instead="        pass\n",
        catcher="containers",
    ),
    Mutant(
        name="only a template has linked clones",
        module="qemu.clone",
        rule="else not guest.is_template",
        instead="else False",
    ),
    Mutant(
        name="a clone without a name gets a default name",
        module="qemu.clone",
        rule='config["name"] = call.get("name") or f"Copy-of-VM-{source_name}"',
        instead='config["name"] = call.get("name") or f"{source_name}"',
    ),
    Mutant(
        name="a failed clone is deleted",
        module="qemu.clone",
        rule="        world.forget(copy)\n",
        instead="",
        catcher="story: clone-fails-halfway",
    ),
    Mutant(
        name="a running VM migrates only with the option online",
        module="qemu.migrate",
        rule='if guest.is_running and not call.flag("online"):',
        instead="if False:",
        catcher="two nodes",
    ),
    Mutant(
        name="live migration of local disks needs an option",
        module="qemu.migrate",
        rule='if _is_mirrored(guest, key, volume) and not call.flag("with-local-disks"):',
        instead="if False:",
        catcher="two nodes",
    ),
    Mutant(
        name="a guest under HA is started by the HA manager",
        module="ha.requests",
        rule='return service is not None and service.request != "ignored"',
        instead="return False",
        catcher="ha",
    ),
    Mutant(
        name="a service that fails to start ends in error",
        module="ha.crm",
        rule='service.enter("error")\n            return\n        service.enter("started")',
        instead='service.enter("started")',
        catcher="ha",
    ),
    Mutant(
        name="services of a failed node are recovered on another node",
        module="ha.crm",
        rule='        service.enter("recovery")',
        instead="        pass",
        catcher="ha",
    ),
    Mutant(
        name="an unknown task has a status of 400",
        module="nodes.tasks",
        rule='        raise bad_parameters({"upid": "no such task"})',
        instead='        raise ApiError("no such task")',
        catcher="tasks",
    ),
    Mutant(
        name="the lines of a log are numbered from one",
        module="nodes.tasks",
        rule='{"n": start + offset + 1, "t": line}',
        instead='{"n": str(offset), "t": line}',
        catcher="tasks",
    ),
    Mutant(
        name="without quorum no change is possible",
        module="core.engine",
        rule="        if self.is_quorate() and not (what and is_alone):\n            return\n        if what:",
        instead="        if True:\n            return\n        if what:",
        catcher="two nodes",
    ),
    Mutant(
        name="a guest is locked during its backup",
        module="backup.vzdump",
        rule='guest.config["lock"] = "backup"',
        instead="pass",
        catcher="story: backup-runs",
    ),
    Mutant(
        name="a disk can't shrink",
        module="guests.disks",
        rule="shrinking disks is not supported",
        instead="shrinking is fine",
    ),
)
