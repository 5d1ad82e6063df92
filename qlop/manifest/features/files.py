"""Convert and check the configuration files of a service."""

import re
from collections.abc import Iterator, Mapping

from qlop.manifest.convert import secrets
from qlop.manifest.inherit.resolve import ValueOrigins
from qlop.manifest.schema.features.files import GuestFile
from qlop.manifest.schema.service import ServiceSpec
from qlop.manifest.yaml.positions import Path
from qlop.model.features.files import CONTENT_BYTES_MAX, NEW_FILE, DesiredFile
from qlop.model.messages.finding import Finding
from qlop.model.secrets.secret import NAME_PATTERN

# Convert the configuration files of a service.


def files(spec: ServiceSpec, secret_files: Mapping[str, bytes]) -> tuple[DesiredFile, ...]:
    """Return the files in the order of the manifest."""
    return tuple(
        DesiredFile(
            path=file.path,
            content=_content(file, secret_files),
            secrets=tuple(map(secrets.reference_of, file.secrets or ())),
            mode=file.mode,
            comment=file.comment,
            check=tuple(file.check or ()),
            reload=file.reload or "",
        )
        for file in spec.files or ()
    )


def _content(file: GuestFile, secret_files: Mapping[str, bytes]) -> str:
    content = file.content
    for use in file.secrets or ():
        name = secrets.reference_of(use).name
        content = content.replace(f"{{secret:{name}}}", secrets.placeholder(use, secret_files))
    return content


# Check the configuration files of a service.


def check_files(origins: ValueOrigins, spec: ServiceSpec) -> Iterator[Finding]:
    """Yield the errors in ``files``."""
    paths: set[str] = set()
    for position, file in enumerate(spec.files or ()):
        at: Path = ("files", position)
        if file.path in paths:
            message = f"{file.path} is declared twice"
            yield origins.error((*at, "path"), "duplicate", message, "remove one of them")
        paths.add(file.path)
        if len(file.content.encode()) > CONTENT_BYTES_MAX:
            message = "the file is larger than 32 KiB"
            yield origins.error((*at, "content"), "too-large", message, "split it")
        if file.content.startswith("#!"):
            message = "a script would not work, because qlop writes its mark into the first line"
            hint = "install scripts with the template"
            yield origins.error((*at, "content"), "malformed", message, hint)
        if file.check and not any(NEW_FILE in word for word in file.check):
            message = "this command would not check the new file"
            hint = f'write "{NEW_FILE}" where the command expects the path'
            yield origins.error((*at, "check"), "no-effect", message, hint)
        yield from _check_placeholders(origins, at, file)


def _check_placeholders(origins: ValueOrigins, at: Path, file: GuestFile) -> Iterator[Finding]:
    written = set(re.findall(rf"\{{secret:({NAME_PATTERN})\}}", file.content))
    listed = {name for use in file.secrets or () if (name := use.secret or use.local_secret)}
    for name in sorted(listed - written):
        message, hint = (
            f"the file does not use secret {name}",
            f"write {{secret:{name}}} in content",
        )
        yield origins.error((*at, "secrets"), "no-effect", message, hint)
    for name in sorted(written - listed):
        message, hint = f"{{secret:{name}}} is not replaced", f"add secrets: [{{secret: {name}}}]"
        yield origins.warning((*at, "content"), "no-effect", message, hint)
    if listed and not file.mode.endswith("0"):
        message = "every user of the guest could read the secret in this file"
        yield origins.warning((*at, "mode"), "secret-readable", message, 'write mode: "0600"')
