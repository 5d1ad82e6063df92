"""The schema of user data for cloud-init. No message quotes it, because it may have a secret."""

import re
from collections.abc import Iterator
from functools import partial
from typing import Annotated, NamedTuple

import yaml
from pydantic import AfterValidator

from qlop.manifest.schema.values.field_types import VOLUME_PATTERN
from qlop.manifest.schema.values.value_formats import invalid_value
from qlop.model.desired.manifest_files import PROVISION_FOLDER
from qlop.model.desired.user_data_text import (
    ARCHIVE,
    CONFIG,
    SCRIPT,
    form_of,
    parsed,
    parts,
    with_line_feeds,
)

USER_DATA_MAX = 256 * 1024


class Problem(NamedTuple):
    """An error in user data, or a warning if the text may still work."""

    code: str
    message: str
    hint: str
    is_error: bool = True


TOO_LARGE = Problem(
    "out-of-range",
    f"userData has more than {USER_DATA_MAX} characters",
    "let the guest download large files",
)
_SECRETS = {
    "a private key": re.compile(r"-----BEGIN [A-Z ]{0,20}PRIVATE KEY|AGE-SECRET-KEY-1\w{20}"),
    "the hash of a password": re.compile(r"\$(?:1|2[aby]|5|6|y)\$[\w./=$]{0,60}[\w./]{22}"),
    "a password": re.compile(r"""echo ["']?\w{1,32}:[^\s$`]{1,200} *\| *(?:sudo )?chpasswd"""),
}
_PASSWORD_KEYS = ("password", "passwd", "plain_text_passwd", "hashed_passwd")
_WHERE_SECRETS_GO = (
    "everybody who may use the storage can read user data; write a password in"
    " cloudInit.password, and other secrets in files or provision.secrets"
)
_ENDS_THE_BOOT = ("power_state", "package_reboot_if_required", "vendor_data")
"""With these keys, qlop could not see whether the user data has ended."""
_WITHOUT_A_SHELL = (
    *("ssh_authorized_keys", "ssh_import_id", "users", "user", "groups", "packages"),
    *("hostname", "fqdn", "timezone", "locale", "ntp", "mounts"),
)
"""The keys whose values no shell reads, so that ``${name}`` stays as it is."""
_NO_REBOOT = "remove it; the VM is restarted after its user data anyway"
_REBOOT = re.compile(
    r"""(?:^|[;&|({]|\b(?:then|else|do|sudo|nohup|exec) |sh -c ["']?)[ \t]*(?:/[\w/]{1,9}/)?"""
    r"(?:systemctl (?:-[\w-]+ )*)?(?:reboot|poweroff|halt|shutdown(?! -c)|init [06])(?![\w=./:-])",
    re.MULTILINE,
)
_COMMENT = re.compile(r"(?m)^[ \t]*#.*")
_HERE_DOCUMENT = re.compile(r"""(?ms)(?<!<)<<-? ?["']?([A-Za-z_]\w*).*?(?:^\t*\1$|\Z)""")
_UNSUPPORTED = {
    "a Jinja template": r"\s*## ?template: ?jinja",
    "#include": r"\s*#include",
    "#cloud-boothook": r"\s*#cloud-boothook",
    "#part-handler": r"\s*#part-handler",
    "a MIME message": r".{0,4096}mime-version:",
    "Ignition": r'\s*\{.*"ignition"|(.*\n)?variant: ',
    "PowerShell": r"\s*(#ps1|<powershell>)",
    "gzip": "\x1f",
}
"""qlop could neither check these forms, nor keep their settings."""
_LITERAL = r"""["']?(?!(?:true|false|yes|no|null|files|compat)\b)[^\s"'$`{<(/\\-][^\s"']{2}"""
_DOUBTFUL = {
    r"\{ ?(?:local)?secret: ?[\w.-]+ ?\}": Problem(
        "no-effect", "names a secret, which qlop does not replace there", _WHERE_SECRETS_GO
    ),
    r"""(?:(?:(?<!no)passw(?:or)?d|passphrase|_pass|_pwd|(?<!\{)(?<!local)secret|token"""
    r"""|(?:api|auth|access|secret|private|preshared)[_-]?key)["']?(?: ?= ?|: )"""
    r"|--(?:password|token|auth-?key) |(?:identified (?:with \w+ )?by|password) (?=')|bearer "
    r"""|chpasswd.{0,20}<<.{0,20}?\s*["']?\w{1,32}:|://[\w.%-]{1,64}:(?=[^\s/@]{1,200}@)"""
    rf"|(?:mysql|mariadb) [^\n;&|]{{0,80}}(?<= )(?-i:-p)|sshpass -p ?){_LITERAL}": Problem(
        "secret-in-manifest", "seems to have a password, a token or a key", _WHERE_SECRETS_GO
    ),
    r"""(?:> ?|tee (?:-a )?|path: |sed -i.{0,200} )["']?/etc/hosts(?![\w.])""": Problem(
        "no-effect",
        "changes /etc/hosts, which cloud-init writes again at each boot",
        "change /etc/cloud/templates/hosts.debian.tmpl (on AlmaLinux hosts.redhat.tmpl)",
    ),
    r"^(?:hostname|fqdn):|^manage_etc_hosts: (?!true)": Problem(
        "no-effect",
        "has a key that PVE's drive overrides after the first boot",
        "remove it; a VM has the name of its guest, and the domain in dns.search",
    ),
    r"""(?:touch |> ?|path: |touch["']?, )["']?/etc/cloud/cloud-init\.disabled|cloud-init,? clean"""
    r"|\b(?:purge|remove|erase|disable|mask),? (?:[\w.,-]{1,40} ){0,9}cloud-init(?![\w-])"
    r"|\brm -\w+ /var/lib/cloud(?:/instances?)?/?(?![\w/-])": Problem(
        "contradiction",
        "disables or resets cloud-init, so qlop may not see a success",
        "remove it; the next boots need cloud-init, and do not repeat the text",
    ),
    r"^[ -]*(?:\w+:?)?\xa0": Problem("malformed", "has a no-break space", "type a normal space"),
    "\ufffd": Problem("malformed", "has a character that is not UTF-8", "save the file as UTF-8"),
}
_LOGINS = {
    "disable_root": (
        r"\b(?:cp|cat|sed|install|rsync)\b.{0,200}/root/\.ssh",
        "disable_root: false",
    ),
    "sudo": (r"sudoers\.d/90-cloud-init-users", "users: [{name: USER, sudo: RULE}]"),
    "lock[_-]passwd": (
        r"\busermod (?:-p|-U|--password|--unlock)|\bpasswd (?:-[ud]|--stdin)|\| ?(?:ch)?passwd\b",
        "users: [{name: USER, lock_passwd: false}]",
    ),
}
"""The commands that the next boot undoes without this key, and the line to write."""


def is_snippet(value: str) -> bool:
    """Return whether the value of ``userData`` is a volume id."""
    return re.fullmatch(VOLUME_PATTERN, value) is not None


def is_path(value: str) -> bool:
    """Return whether the value of ``userData`` names a file among the manifests."""
    return value.startswith(PROVISION_FOLDER) and "\n" not in value


def problems(text: str, *, is_template: bool) -> Iterator[Problem]:
    """Yield what is wrong with a text. A Template's agent reports the end, so it can bear more."""
    if len(text) > USER_DATA_MAX:
        yield TOO_LARGE
        return
    text = with_line_feeds(text)
    found = [*_errors_and_reboots(text, is_template=is_template)]
    yield from found
    if any(one.is_error for one in found):
        return
    for pattern, (code, what, hint, _) in _DOUBTFUL.items():
        if match := re.search(pattern, _COMMENT.sub("", text), re.IGNORECASE | re.MULTILINE):
            yield Problem(code, f"line {_line(match)} of userData {what}", hint, is_error=False)
    if not is_template:
        yield from _undone_logins(_COMMENT.sub("", text))


def _undone_logins(text: str) -> Iterator[Problem]:
    for key, (command, line) in _LOGINS.items():
        if (found := re.search(command, text)) and not re.search(rf"""\b{key}["']?:""", text):
            message = (
                f"line {_line(found)} of userData changes a login, which the next boot may undo"
            )
            yield Problem("no-effect", message, f"write in #cloud-config: {line}", is_error=False)


def _missing_modules(name: str, modules: object, *, is_template: bool) -> Iterator[Problem]:
    if not isinstance(modules, list):
        return
    names = (one[0] if isinstance(one, list) and one else one for one in modules)
    listed = {one.replace("-", "_") for one in names if isinstance(one, str)}
    needed = ["scripts_vendor"] if is_template else ["scripts_vendor", "power_state_change"]
    if missing := " and ".join(one for one in needed if one not in listed):
        message = f"cloud_final_modules in {name} lacks {missing}, which qlop needs"
        hint = f"remove cloud_final_modules, or add {missing}"
        yield Problem("contradiction", message, hint, is_error=False)


def _line(found: re.Match[str]) -> int:
    return found.string.count("\n", 0, found.start()) + 1


def _errors_and_reboots(text: str, *, is_template: bool) -> Iterator[Problem]:
    for what, pattern in _SECRETS.items():
        if found := pattern.search(text):
            message = f"line {_line(found)} of userData has {what}"
            yield Problem("secret-in-manifest", message, _WHERE_SECRETS_GO)
    if not form_of(text):
        yield _unknown_form(text, is_template=is_template)
    for number, (form, part) in enumerate(parts(text), 1):
        name = "userData" if part == text else f"part {number} of userData"
        if form == SCRIPT:
            yield from _reboots(name, part, 0)
        elif form == ARCHIVE:
            hint = "check indentation and quotes"
            yield Problem("malformed", f"{name} is not a YAML list of parts", hint)
        elif form == CONFIG:
            for one in _config_problems(name, part, is_template=is_template):
                yield one._replace(is_error=False) if is_template and part != text else one


def _unknown_form(text: str, *, is_template: bool) -> Problem:
    for name, pattern in _UNSUPPORTED.items():
        if re.match(pattern, text, re.IGNORECASE | re.DOTALL):
            hint = "put it on a storage, and write userData: STORAGE:snippets/FILE"
            hint = "write plain #cloud-config or a script" if is_template else hint
            return Problem("malformed", f"qlop does not support {name} in userData", hint)
    hint = "begin it with the line #cloud-config, or with #!/bin/sh"
    return Problem("malformed", "cloud-init would ignore this userData", hint)


def _config_problems(name: str, text: str, *, is_template: bool) -> Iterator[Problem]:
    config = parsed(text)
    if isinstance(config, Exception):
        mark = getattr(config, "problem_mark", None)
        where = f"line {mark.line + 1} of {name}" if mark is not None else name
        yield Problem("malformed", f"{where} is not valid YAML", "check indentation and quotes")
        return
    if not isinstance(config, dict):
        hint = "write keys such as packages below #cloud-config; in a manifest after userData: |"
        message = f"{name} has no keys, so cloud-init would ignore it"
        yield Problem("malformed", message, hint, config is not None or not is_template)
        return
    if _has_password(config):
        yield Problem("secret-in-manifest", f"{name} has a password", _WHERE_SECRETS_GO)
    for key in filter(config.get, _ENDS_THE_BOOT):
        state = config[key] if isinstance(config[key], dict) else {}
        is_at_once = state.get("condition", True) is True and state.get("delay", "now") == "now"
        is_error = not is_template or (is_at_once and state.get("mode") in ("poweroff", "halt"))
        message = f"with {key} in {name}, qlop may not see the end of the first boot"
        hint = "remove it" if key == "vendor_data" else _NO_REBOOT
        yield Problem("contradiction", message, hint, is_error)
    yield from _missing_modules(name, config.get("cloud_final_modules"), is_template=is_template)
    top = yaml.compose(text, yaml.SafeLoader)
    if top is None:
        return
    for key, commands in top.value:
        if key.value in _WITHOUT_A_SHELL:
            yield from _placeholders(name, text, commands)
        if key.value in ("runcmd", "bootcmd") and isinstance(commands, yaml.SequenceNode):
            for one in commands.value:
                words = one.value if isinstance(one, yaml.SequenceNode) else [one]
                script = " ".join(word.value for word in words if isinstance(word.value, str))
                is_block = getattr(one, "style", "") in {"|", ">"}
                yield from _reboots(name, script, one.start_mark.line + is_block)


def _placeholders(name: str, text: str, value: yaml.Node) -> Iterator[Problem]:
    """Yield a warning for a variable of another tool's template, such as Terraform's."""
    written = _COMMENT.sub("", text[value.start_mark.index : value.end_mark.index])
    if found := re.search(r"\$\{[\w.]+\}", written):
        where = f"line {value.start_mark.line + _line(found)} of {name}"
        message = f"{where} has a placeholder, which neither qlop nor cloud-init replaces"
        yield Problem("no-effect", message, "write the value in its place", is_error=False)


def _reboots(name: str, script: str, lines_before: int) -> Iterator[Problem]:
    """Yield a warning for a reboot. It is no error, because the command may never run."""
    script = _HERE_DOCUMENT.sub(lambda one: "\n" * one[0].count("\n"), _COMMENT.sub("", script))
    if found := _REBOOT.search(script):
        where = f"line {lines_before + _line(found)} of {name}"
        message = f"{where} reboots or stops the VM, so qlop may not see a success"
        yield Problem("contradiction", message, _NO_REBOOT, is_error=False)


def _has_password(config: dict[str, object]) -> bool:
    changes = found if isinstance(found := config.get("chpasswd"), dict) else {}
    users = [config, config.get("user")]
    for listed in (config.get("users"), changes.get("users")):
        if isinstance(listed, dict):
            users += listed.values()
        elif isinstance(listed, list):
            users += listed
    return bool(changes.get("list")) or any(
        user.get(key) not in (None, "", "!", "*")
        for user in users
        if isinstance(user, dict)
        for key in _PASSWORD_KEYS
    )


def _checked(value: str, *, is_template: bool) -> str:
    """Refuse a value with an error. ``checks/user_data.py`` has the warnings, and reads files."""
    if is_path(value) or (is_snippet(value) and not is_template):
        return value
    hint = f"begin it with the line #cloud-config, or write {PROVISION_FOLDER}FILE"
    if is_snippet(value):
        raise invalid_value("malformed", "a Template can't use a snippet", hint)
    if "\n" not in value and not value.startswith(("#", "{")):
        if not is_template:
            hint += " or STORAGE:snippets/FILE"
        raise invalid_value("malformed", "userData is not valid", hint)
    for one in problems(value, is_template=is_template):
        if one.is_error:
            raise invalid_value(one.code, one.message, one.hint)
    return value


ServiceUserData = Annotated[str, AfterValidator(partial(_checked, is_template=False))]
TemplateUserData = Annotated[str, AfterValidator(partial(_checked, is_template=True))]
