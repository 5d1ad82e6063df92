"""Define the exporters of a service, which Prometheus scrapes."""

from typing import Annotated, Literal

from pydantic import Field

from qlop.manifest.schema.base import ManifestModel
from qlop.manifest.schema.guest.health_and_updates import Port
from qlop.manifest.schema.values import field_types

Host = Annotated[
    str,
    field_types.Matching(
        r"([A-Za-z0-9.-]|\{(index|name|service)\}){1,253}", "host name or IPv4 address"
    ),
]


class Exporter(ManifestModel):
    """A program in the guest that serves metrics for Prometheus."""

    port: Port = Field(description="The port.")
    path: (
        Annotated[str, field_types.Matching(r"/[A-Za-z0-9/._~-]*", "path, such as /metrics")]
        | None
    ) = Field(None, description="Path, beginning with `/`; `/metrics` by default.")
    scheme: Literal["http", "https"] | None = Field(None, description="`http` by default.")
    host: Host | None = Field(
        None,
        description="Host name or IPv4 address; by default the guest's first fixed address."
        " `{index}`, `{name}` and `{service}` are replaced.",
    )
    job: Annotated[str, field_types.Matching(r"[A-Za-z0-9_.-]{1,63}", "job name")] | None = Field(
        None, description="The label `job` in Prometheus; by default the `job_name` there."
    )
