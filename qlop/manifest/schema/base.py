"""Set the rules that every mapping of a manifest follows."""

from functools import cache
from typing import Self, cast

from pydantic import BaseModel, ConfigDict
from pydantic.alias_generators import to_camel


class ManifestModel(BaseModel):
    """A mapping of a manifest: strict, closed, frozen, with camelCase keys."""

    model_config = ConfigDict(
        strict=True, extra="forbid", frozen=True, alias_generator=to_camel, use_enum_values=True
    )

    @classmethod
    def with_defaults(cls) -> Self:
        """Return the mapping in which nothing is written."""
        return cast("Self", _defaults(cls))


@cache
def _defaults(model: type[ManifestModel]) -> ManifestModel:
    return model.model_construct()
