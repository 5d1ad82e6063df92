"""The schema of the load test of a service."""

from typing import Annotated, Literal

from pydantic import Field

from qlop.manifest.schema.base import ManifestModel
from qlop.manifest.schema.guest.health_and_updates import Port
from qlop.manifest.schema.values import field_types

Threshold = Annotated[
    str,
    field_types.Matching(
        r"^(avg|min|max|med|count|rate|value|p\(\d+(\.\d+)?\)) *(<=?|>=?|==|!=) *\d+(\.\d+)?$",
        "threshold of k6, such as p(95)<500",
    ),
]


class LoadTest(ManifestModel):
    """A test with k6 that a change must pass. See [load tests](load-balancer.md#load-tests)."""

    port: Port | None = Field(None, description="The port; 80 or 443 by default.")
    scheme: Literal["http", "https"] | None = Field(None, description="`http` by default.")
    host: field_types.DnsName | None = Field(
        None, description="Host name in the requests. They still go to the address of the guest."
    )
    path: Annotated[str, field_types.Matching(r"^/[!-~]*$", "path, such as /login")] | None = (
        Field(
            None,
            description="Without `script`: the path that each virtual user requests twice a second;"
            " `/` by default.",
        )
    )
    script: str | None = Field(
        None,
        description="The text of a k6 script, at most 32 KiB. In the script, `__ENV.BASE_URL`"
        " is the address of the guest.",
    )
    users: int | None = Field(None, ge=1, le=5000, description="Virtual users; 50 by default.")
    duration: field_types.Seconds | None = Field(
        None, description="Length of each measurement, at most 1h; 100s by default."
    )
    thresholds: dict[str, list[Threshold]] | None = Field(
        None,
        description="Conditions for each metric of k6. By default, less than 1 % of the requests may fail.",
    )
    production: bool | None = Field(
        None,
        description="Test the first real guest of the service, in a maintenance window. By"
        " default, qlop tests a copy of the guest.",
    )
    runner: field_types.Name | None = Field(
        None, description="With `production`: the managed VM that runs k6."
    )
