"""Compile the schemas of manifests. Each process would do that at their first use, in 0.3 s."""

from qlop.manifest.schema import documents
from qlop.manifest.schema.features.templates import TemplateSpec
from qlop.manifest.schema.service import ServiceSpec

for _model in (*documents.KINDS.values(), ServiceSpec, TemplateSpec):
    _model.model_rebuild()
