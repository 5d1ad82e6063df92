"""The schema of the web application firewall of a published service."""

from typing import Annotated, Literal, Self

from pydantic import AfterValidator, Field, model_validator

from qlop.manifest.schema.base import ManifestModel
from qlop.manifest.schema.values import field_types
from qlop.manifest.schema.values.value_formats import invalid_value
from qlop.model.features import gateways


def _rule(number: int) -> int:
    if not gateways.allows_exception(number):
        hint = (
            "raise maxBody"
            if number == gateways.TOO_LARGE
            else "write a rule that `qlop waf` shows"
        )
        raise invalid_value("out-of-range", f"rule {number} can't have an exception", hint)
    return number


UrlPath = Annotated[
    str, field_types.Matching(r"^/[A-Za-z0-9/_.~-]{0,200}$", "path, such as /notes")
]
FieldName = Annotated[str, field_types.Matching(r"^[A-Za-z0-9_.-]{1,100}$", "name of a field")]


class WafException(ManifestModel):
    """Rules that don't apply to some requests, because they cause false alarms."""

    rules: list[Annotated[int, AfterValidator(_rule)]] | None = Field(
        None, min_length=1, max_length=20, description="Numbers of the rules; all by default."
    )
    path: UrlPath = Field("/", description="Only for this path, and the paths below it.")
    field: FieldName | None = Field(None, description="Only for this field of a form or of JSON.")

    @model_validator(mode="after")
    def _is_limited(self) -> Self:
        if not (self.rules or self.field or self.path.strip("/")):
            message = "this exception would switch off the whole firewall"
            raise invalid_value("contradiction", message, "add rules, path or field")
        return self


class WafPart(ManifestModel):
    """ModSecurity with the OWASP rules. `waf: report` is short for `waf: {mode: report}`."""

    mode: Literal["report", "block"] = Field(
        "report",
        description="`report` (the default): attacks pass, and are recorded. `block`: they get the status 403.",
    )
    paranoia: int = Field(
        1,
        ge=1,
        le=4,
        description="Higher levels have more rules and more false alarms; 1 by default.",
    )
    max_body: field_types.Size | None = Field(
        None, description="Larger requests are refused, in both modes; 32MiB by default."
    )
    exceptions: list[WafException] | None = Field(
        None, max_length=50, description="Exceptions from the rules."
    )


WafField = Annotated[WafPart, field_types.Shorthand("mode")]
