"""The import of this module compiles the models that each process of qlop would compile again."""

from qlop.manifest.schema.documents import Cluster, Service, ServiceSpec
from qlop.settings.settings import Settings

for model in (Settings, Cluster, Service, ServiceSpec):
    model.model_rebuild()
