"""Draw sequences. Commits often return to the same keys, because faults lie between two edits."""

import json
import re
from random import Random

from tests.laws.edits import manifests
from tests.laws.edits.manifests import Spec, value_at
from tests.laws.edits.site import STARTS, first_manifest
from tests.laws.edits.steps import STEPS
from tests.laws.edits.table import ENTRIES, REFERENCES, ROWS, SLOTS, Row

_COMMITS = 0.38
"""The share of the steps that are commits."""
_SEQUELS = ((), (), (), (), ("approve",), ("approve", "revert"), ("remedy", "approve"))
"""What follows a commit at once. Otherwise few changes would be in effect at their revert."""


def setting(spec: Spec, row: Row, value: str, position: int) -> str:
    """Return the commit that sets a key, with all that it needs."""
    key, is_listed, _ = row.key.partition(".*.")
    edits = [*filter(None, [row.needs]), f"set {row.key} {value}"]
    count = len(manifests.entries(spec, key))
    if is_listed and not count:
        edits.insert(0, f"insert {key}.0 {ENTRIES[key][0]}")
    return re.sub(r"[*#]", str(position % (count or 1)), " & ".join(edits))


class Author:
    """Writes the commits of one sequence."""

    def __init__(self, random: Random, first: Spec) -> None:
        self.commits = [first]
        self._random, self._rows = random, ROWS[first["type"]]
        self._touched: list[tuple[Row, int]] = []

    def commit(self) -> str:
        """Return edits that change the manifest, and that `qlop validate` accepts."""
        while True:
            spec, edits = self.commits[-1], []
            for _ in range(self._random.choice((1, 1, 1, 2, 3))):
                edit = self._of_list if self._random.random() < 0.27 else self._of_key
                edits.append(edit(spec))
                spec = manifests.edited(spec, edits[-1])
            commit = " & ".join(edits)
            spec = manifests.edited(self.commits[-1], commit)
            if spec != self.commits[-1] and manifests.loaded(spec).desired is not None:
                self.commits.append(spec)
                return commit

    def _of_key(self, spec: Spec) -> str:
        random = self._random
        row, position = random.choice(self._rows), random.randrange(3)
        if self._touched and random.random() < 0.35:
            row, position = random.choice(self._touched)
        self._touched.append((row, position))
        value = random.choice([*manifests.choices(row)])
        edits = setting(spec, row, value, position)
        key = edits.rpartition(" & ")[2].split()[1]
        present, chance = value_at(spec, key), random.random()
        if isinstance(present, list) and value.startswith("[") and chance > 0.6:
            return self._of_entries(spec, key, random.choice(manifests.parsed(value) or ["usb"]))
        if random.random() < 0.2:
            key = re.sub(r"(\.\d+)?\.\w+$", "", key)  # The whole mapping or list.
        if chance < (0.08 if present is None else 0.2) and not key.endswith(REFERENCES):
            return f"set {key} none"
        return f"remove {key}" if present is not None and chance < 0.55 else edits

    def _of_list(self, spec: Spec) -> str:
        random = self._random
        keys = [key for key in ENTRIES if any(row.key.startswith(key) for row in self._rows)]
        (key,) = random.choices(keys, [1 + 2 * len(manifests.entries(spec, one)) for one in keys])
        entry = manifests.parsed(random.choice(ENTRIES[key]))
        has_slots = any("slot" in one for one in manifests.entries(spec, key))
        if key in SLOTS and random.random() < (0.8 if has_slots else 0.2):
            number = random.randrange(5)
            entry["slot"] = f"{SLOTS[key]}{number}"
            if (key, spec["type"]) == ("networks", "container"):
                entry["name"] = f"eth{number}"
        return self._of_entries(spec, key, entry)

    def _of_entries(self, spec: Spec, key: str, entry: object) -> str:
        random, count = self._random, len(manifests.entries(spec, key))
        verb = random.choice(("insert", "remove", "swap")[: count + 1])
        if verb == "swap":
            return "swap {}.{} {}".format(key, *random.sample(range(count), 2))
        if verb == "remove":
            return f"remove {key}.{random.randrange(count)}"
        text = re.sub(r'"([a-zA-Z/][\w/-]*|\dGiB)"', r"\1", json.dumps(entry)).replace('"', "'")
        return f"insert {key}.{random.randint(0, count)} {text}"


def sequence(random: Random) -> str:
    """Return a start and about ten steps."""
    (name,) = random.choices(STARTS, [1 if one.startswith("two-") else 2 for one in STARTS])
    start = name + " slots" * (random.random() < 0.35) + " keep" * (random.random() < 0.25)
    author, parts = Author(random, first_manifest(start)), [start]
    length = random.randint(8, 12)
    while len(parts) <= length:
        (verb,) = random.choices([*STEPS], [one.weight for one in STEPS.values()])
        is_early = len(author.commits) == 1 and verb == "revert"
        if is_early or random.random() < (_COMMITS if parts[1:] else 0.85):
            parts.append(author.commit())
            parts += random.choice(_SEQUELS)
            if parts[-1] == "revert":
                author.commits.pop()
        else:
            parts.append(f"{verb} {random.choice(STEPS[verb].arguments)}".strip())
            if verb == "revert":
                author.commits.pop()
    return "; ".join(parts)
