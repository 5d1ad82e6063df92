"""Convert the configuration files of a service."""

from collections.abc import Mapping

from qlop.manifest.convert import secrets
from qlop.manifest.schema.features.guest_files import GuestFile
from qlop.manifest.schema.service import ServiceSpec
from qlop.model.features.files import DesiredFile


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
