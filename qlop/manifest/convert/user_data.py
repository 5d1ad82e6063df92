"""Find the text of ``cloudInit.userData``."""

from collections.abc import Mapping

from qlop.manifest.schema.features.templates import TemplateSpec
from qlop.manifest.schema.guest.user_data import is_path, is_snippet
from qlop.manifest.schema.service import ServiceSpec
from qlop.model.desired.manifest_files import SourceFile, encoding_of
from qlop.model.desired.user_data_text import cleaned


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
    return content.decode(encoding_of(content), "replace").removeprefix("\ufeff")


def with_text(spec: TemplateSpec, files: Mapping[str, SourceFile]) -> TemplateSpec:
    """Return a Template with the content of its file. Other line ends need no new version."""
    if not spec.user_data or not is_path(spec.user_data):
        return spec
    return spec.model_copy(update={"user_data": cleaned(text_of(spec.user_data, files))})
