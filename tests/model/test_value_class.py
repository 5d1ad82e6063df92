"""A value class behaves like a frozen dataclass, for a part of its cost."""

import dataclasses
import pickle
import subprocess
import sys
from pathlib import Path

import pytest

from qlop.model.plan.questions import Questions
from qlop.model.value_class import value_class

ROOT = Path(__file__).parents[2]


def pair_of(names, **options):
    """Return a value class and a frozen dataclass with these fields. ``options`` are for the last."""

    def declared():
        last = {name: dataclasses.field(**options) for name in names[-1:]}
        return type("Disk", (), {"__annotations__": dict.fromkeys(names, int), **last})

    frozen = dataclasses.dataclass(frozen=True, slots=True, kw_only=True)
    return value_class(declared()), frozen(declared())


@pytest.mark.parametrize("names", [(), ("size",), ("slot", "size"), ("bus", "slot", "size")])
@pytest.mark.parametrize("options", [{}, {"compare": False}, {"hash": False}, {"repr": False}])
def test_values_compare_hash_and_print_as_dataclasses_do(names, options):
    results = []
    for kind in pair_of(names, **options):
        values = dict.fromkeys(names, 1)
        first = kind(**values)
        other = kind(**values | dict.fromkeys(names[-1:], 2))
        results.append((first == kind(**values), first == other, hash(other), repr(other)))

    assert results[0] == results[1]


def test_values_of_different_classes_differ():
    first, _ = pair_of(("size",))
    second, _ = pair_of(("size",))

    assert first(size=1) != second(size=1)


def test_class_keeps_its_own_methods():
    @value_class
    class Secret:
        text: str

        def __repr__(self):
            return "hidden"

    assert repr(Secret(text="hunter2")) == "hidden"


def test_assignment_fails_in_a_test():
    with pytest.raises(dataclasses.FrozenInstanceError):
        Questions().token_rights = True


def test_each_later_value_and_copy_in_a_test_is_frozen_and_checked_like_the_first():
    @value_class
    class Disk:
        slot: str
        size: int = 1
        options: list[str] = dataclasses.field(default_factory=list)

        def __post_init__(self):
            assert self.size > 0, "empty"

    first, second = Disk(slot="scsi0"), Disk(slot="scsi0")
    grown = dataclasses.replace(second, size=2)

    assert first == second
    assert first.options is not second.options
    assert (type(grown), grown.slot, grown.size) == (Disk, "scsi0", 2)
    for disk in (first, second, grown):
        with pytest.raises(dataclasses.FrozenInstanceError):
            disk.size = 3
    with pytest.raises(AssertionError, match="empty"):
        dataclasses.replace(grown, size=0)
    with pytest.raises(TypeError, match="color"):
        dataclasses.replace(grown, color="red")


@pytest.mark.real
def test_pickles_pass_between_a_test_and_another_process():
    value = Questions(token_rights=True, images="nas")
    echo = "import pickle, sys; pickle.dump(pickle.load(sys.stdin.buffer), sys.stdout.buffer)"

    answer = subprocess.check_output([sys.executable, "-c", echo], input=pickle.dumps(value))

    assert pickle.loads(answer) == value


@pytest.mark.real
@pytest.mark.slow  # It starts mypy.
def test_mypy_refuses_an_assignment_and_checks_each_argument(tmp_path):
    lines = (
        "from dataclasses import replace",
        "from qlop.model.value_class import value_class",
        "@value_class",
        "class Disk:",
        "    size: int",
        "Disk(size=1).size = 2",
        "Disk(1)",
        "replace(Disk(size=1), size='2')",
    )
    (tmp_path / "disk.py").write_text("\n".join(lines))
    command = [sys.executable, "-m", "mypy", "--cache-dir", tmp_path, "--config-file", ""]

    found = subprocess.run(
        [*command, tmp_path / "disk.py"], cwd=ROOT, capture_output=True, text=True, check=False
    )

    assert 'disk.py:6: error: Property "size" defined in "Disk" is read-only' in found.stdout
    assert "disk.py:7: error: Too many positional arguments" in found.stdout
    assert 'disk.py:8: error: Argument "size" to "replace"' in found.stdout
