"""Store security groups, IP sets and aliases. Each can be deleted while rules use it."""

from ipaddress import ip_network

from pvesim.core.call import Call, Handler
from pvesim.firewall import rules, sections
from pvesim.messages import ApiError, Row, bad_parameters
from pvesim.outside import Json
from pvesim.schema.firewall_formats import ALIAS


def listing(kind: str) -> Handler:
    """Return the handler that lists ``groups``, ``ipset`` or ``aliases``."""
    return lambda call: sections.with_digest([*_entries(call, kind).values()])


def write_group(call: Call) -> None:
    """Answer ``POST /cluster/firewall/groups``. Rules follow a group that is renamed."""
    old, new = _write_name(call, "groups", "group", "Security group")
    stored = call.world.rules
    stored[f"group/{new}"] = stored.pop(f"group/{old}", [])
    for rule in (rule for listed in stored.values() for rule in listed):
        if (rule.get("type"), rule.get("action")) == ("group", old):
            rule["action"] = new


def delete_group(call: Call) -> None:
    """Answer ``DELETE /cluster/firewall/groups/{group}``."""
    if rules.stored_rules(call):
        raise ApiError(f"Security group '{call.text('group')}' is not empty")
    del call.world.firewall["groups/cluster"][call.text("group")]


def write_set(call: Call) -> None:
    """Answer ``POST …/ipset``."""
    old, new = _write_name(call, "ipset", "name", "IPSet")
    stored, section = call.world.firewall, _section(call, "members")
    stored[f"{section}/{new}"] = stored.pop(f"{section}/{old}", {})


def delete_set(call: Call) -> None:
    """Answer ``DELETE …/ipset/{name}``."""
    if _members(call) and not call.flag("force"):
        raise ApiError(f"IPSet '{call.text('name')}' is not empty")
    call.world.firewall.pop(_set_section(call), None)
    del call.world.firewall[_section(call, "ipset")][call.text("name")]


def members(call: Call) -> Json:
    """Answer ``GET …/ipset/{name}``."""
    return sections.with_digest([*_members(call).values()])


def add_member(call: Call) -> None:
    """Answer ``POST …/ipset/{name}``. A network loses its host bits, an address its prefix."""
    found, cidr = _members(call), call.text("cidr")
    if not ALIAS.fullmatch(cidr):
        network = ip_network(cidr, strict=False)
        cidr = str(network[0] if network.num_addresses == 1 else network)
    elif not rules.address_of(call.world, sections.scope_of(call), cidr):
        raise ApiError(f"no such alias '{cidr}'")
    if cidr in found:
        raise bad_parameters({"cidr": f"address '{cidr}' already exists"})
    if cidr.endswith("/0"):
        raise bad_parameters({"cidr": "a zero prefix is not allowed in ipset entries"})
    _store_member(call, cidr)


def member(call: Call) -> Json:
    """Answer ``GET …/ipset/{name}/{cidr}``."""
    found = _members(call)
    if call.text("cidr") not in found:
        raise bad_parameters({"cidr": "no such IP/Network"})
    return {**found[call.text("cidr")], "digest": sections.digest([*found.values()])}


def update_member(call: Call) -> None:
    """Answer ``PUT …/ipset/{name}/{cidr}``."""
    member(call)
    _store_member(call, call.text("cidr"))


def delete_member(call: Call) -> None:
    """Answer ``DELETE …/ipset/{name}/{cidr}``. A missing address is not an error."""
    if call.text("cidr") in _members(call):
        del call.world.firewall[_set_section(call)][call.text("cidr")]


def add_alias(call: Call) -> None:
    """Answer ``POST …/aliases``."""
    _store_alias(call, call.text("name"), replaced="")


def alias(call: Call) -> Json:
    """Answer ``GET …/aliases/{name}``."""
    found = _entries(call, "aliases").get(call.text("name").lower())
    if found is None:
        raise bad_parameters({"name": "no such alias"})
    return found


def update_alias(call: Call) -> None:
    """Answer ``PUT …/aliases/{name}``."""
    alias(call)
    name = call.text("name")
    _store_alias(call, call.text("rename", name), replaced=name.lower())


def delete_alias(call: Call) -> None:
    """Answer ``DELETE …/aliases/{name}``."""
    if call.text("name").lower() in _entries(call, "aliases"):
        del call.world.firewall[_section(call, "aliases")][call.text("name").lower()]


def references(call: Call) -> Json:
    """Answer ``GET …/refs``: the sets and aliases that rules can name."""
    return [
        {
            **{key: entry[key] for key in ("name", "comment") if key in entry},
            "type": word,
            "ref": f"{sign}{entry['name']}",
            "scope": "dc" if scope == sections.CLUSTER else "guest",
        }
        for scope in dict.fromkeys((sections.CLUSTER, sections.scope_of(call)))
        for kind, word, sign in (("ipset", "ipset", "+"), ("aliases", "alias", ""))
        if call.text("type", word) == word
        for entry in sections.entries(call.world, f"{kind}/{scope}").values()
    ]


def _section(call: Call, kind: str) -> str:
    return f"{kind}/{sections.scope_of(call)}"


def _set_section(call: Call) -> str:
    return f"{_section(call, 'members')}/{call.text('name')}"


def _entries(call: Call, kind: str) -> dict[str, Row]:
    found = sections.entries(call.world, _section(call, kind))
    sections.check_digest(call, [*found.values()])
    return found


def _members(call: Call) -> dict[str, Row]:
    if call.text("name") not in call.world.firewall.get(_section(call, "ipset"), {}):
        raise ApiError(f"no such IPSet '{call.text('name')}'")
    found = sections.entries(call.world, _set_section(call))
    sections.check_digest(call, [*found.values()])
    return found


def _write_name(call: Call, kind: str, key: str, title: str) -> tuple[str, str]:
    """Create or rename a group or set, and return its old and new name."""
    found, old, new = _entries(call, kind), call.text("rename"), call.text(key).lower()
    if old and old not in found:
        raise bad_parameters({key: f"{title} '{old}' does not exist"})
    if new in found and new != old:
        words = "does already exist" if old else "already exists"
        raise bad_parameters({key: f"{title} '{new}' {words}"})
    comment = call.text("comment", str(found.get(old, {}).get("comment", "")))
    call.world.firewall.get(_section(call, kind), {}).pop(old, None)
    sections.store(call.world, _section(call, kind), new, {key: new, "comment": comment})
    return old or new, new


def _store_member(call: Call, cidr: str) -> None:
    entry: Row = {
        "cidr": cidr,
        "comment": call.text("comment"),
        "nomatch": int(call.flag("nomatch")),
    }
    sections.store(call.world, _set_section(call), cidr, entry)


def _store_alias(call: Call, name: str, replaced: str) -> None:
    if name.lower() in _entries(call, "aliases").keys() - {replaced}:
        raise bad_parameters({"name": f"alias '{name}' already exists"})
    cidr, section = call.text("cidr"), _section(call, "aliases")
    entry: Row = {"name": name, "cidr": cidr, "comment": call.text("comment")}
    entry["ipversion"] = 6 if ":" in cidr else 4
    call.world.firewall.get(section, {}).pop(replaced, None)
    sections.store(call.world, section, name.lower(), entry)
