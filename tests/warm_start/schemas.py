"""Compile the schemas of manifests, and read some. Each process would need 0.4 s more at first."""

from pathlib import Path

from qlop.manifest.load import load
from qlop.manifest.schema import documents
from qlop.manifest.schema.features.templates import TemplateSpec
from qlop.manifest.schema.service import ServiceSpec
from qlop.sources import files

for _model in (*documents.KINDS.values(), ServiceSpec, TemplateSpec):
    _model.model_rebuild()
load(files.load(Path(__file__).parents[2] / "desired-state"), None)
