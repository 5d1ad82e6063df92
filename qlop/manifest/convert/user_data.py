"""Find the text of ``cloudInit.userData``, and its digest."""

import re
from collections.abc import Mapping
from contextlib import suppress
from hashlib import sha256

import yaml

from qlop.manifest.schema.features.templates import TemplateSpec
from qlop.manifest.schema.guest.user_data import is_path, is_snippet
from qlop.manifest.schema.service import ServiceSpec
from qlop.model.desired.manifest_files import SourceFile, decoded
from qlop.model.desired.user_data_text import cleaned
from qlop.model.formats.stored_text import stored_text


def declared(spec: ServiceSpec) -> str:
    """Return the text or the path in the manifest, empty for a snippet."""
    value = spec.cloud_init.user_data if spec.cloud_init is not None else None
    return "" if value is None or is_snippet(value) else value


def text(spec: ServiceSpec, files: Mapping[str, SourceFile]) -> str:
    """Return the text, empty for a snippet or a missing file."""
    return text_of(declared(spec), files)


def text_of(value: str, files: Mapping[str, SourceFile]) -> str:
    """Return the text itself, or the content of the file that it names."""
    if not is_path(value):
        return value
    content = files[value].content if value in files else b""
    return decoded(content, "replace")[0].removeprefix("\ufeff")


def with_text(spec: TemplateSpec, files: Mapping[str, SourceFile]) -> TemplateSpec:
    """Return a Template with the content of its file. Other line ends need no new version."""
    if not spec.user_data or not is_path(spec.user_data):
        return spec
    return spec.model_copy(update={"user_data": cleaned(text_of(spec.user_data, files))})


# Compute a digest of user data that ignores line ends, trailing spaces and comments.


def meaning_of(text: str) -> str:
    """Return the digest, empty without a text. Comments in files that the text writes do count."""
    plain = "".join(f"{line.rstrip()}\n" for line in text.strip().split("\n"))
    head, _, body = plain.partition("\n")
    if head.startswith("#!"):
        commands, here, documents = body.partition("<<")
        body = re.sub(r"(?m)^[ \t]*(#.*)?\n", "", commands) + here + documents
    elif head.startswith("#cloud-config"):
        with suppress(yaml.YAMLError):
            body = stored_text(
                [(type(one).__name__, _value(one)) for one in yaml.scan(body, yaml.SafeLoader)]
            )
    return sha256(f"{head}\n{body}".encode()).hexdigest()[:16] if text else ""


def _value(token: yaml.Token) -> tuple[object, object]:
    return getattr(token, "value", None), getattr(token, "plain", None)
