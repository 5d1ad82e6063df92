"""Name the rules of the web application firewall.

The messages of the rules are not used, because some of them quote the request.
"""

DEFAULT_BODY_BYTES = 32 * 1024**2
SERVICE_FILE = "/etc/qlop-guest/waf/{}.conf"
"""The file with the settings of a service, in the guests of its balancer."""

TOO_LARGE, UNREADABLE, BAD_UPLOAD, TOO_MANY_FIELDS = 1, 2, 3, 4
"""The rules that qlop adds. They refuse requests that the other rules can't check."""

_OWN = {
    TOO_LARGE: "body larger than maxBody",
    UNREADABLE: "invalid or too long body",
    BAD_UPLOAD: "invalid upload",
    TOO_MANY_FIELDS: "too many fields",
}
_GROUPS = {
    911: "method not allowed",
    913: "scanner",
    920: "invalid HTTP",
    921: "attack on HTTP",
    922: "attack in an upload",
    930: "local file inclusion",
    931: "remote file inclusion",
    932: "command injection",
    933: "PHP injection",
    934: "code injection",
    941: "cross-site scripting",
    942: "SQL injection",
    943: "session fixation",
    944: "Java attack",
}
"""The groups of the OWASP Core Rule Set, by the first digits of their rules."""


def attack_of(rule: int) -> str:
    """Return what a rule detects."""
    return _OWN.get(rule) or _GROUPS.get(rule // 1000, "other")


def allows_exception(rule: int) -> bool:
    """Return whether the other rules still work without this one."""
    return (rule in _OWN and rule != TOO_LARGE) or rule // 1000 in _GROUPS
