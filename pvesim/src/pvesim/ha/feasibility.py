"""Find HA rules that can't be met (``check_feasibility`` in ``PVE/HA/Rules.pm``).

The manager drops every rule that has an error, also a strict one.
"""

from collections.abc import Iterator, Mapping

from pvesim.qemu.config import split_list

Rules = Mapping[str, dict[str, str]]

_Found = Iterator[tuple[str, str]]
"""The name of a rule and one of its errors."""


def priorities(rule: dict[str, str]) -> dict[str, int]:
    """Return the nodes of a node affinity rule and their priorities. The default is 0."""
    pairs = (item.partition(":") for item in split_list(rule.get("nodes", "")))
    return {name: int(priority or 0) for name, _, priority in pairs}


def errors(rules: Rules, node_count: int) -> dict[str, list[str]]:
    """Return the errors of each enabled rule that has some."""
    enabled = {name: rule for name, rule in rules.items() if rule.get("disable") != "1"}
    nodes = {name: rule for name, rule in enabled.items() if rule["type"] == "node-affinity"}
    others = {name: rule for name, rule in enabled.items() if name not in nodes}
    found: dict[str, list[str]] = {}
    for name, text in (
        *_node_errors(nodes),
        *_resource_errors(others, node_count),
        *_mixed_errors(nodes, others),
    ):
        if text not in found.setdefault(name, []):
            found[name].append(text)
    return found


def _sids(rule: dict[str, str]) -> set[str]:
    return set(split_list(rule.get("resources", "")))


def _node_errors(nodes: Rules) -> _Found:
    for name, rule in nodes.items():
        taken = {sid for key, other in nodes.items() if key != name for sid in _sids(other)}
        for sid in sorted(_sids(rule) & taken):
            yield name, f"resource '{sid}' is already used in another node affinity rule"


def _resource_errors(rules: Rules, node_count: int) -> _Found:
    for name, rule in rules.items():
        sids, is_negative = _sids(rule), rule["affinity"] == "negative"
        opposite = "positive" if is_negative else "negative"
        if len(sids) < 2:
            yield name, "rule is ineffective as there are less than two resources"
        if is_negative and len(sids) > node_count:
            yield name, "rule defines more resources than available nodes"
        if any(
            other["affinity"] == opposite and len(sids & _sids(other)) > 1
            for other in rules.values()
        ):
            yield (
                name,
                f"rule shares two or more resources with a {opposite} resource affinity rule",
            )


def _mixed_errors(nodes: Rules, others: Rules) -> _Found:
    for name, rule in others.items():
        paired = {key: other for key, other in nodes.items() if _sids(other) & _sids(rule)}
        for own, theirs in _conflicts(rule, paired):
            yield name, own
            yield from ((key, theirs) for key in paired)


def _conflicts(rule: dict[str, str], paired: Rules) -> Iterator[tuple[str, str]]:
    """Yield the error of a resource rule, and that of the node rules of its resources."""
    if any(len(set(priorities(other).values())) > 1 for other in paired.values()):
        yield (
            "resources are in node affinity rules with multiple priorities",
            (
                "resources are in a resource affinity rule and cannot be in a node affinity rule with "
                "multiple priorities"
            ),
        )
    if rule["affinity"] == "positive" and len(paired) > 1:
        yield (
            "resources are in multiple node affinity rules",
            (
                "at least one resource is in a positive resource affinity rule and there are other "
                "resources in at least one other node affinity rule already"
            ),
        )
    named = [other for other in paired.values() if other.get("affinity") != "negative"]
    located = {sid for other in named for sid in _sids(other)} & _sids(rule)
    allowed = {node for other in named for node in priorities(other)}
    if rule["affinity"] == "negative" and len(allowed) < len(located):
        yield (
            "two or more resources are restricted to less nodes than available to the resources",
            (
                "at least one resource is in a negative resource affinity rule and this rule would "
                "restrict these to less nodes than available to the resources"
            ),
        )
