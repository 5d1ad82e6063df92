"""Set the rules that every mapping of a manifest follows."""

from functools import cache
from typing import Any, ClassVar, Self, cast

from pydantic import (
    BaseModel,
    ConfigDict,
    GetJsonSchemaHandler,
    SerializerFunctionWrapHandler,
    model_serializer,
    model_validator,
)
from pydantic.alias_generators import to_camel
from pydantic.json_schema import JsonSchemaValue
from pydantic_core import CoreSchema
from typing_extensions import override

NONE = "none"
"""The value of a key that removes a setting from the guest."""


class ManifestModel(BaseModel):
    """A mapping of a manifest: strict, closed, frozen, with camelCase keys."""

    model_config = ConfigDict(
        strict=True,
        extra="forbid",
        frozen=True,
        alias_generator=to_camel,
        use_enum_values=True,
        defer_build=True,  # Only the kinds in use are compiled, each with all its parts at once.
    )

    @classmethod
    def with_defaults(cls) -> Self:
        """Return the mapping in which nothing is written."""
        return cast("Self", _defaults(cls))


class OptionsModel(ManifestModel):
    """A mapping with options of PVE. Its ``removable`` keys may be ``none``.

    Such a field is None, like a field that is not written. In a dump it is an empty text.
    """

    removable: ClassVar[frozenset[str]] = frozenset()

    @model_validator(mode="before")
    @classmethod
    def _read_none(cls, data: object) -> object:
        if not isinstance(data, dict):
            return data
        return data | {
            key: None for key in cls.removable & data.keys() if _is_none(key, data[key])
        }

    @model_serializer(mode="wrap")
    def _write_none(self, dump: SerializerFunctionWrapHandler) -> Any:
        removed = (to_camel(name) for name in self.model_fields_set if getattr(self, name) is None)
        return dump(self) | dict.fromkeys(sorted(self.removable.intersection(removed)), "")

    @classmethod
    @override
    def __get_pydantic_json_schema__(
        cls, core: CoreSchema, handler: GetJsonSchemaHandler
    ) -> JsonSchemaValue:
        schema = handler(core)
        for key, part in handler.resolve_ref_schema(schema)["properties"].items():
            if key in cls.removable and {"const": NONE} not in part["anyOf"]:
                part["anyOf"].append({"const": NONE})
                part["anyOf"] += [{"const": 0}] if key == "vlan" else []
        return schema


def keys(words: str) -> frozenset[str]:
    """Return the keys in a text."""
    return frozenset(words.split())


def _is_none(key: str, value: object) -> bool:
    """Return whether a value removes a setting. Switches also call "no VLAN" VLAN 0."""
    if isinstance(value, str):
        return value.lower() == NONE or (key, value) == ("vlan", "0")
    return key == "vlan" and value == 0 and not isinstance(value, bool)


@cache
def _defaults(model: type[ManifestModel]) -> ManifestModel:
    return model.model_construct()
