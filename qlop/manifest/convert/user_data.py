"""Find the text of ``cloudInit.userData``."""

from collections.abc import Mapping

from qlop.manifest.schema.guest.user_data import is_path, is_snippet
from qlop.manifest.schema.service import ServiceSpec
from qlop.model.desired.manifest_files import SourceFile, encoding_of


def declared(spec: ServiceSpec) -> str:
    """Return the text or the path in the manifest, empty for a snippet."""
    value = spec.cloud_init.user_data if spec.cloud_init is not None else None
    return "" if value is None or is_snippet(value) else value


def text(spec: ServiceSpec, files: Mapping[str, SourceFile]) -> str:
    """Return the text, empty for a snippet or a missing file."""
    value = declared(spec)
    if not is_path(value):
        return value
    content = files[value].content if value in files else b""
    return content.decode(encoding_of(content), "replace").removeprefix("\ufeff")
