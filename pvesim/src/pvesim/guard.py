"""Check whether a caller may use a method. Parameters are checked later.

It evaluates the permission checks of the API schema as ``exec_api2_perm_check`` in
``PVE/RPCEnvironment.pm`` does.
"""

import re
from collections.abc import Mapping, Sequence
from typing import Any

from pvesim.core.access import Identity, denied
from pvesim.core.engine import World
from pvesim.messages import ApiError
from pvesim.outside import Json
from pvesim.qemu.config import split_list
from pvesim.schema.schema import Route

_NAME_MIN, _NAME_MAX = 3, 64
_VARIABLE = re.compile(r"\{(\w+)\}")
_INVALID_STORAGE = re.compile(r"/storage/(?![a-zA-Z][a-zA-Z0-9\-_.]*[a-zA-Z0-9]$).*")


def check(world: World, route: Route, who: Identity, values: Mapping[str, Json]) -> None:
    """Refuse the call with a 403 unless the caller may make it.

    ``values`` are the variables of the path and the unchecked parameters.
    """
    if route.no_token and who.token:
        raise denied(
            f"URI '{_filled(route.template, values)}' not available with API token, need proper "
            f"ticket.\n"
        )
    if who.is_root:
        return
    if route.check is None:
        if route.user not in {"all", "world"}:
            raise denied("user != root@pam")
        return
    _evaluate(world, route.check, who, values)


def _filled(template: str, values: Mapping[str, Json]) -> str:
    return _VARIABLE.sub(lambda found: str(values.get(found[1], "")), template)


def _evaluate(
    world: World, expression: Sequence[Any], who: Identity, values: Mapping[str, Json]
) -> None:
    match expression[0]:
        case "and":
            for part in expression[1:]:
                _evaluate(world, part, who, values)
        case "or":
            _any_of(world, expression[1:], who, values)
        case "perm":
            _perm(world, expression, who, values)
        case "perm-modify":
            _perm_modify(world, _filled(expression[1], values), who)
        case "userid-param":
            _userid_param(world, expression[1], who, values)
        case "userid-group":
            _userid_group(world, expression, who, values)
        case _:
            raise denied("user != root@pam")


_ALSO_MODIFIES = {"storage": "Datastore.Allocate", "vms": "VM.Allocate", "pool": "Pool.Allocate"}
"""Other privileges that allow changing permissions, by the first part of the path."""


def _perm_modify(world: World, path: str, who: Identity) -> None:
    """Refuse the call unless the caller may change permissions (``check_perm_modify``)."""
    privileges = ["Permissions.Modify"]
    first, _, rest = path.strip("/").partition("/")
    if rest and first in _ALSO_MODIFIES:
        privileges.append(_ALSO_MODIFIES[first])
    if not any(world.access.may(who, path, name) for name in privileges):
        raise denied(f"{path}, {'|'.join(privileges)}")


def _userid_group(
    world: World, expression: Sequence[Any], who: Identity, values: Mapping[str, Json]
) -> None:
    """Refuse the call unless the caller has a privilege on all users or on a group.

    The group must be one of the user that is read or changed.
    """
    privileges: list[str] = expression[1]
    groups_param = dict(zip(expression[2::2], expression[3::2], strict=False)).get("groups_param")

    def may(path: str) -> bool:
        return any(world.access.may(who, path, name) for name in privileges)

    user = world.access.users.get(str(values.get("userid", "")))
    if groups_param != "create" and user is None:
        raise ApiError(f"no such user ('{values.get('userid', '')}')")
    if may("/access/groups"):
        return
    if groups_param is not None:
        named = split_list(str(values.get("groups") or ""))
        for path in [f"/access/groups/{group}" for group in named] or ["/access/groups"]:
            if not may(path):
                raise denied(f"{path}, {'|'.join(privileges)}")
    own_groups = set() if user is None else user.groups
    if groups_param != "create" and not any(may(f"/access/groups/{name}") for name in own_groups):
        raise denied()


def _any_of(world: World, parts: Sequence[Any], who: Identity, values: Mapping[str, Json]) -> None:
    """Refuse the call if every check fails. The error names no privilege, as in PVE."""
    for part in parts:
        try:
            _evaluate(world, part, who, values)
        except ApiError:
            continue
        return
    raise denied()


def _perm(
    world: World, expression: Sequence[Any], who: Identity, values: Mapping[str, Json]
) -> None:
    path = _filled(expression[1], values)
    privileges: list[str] = expression[2]
    options = dict(zip(expression[3::2], expression[4::2], strict=False))
    if "require_param" in options and not values.get(options["require_param"]):
        return
    if _INVALID_STORAGE.fullmatch(path):
        raise denied(f", {', '.join(privileges)}")
    node = world.nodes.get(str(values.get("node")))
    is_old_agent = "GuestAgent" in privileges[0] and node is not None and node.release < (9,)
    if is_old_agent and world.access.may(who, path, "VM.Monitor"):
        return
    if is_old_agent and not any(world.access.may(who, path, name) for name in privileges):
        raise denied(f"{path}, VM.Monitor")
    if options.get("any"):
        if not any(world.access.may(who, path, name) for name in privileges):
            raise denied(f"{path}, {'|'.join(privileges)}")
        return
    missing = [name for name in privileges if not world.access.may(who, path, name)]
    if missing:
        raise denied(f"{path}, {', '.join(privileges)}")


def _userid_param(world: World, what: str, who: Identity, values: Mapping[str, Json]) -> None:
    userid = str(values.get("userid", ""))
    _verify_name(userid)
    if what == "self":
        if userid != who.full:  # A token is not its user.
            raise denied("user != " + userid)
        return
    realm = userid.rpartition("@")[2]
    if not world.access.may(who, f"/access/realm/{realm}", what):
        raise denied(f"/access/realm/{realm}, {what}")


def _verify_name(userid: str) -> None:
    """Refuse an invalid user name (``verify_username`` in ``PVE/AccessControl.pm``)."""
    if len(userid) < _NAME_MIN:
        raise ApiError(f"user name '{userid}' is too short")
    if len(userid) > _NAME_MAX:
        raise ApiError(f"user name '{userid}' is too long ({len(userid)} > {_NAME_MAX})")
    if re.fullmatch(r"[^\s:/]+@[A-Za-z][A-Za-z0-9.\-_]+", userid) is None:
        raise ApiError(f"value '{userid}' does not look like a valid user name")
