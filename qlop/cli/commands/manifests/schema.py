"""``qlop schema``: the JSON Schema of manifests, for editors."""

from qlop.cli.printing import terminal
from qlop.manifest.schema.jsonschema import json_schema


def schema() -> int:
    """Print the JSON Schema of manifests, for completion and checks in an editor."""
    terminal.show_json(json_schema())
    return 0
