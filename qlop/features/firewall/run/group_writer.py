"""Write the security group of a service, in an order that is safe after each call.

PVE has no transaction for rules. A new version is written above the valid one, and takes effect
when its last rule is enabled. The valid version stays complete until the comment names the new one.
"""

from collections.abc import Callable, Iterable

from qlop.adapters.pve.calls import firewall as calls
from qlop.adapters.system import progress
from qlop.features.firewall.run import read_firewall
from qlop.model.features.firewall import (
    AccessChange,
    FirewallQuestion,
    GroupContent,
    Rule,
    Version,
    group_name,
    group_rule,
    includes,
    version_in,
)
from qlop.ports import ErrorKind, PortError, PveApi, PveCall


class GroupWriter:
    """Sends the calls of one change. All methods raise ``PortError`` at the first failure."""

    def __init__(self, api: PveApi, change: AccessChange, has_lease: Callable[[], bool]) -> None:
        self._api = api
        self._change = change
        self._has_lease = has_lease
        self._group = group_name(change.question.service)
        self._rules = calls.group_rules(self._group)

    async def write(self) -> None:
        """Let the new rules take effect. ``undo`` is possible after each call."""
        change = self._change
        if change.found.group is None:
            comment = f"{Version().text} {change.mark}"
            await self._send(calls.add(calls.GROUPS, {"group": self._group, "comment": comment}))
        if change.content is not None:
            await self._write_version(change.content)
        for guest in change.guests:
            await self._send(calls.add(calls.guest_rules(guest.place), group_rule(self._group)))
            if guest.options:
                await self._send(calls.set_guest_options(guest.place, guest.options))

    async def commit(self) -> None:
        """Make the new version the valid one, and delete everything that it replaces."""
        change = self._change
        for guest in change.guests:
            await self._delete(calls.guest_rules(guest.place), self._is_include, first=1)
        if change.content is not None:
            comment = f"{change.content.version.text} {change.mark}"
            await self._send(
                calls.add(
                    calls.GROUPS, {"group": self._group, "rename": self._group, "comment": comment}
                )
            )
            number = change.content.version.number
            await self._delete(self._rules, lambda rule: _version_of(rule) != number)
            await self._delete_sets(change.found.sets)

    async def undo(self) -> None:
        """Return to the valid version, and to the former settings of the guests."""
        change = self._change
        now = await read_firewall.service_firewall(
            self._api, FirewallQuestion(service=change.question.service)
        )
        if now.group is None or now.version is None:
            return
        # Without a valid version, older sets may belong to a group that somebody has renamed.
        sets = now.sets.keys() - (() if now.version.number else change.found.sets.keys())
        invalid = {*map(_version_of, now.rules), *map(version_in, sets)}
        invalid -= {None, now.version.number}
        await self._delete(self._rules, lambda rule: _version_of(rule) in invalid)
        for guest in change.guests:
            before, call = change.found.guests[guest.place.vmid], calls.guest_rules(guest.place)
            rules, digest = await read_firewall.rules(self._api, call)
            if rules != (group_rule(self._group), *before.rules):
                continue
            if options := {key: before.options.get(key, "") for key in guest.options}:
                await self._send(calls.set_guest_options(guest.place, options))
            await self._send(calls.delete_rule(call, 0, digest))
        await self._delete_sets(name for name in now.sets if version_in(name) in invalid)

    async def remove(self) -> None:
        """Delete the rule of each guest, the IP sets and the group."""
        for guest in self._change.guests:
            await self._delete(calls.guest_rules(guest.place), self._is_include)
        await self._delete(self._rules, lambda _: True)
        await self._delete_sets(self._change.found.sets)
        await self._send(calls.delete_group(self._group))

    async def _write_version(self, content: GroupContent) -> None:
        for name, addresses in content.sets.items():
            await self._send(calls.add(calls.SETS, {"name": name, "comment": self._change.mark}))
            for address in addresses:
                await self._send(calls.add(calls.members(name), {"cidr": address}))
        written = (*content.rules[:-1], {**content.rules[-1], "enable": "0"})
        for rule in reversed(written):
            await self._send(calls.add(self._rules, rule))
        rules, digest = await read_firewall.rules(self._api, self._rules)
        if rules[: len(written)] != written:
            raise PortError(ErrorKind.CONFLICT, f"somebody else is changing {self._group}")
        await self._send(calls.enable_rule(self._rules, len(written) - 1, digest))

    async def _delete(
        self, call: PveCall, is_unwanted: Callable[[Rule], bool], first: int = 0
    ) -> None:
        """Delete rules from the last one up, so that a DROP goes before its exceptions."""
        rules, digest = await read_firewall.rules(self._api, call)
        for position in reversed(range(first, len(rules))):
            if is_unwanted(rules[position]):
                await self._send(calls.delete_rule(call, position, digest))
                expected = (*rules[:position], *rules[position + 1 :])
                rules, digest = await read_firewall.rules(self._api, call)
                if rules != expected:
                    raise PortError(ErrorKind.CONFLICT, f"somebody else is changing {call.path}")

    async def _delete_sets(self, names: Iterable[str]) -> None:
        for name in names:
            await self._send(calls.delete_set(name))

    def _is_include(self, rule: Rule) -> bool:
        return includes(rule, self._group)

    async def _send(self, call: PveCall) -> None:
        if not self._has_lease():
            raise PortError(ErrorKind.CONFLICT, "this qlop no longer holds the lease")
        await self._api.call(call)
        progress.made()


def _version_of(rule: Rule) -> int | None:
    return version_in(rule.get("comment", ""))
