"""Convert the configuration files of a service."""

from qlop.manifest.schema.documents import ServiceSpec
from qlop.model.guest.guest_file import DesiredFile


def files(spec: ServiceSpec) -> tuple[DesiredFile, ...]:
    """Return the files in the order of the manifest."""
    return tuple(
        DesiredFile(
            path=file.path,
            content=file.content,
            mode=file.mode,
            comment=file.comment,
            check=tuple(file.check or ()),
            reload=file.reload or "",
        )
        for file in spec.files or ()
    )
