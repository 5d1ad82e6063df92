"""Set the rules that every mapping of a manifest follows."""

from functools import cache
from typing import Any, ClassVar, Self, cast, override

from pydantic import (
    BaseModel,
    ConfigDict,
    GetJsonSchemaHandler,
    SerializerFunctionWrapHandler,
    ValidationInfo,
    ValidatorFunctionWrapHandler,
    field_validator,
    model_serializer,
    model_validator,
)
from pydantic.alias_generators import to_camel
from pydantic.json_schema import JsonSchemaValue
from pydantic_core import CoreSchema

from qlop.manifest.schema.values.value_formats import invalid_value

NONE = "none"
"""The value of a key that removes a setting from the guest."""

_CHOICES = (
    "Disk.cache DisplayPart.type Audio.driver Watchdog.action Rollback.mode OsUpdates.rollback"
)
_NAMES = """name guestName node storage imageStorage bridge interface mapping template secret
localSecret window service guest balancer host AllowedSource.source NetworkProbe.ssh Exporter.job
LoadTest.script LoadTest.runner WafException.field DatabaseDumpSpec.testOn Sftp.user VpnSpec.endpoint"""
_TEXTS = """description comment reason content value
NodeHardware.model NodeHardware.serial NodeHardware.rack NodeHardware.position"""
NONE_IS_A_VALUE = frozenset(f"{_CHOICES} {_NAMES} {_TEXTS}".split())
"""The keys for which ``none`` is a choice, a name that people gave, or their own text.

Every other key is ``OptionsModel.removable``, or refuses the word. So it never reaches a guest."""

_INSTEAD_OF_NONE = {
    "entrypoint": "write the command of the image, because PVE does not remember it."
    " For a container with an init system, write /sbin/init",
}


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

    @field_validator("*", mode="wrap")
    @classmethod
    def _refuse_none(
        cls, written: object, read: ValidatorFunctionWrapHandler, info: ValidationInfo
    ) -> object:
        value = read(written)
        if not (_is_word(written) or _is_word(value)):
            return value
        key = to_camel(info.field_name or "")
        if NONE_IS_A_VALUE.isdisjoint({key, f"{cls.__name__}.{key}"}):
            hint = _INSTEAD_OF_NONE.get(key, f"write another value, or leave {key} out")
            raise invalid_value("not-removable", f"{key} can't be removed with none", hint)
        return value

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
                if key == "vlan":
                    part["anyOf"].append({"const": 0})
        return schema


def keys(words: str) -> frozenset[str]:
    """Return the keys in a text."""
    return frozenset(words.split())


def _is_word(value: object) -> bool:
    return isinstance(value, str) and value.lower() == NONE


def _is_none(key: str, value: object) -> bool:
    """Return whether a value removes a setting. Switches also call "no VLAN" VLAN 0."""
    if isinstance(value, str):
        return _is_word(value) or (key, value) == ("vlan", "0")
    return key == "vlan" and value == 0 and not isinstance(value, bool)


@cache
def _defaults(model: type[ManifestModel]) -> ManifestModel:
    return model.model_construct()
