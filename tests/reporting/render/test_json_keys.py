"""A change of the code removes no key from the JSON that scripts read.

``expected/json-keys.txt`` has the keys of each object that is written from a dataclass.
``QLOP_TEST_ACCEPT=1`` adds new keys to the file, and never removes one.
"""

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import is_dataclass
from typing import get_args, get_origin, get_type_hints

from qlop.model.action.action import Action
from qlop.model.desired.state import DesiredGuest
from qlop.model.features.firewall import AccessProbed
from qlop.model.features.load_tests import LoadTested
from qlop.model.guest.health import Health
from qlop.model.observed.state import ObservedGuest
from qlop.model.orders.orders import Order
from qlop.model.plan.preview import AdoptionPreview
from qlop.model.status.status import Status
from qlop.model.text.json_value import fields_by_key
from tests.reporting.render import golden

FILE = "json-keys.txt"
IN_STATUS = (
    "backups", "commit", "drains", "fuses", "node_failures", "nodes", "unknown", "unmanaged",
    "windows",
)  # fmt: skip
OBJECTS: dict[str, object] = {
    "access.probes": AccessProbed,
    "adopt": AdoptionPreview,
    "explain.health": Health,
    "explain.seen": ObservedGuest,
    "explain.wanted": DesiredGuest,
    "load-test": LoadTested,
    **{f"action.{kind.__name__}": kind for kind in get_args(Action)},
    **{f"order.{kind.__name__}": kind for kind in get_args(Order)},
    **{f"status.{name}": get_type_hints(Status)[name] for name in IN_STATUS},
}


def keys_in(path: str, hint: object) -> Iterator[tuple[str, str]]:
    """Yield each key in a value of this type, with the path of its object."""
    kind = get_origin(hint) or hint
    if isinstance(kind, type) and is_dataclass(kind):
        hints = get_type_hints(kind)
        for key, name in fields_by_key(kind).items():
            yield path, key
            inner = (
                get_args(hint)[0]
                if hints[name] in getattr(kind, "__parameters__", ())
                else hints[name]
            )
            yield from keys_in(f"{path}.{key}", inner)
    else:
        for part in get_args(hint):
            yield from keys_in(path, part)


def test_no_key_is_removed() -> None:
    found = {key for path, hint in OBJECTS.items() for key in keys_in(path, hint)}
    lines = (golden.EXPECTED / FILE).read_text(encoding="utf-8").splitlines()
    published = {(path, key) for path, *keys in map(str.split, lines) for key in keys}
    by_path = defaultdict(list)
    for path, key in sorted(found):
        by_path[path].append(key)

    assert published - found == set(), "keep the key in json_keys.py, as key=field"
    golden.check(FILE, "".join(f"{path} {' '.join(keys)}\n" for path, keys in by_path.items()))
