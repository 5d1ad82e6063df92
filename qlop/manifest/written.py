"""Keep the values of the manifests as people have written them, so that a plan can compare them."""

import json
from collections.abc import Iterable, Mapping

from qlop.manifest.generated import kinds
from qlop.manifest.schema.validate import Entry
from qlop.manifest.yaml.positions import Yaml


def text_of(entry: Entry, spec: Mapping[str, Yaml]) -> str:
    """Return the keys of ``spec``, and the labels and annotations of ``entry``, as JSON."""
    metadata = {key: entry.text_map(key) for key in ("labels", "annotations")}
    return json.dumps({**spec, "metadata": metadata})


def documents(entries: Iterable[Entry]) -> dict[tuple[str, str], str]:
    """Return the text of each document that is no service, by its kind and name."""
    texts = {}
    for entry in entries:
        if entry.kind in kinds.KINDS:  # Its service has the guest and the metadata.
            spec = {key: value for key, value in entry.spec.items() if key != "guest"}
            texts[entry.kind, entry.name] = json.dumps(spec)
        elif entry.kind == "Cluster":  # Each key in these two mappings is a change of its own.
            spec = {"defaults": {}, "policy": {}, **entry.spec}
            texts[entry.kind, entry.name] = text_of(entry, spec)
        elif entry.kind != "Service":
            texts[entry.kind, entry.name] = text_of(entry, entry.spec)
    return texts
