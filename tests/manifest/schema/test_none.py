"""`none` removes a value or is refused, for every key. A short list of keys has it as a value."""

from collections.abc import Iterator
from typing import get_args

import pytest
from pydantic import ValidationError

from qlop.manifest.schema import documents
from qlop.manifest.schema.base import NONE_IS_A_VALUE, ManifestModel
from tests.laws.support import closed_loop
from tests.manifest.trees import CONTAINER, VM, loaded, only, service


def parts(annotation: object) -> Iterator[object]:
    yield annotation
    for one in get_args(annotation):
        yield from parts(one)


def models(annotation: object) -> Iterator[type[ManifestModel]]:
    for one in parts(annotation):
        if isinstance(one, type) and issubclass(one, ManifestModel):
            yield one
            for field in one.model_fields.values():
                yield from models(field.annotation)


def accepts(model: type[ManifestModel], key: str, word: str) -> bool:
    try:
        model.model_validate({key: word})
    except ValidationError as failed:
        return all(error["loc"][:1] != (key,) for error in failed.errors())
    return True


def test_every_key_removes_or_refuses_none_or_is_listed() -> None:
    used, wrong = set(), []
    for model in {one for kind in documents.KINDS.values() for one in models(kind)}:
        for field in model.model_fields.values():
            key, name = field.alias, f"{model.__name__}.{field.alias}"
            listed, is_accepted = NONE_IS_A_VALUE & {key, name}, accepts(model, key, "none")
            if key in getattr(model, "removable", ()):
                is_right = is_accepted and accepts(model, key, "None")
            elif "none" in parts(field.annotation):
                is_right = is_accepted
            else:
                is_right = bool(listed) or not (is_accepted or accepts(model, key, "None"))
            used |= listed if is_accepted else set()
            wrong += [] if is_right else [name]
    assert wrong == []
    assert used == NONE_IS_A_VALUE


@pytest.mark.parametrize(
    ("line", "hint"),
    [
        ("container: {entrypoint: none}", "write the command of the image"),
        ("container: {entrypoint: [none]}", "write the command of the image"),
        ("health: [{command: none}]", "leave command out"),
        ("tags: none", "write [] for an empty list"),
    ],
)
def test_refusal_says_what_to_write(line: str, hint: str) -> None:
    assert hint in only(loaded(service(f"{CONTAINER}{line}\n"))).hint


def test_own_text_stays() -> None:
    spec = CONTAINER + "description: none\ncontainer: {env: {AUTH: none}}\n"
    options = loaded(service(spec)).desired.guests["web"].options
    assert options["description"] == "none"
    assert 'AUTH="none"' in options["env"]


def test_device_loses_its_properties() -> None:
    spec = VM + "pciDevices: [{mapping: gpu, mdev: none, romfile: none}]\n"
    device = loaded(service(spec)).desired.guests["web"].options["hostpci0"]
    assert {key: text for key, text in device.items() if text} == {"mapping": "gpu"}


@pytest.mark.parametrize(("more", "left"), [("", None), (", flags: [+aes]", "kvm64,flags=+aes")])
def test_processor_type_is_removed_in_pve(more: str, left: str | None) -> None:
    vm = "type: vm\nmemory: 1GiB\npower: stopped\nsource: {empty: true}\n"
    vm += "disks: [{slot: scsi0, storage: nas, size: 1GiB}]\n"
    host, removed = (
        loaded(service(f"{vm}cpu: {{type: {one}{more}}}\n")).desired for one in ("host", "none")
    )

    async def story() -> None:
        simulation = closed_loop.Simulation(removed)
        for desired in (removed, host, removed):
            simulation.desired = desired
            await closed_loop.settled(simulation)
            assert closed_loop.converged(simulation)
        (guest,) = (one for one in simulation.cluster.world.guests.values() if not one.is_template)
        assert guest.config.get("cpu") == left

    closed_loop.run(story())
