"""The schema of user data for cloud-init. No message quotes it, because it may have a secret."""

import re
from collections.abc import Iterator
from typing import Annotated

import yaml
from pydantic import AfterValidator

from qlop.manifest.schema.values.field_types import VOLUME_PATTERN
from qlop.manifest.schema.values.value_formats import invalid_value
from qlop.model.desired.manifest_files import PROVISION_FOLDER

USER_DATA_MAX = 256 * 1024

Problem = tuple[str, str, str]
"""The code, the message and the hint of an error."""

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


def is_snippet(value: str) -> bool:
    """Return whether the value of ``userData`` is a volume id."""
    return re.fullmatch(VOLUME_PATTERN, value) is not None


def is_path(value: str) -> bool:
    """Return whether the value of ``userData`` names a file among the manifests."""
    return value.startswith(PROVISION_FOLDER) and "\n" not in value


def problems(text: str) -> Iterator[Problem]:
    """Yield why a text can't be user data."""
    if len(text) > USER_DATA_MAX:
        message = f"userData has more than {USER_DATA_MAX} characters"
        yield "out-of-range", message, "put large files into provision"
        return
    for what, pattern in _SECRETS.items():
        if found := pattern.search(text):
            line = text.count("\n", 0, found.start()) + 1
            yield "secret-in-manifest", f"line {line} of userData has {what}", _WHERE_SECRETS_GO
    if text.startswith("#cloud-config"):
        yield from _config_problems(text)
    elif not text.startswith("#!"):
        hint = "begin it with the line #cloud-config, or with #!/bin/sh"
        yield "malformed", "cloud-init would ignore this userData", hint
    elif "\r\n" in text:
        message = "userData has Windows line endings, which a shell can't read"
        yield "malformed", message, "save it with LF line endings"


def _config_problems(text: str) -> Iterator[Problem]:
    try:
        config = yaml.safe_load(text)
    except (yaml.YAMLError, ValueError, RecursionError) as error:
        mark = getattr(error, "problem_mark", None)
        where = f"line {mark.line + 1} of " if mark is not None else ""
        yield "malformed", f"{where}userData is not valid YAML", "check indentation and quotes"
        return
    if not isinstance(config, dict):
        hint = "write keys such as packages below #cloud-config; in a manifest after userData: |"
        yield "malformed", "userData has no keys, so cloud-init would ignore it", hint
        return
    if _has_password(config):
        yield "secret-in-manifest", "userData has a password", _WHERE_SECRETS_GO
    for key in _ENDS_THE_BOOT:
        if config.get(key):
            hint = "remove it; the VM is restarted after its user data anyway"
            yield "contradiction", f"{key} is not allowed in userData", hint


def _has_password(config: dict[str, object]) -> bool:
    changes = found if isinstance(found := config.get("chpasswd"), dict) else {}
    users = [config, config.get("user")]
    for listed in (config.get("users"), changes.get("users")):
        users += listed.values() if isinstance(listed, dict) else ()
        users += listed if isinstance(listed, list) else ()
    return bool(changes.get("list")) or any(
        user.get(key) not in (None, "", "!", "*")
        for user in users
        if isinstance(user, dict)
        for key in _PASSWORD_KEYS
    )


def without_secrets(text: str) -> str:
    """Return user data, or refuse it if it obviously has a secret."""
    for problem in problems(text):
        if problem[0] == "secret-in-manifest":
            raise invalid_value(*problem)
    return text


def _of_service(value: str) -> str:
    if is_snippet(value) or is_path(value):
        return value
    if "\n" in value or value.startswith("#"):
        for problem in problems(value):
            raise invalid_value(*problem)
        return value
    hint = f"write text that begins with #cloud-config, {PROVISION_FOLDER}FILE, or STORAGE:snippets/FILE"
    raise invalid_value("malformed", "userData is not valid", hint)


ServiceUserData = Annotated[str, AfterValidator(_of_service)]
