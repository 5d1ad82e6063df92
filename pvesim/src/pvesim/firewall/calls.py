"""Answer the calls about the firewall of the cluster, its nodes and its guests."""

from pvesim.core.call import Call, Handler, Handlers, constant
from pvesim.firewall import names, rules, sections
from pvesim.messages import Row, SimResponse, bad_parameters
from pvesim.outside import Json
from pvesim.qemu.config import split_list

_NOT_OPTIONS = {"node", "vmid", "delete", "digest"}


def options(call: Call) -> Json:
    """Answer ``GET …/firewall/options``."""
    return sections.with_digest([_options(call)])[0]


def set_options(call: Call) -> None:
    """Answer ``PUT …/firewall/options``. For the cluster, ``enable=2`` stores the time."""
    deleted = split_list(call.text("delete"))
    for name in deleted:
        if name in _NOT_OPTIONS or call.route.spec(name) is None:
            raise bad_parameters({"delete": f"no such option '{name}'"})
    sections.check_digest(call, [_options(call)])
    stored = call.world.firewall.setdefault(sections.scope_of(call), {})
    for name in deleted:
        stored.pop(name, None)
    stored.update({key: value for key, value in call.params.items() if key not in _NOT_OPTIONS})
    if call.number("enable") > 1:
        stored["enable"] = str(int(call.world.now))


def log(call: Call) -> Json:
    """Answer ``GET …/firewall/log``. Rules of groups are only in the log of the node."""
    if call.world.real is not None:
        call.world.real.write_firewall_logs()
    written = call.world.firewall_logs.get(call.node, ())
    if not written and not call.get("since"):  # The recorded cluster had no logger.
        return [{"n": 1, "t": "unable to open file - No such file or directory"}]
    start, prefix = call.number("start"), f"{call.vmid} " if "vmid" in call.params else ""
    lines = [
        line for at, line in written if at >= call.number("since") and line.startswith(prefix)
    ]
    rows: list[Json] = [{"n": n, "t": line} for n, line in enumerate(lines or ["no content"], 1)]
    return rows[start : start + (call.number("limit", 50) or len(rows))]


def _options(call: Call) -> Row:
    stored = call.world.firewall.get(sections.scope_of(call), {})
    return {key: int(value) if value.isdigit() else value for key, value in stored.items()}


def _rule_routes(path: str) -> dict[str, Handler]:
    return {
        f"GET {path}": rules.listing,
        f"POST {path}": rules.add,
        f"GET {path}/{{pos}}": rules.read,
        f"PUT {path}/{{pos}}": rules.update,
        f"DELETE {path}/{{pos}}": rules.delete,
    }


def _file_routes(base: str, index: str) -> dict[str, Handler]:
    return {
        f"GET {base}": constant([{"name": name} for name in index.split()]),
        f"GET {base}/options": options,
        f"PUT {base}/options": set_options,
        **_rule_routes(f"{base}/rules"),
    }


def _name_routes(base: str) -> dict[str, Handler]:
    return {
        f"GET {base}/refs": names.references,
        f"GET {base}/ipset": names.listing("ipset"),
        f"POST {base}/ipset": names.write_set,
        f"DELETE {base}/ipset/{{name}}": names.delete_set,
        f"GET {base}/ipset/{{name}}": names.members,
        f"POST {base}/ipset/{{name}}": names.add_member,
        f"GET {base}/ipset/{{name}}/{{cidr}}": names.member,
        f"PUT {base}/ipset/{{name}}/{{cidr}}": names.update_member,
        f"DELETE {base}/ipset/{{name}}/{{cidr}}": names.delete_member,
        f"GET {base}/aliases": names.listing("aliases"),
        f"POST {base}/aliases": names.add_alias,
        f"GET {base}/aliases/{{name}}": names.alias,
        f"PUT {base}/aliases/{{name}}": names.update_alias,
        f"DELETE {base}/aliases/{{name}}": names.delete_alias,
    }


def _guest_routes(base: str) -> dict[str, Handler]:
    index = "rules aliases ipset refs options"
    return {**_file_routes(base, index), **_name_routes(base), f"GET {base}/log": log}


def _locked(handler: Handler) -> Handler:
    """Return a handler that first takes the lock of the configuration file, which needs quorum."""

    def write(call: Call) -> Json | SimResponse:
        kind, _, name = sections.scope_of(call).partition("/")
        lock = {"guest": f"vm-{name}", "node": f"host-{name}"}.get(kind, "cluster")
        call.world.need_quorum(f"firewall-{lock}")
        return handler(call)

    return write


_ROUTES: Handlers = {
    **_file_routes("/cluster/firewall", "aliases rules options groups ipset macros refs"),
    **_name_routes("/cluster/firewall"),
    **_rule_routes("/cluster/firewall/groups/{group}"),
    **_file_routes("/nodes/{node}/firewall", "rules options log"),
    **_guest_routes("/nodes/{node}/qemu/{vmid}/firewall"),
    **_guest_routes("/nodes/{node}/lxc/{vmid}/firewall"),
    "GET /nodes/{node}/firewall/log": log,
    "GET /cluster/firewall/macros": constant(
        [{"macro": name, "descr": name} for name in rules.MACROS]
    ),
    "GET /cluster/firewall/groups": names.listing("groups"),
    "POST /cluster/firewall/groups": names.write_group,
    "DELETE /cluster/firewall/groups/{group}": names.delete_group,
}

HANDLERS: Handlers = {
    route: handler if route.startswith("GET ") else _locked(handler)
    for route, handler in _ROUTES.items()
}
