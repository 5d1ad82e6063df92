"""Find the edits that give existing HTTP checks a tighter form."""

from collections.abc import Iterator, Sequence

from qlop.manifest.convert.health_and_updates import converted_check
from qlop.manifest.export.edit import Edit, Verb
from qlop.manifest.export.health_items import on_one_line
from qlop.manifest.schema.guest.health_and_updates import Check
from qlop.manifest.yaml.paths import value_at
from qlop.manifest.yaml.positions import Yaml
from qlop.model.guest.added_checks import Revision


def edits_of(health: Yaml, revised: Sequence[Revision], *, all_report: bool) -> Iterator[Edit]:
    """Yield the edits of a valid list ``health``. A check that was edited since, or decides, stays."""
    for at, item in enumerate(health if revised and isinstance(health, list) else ()):
        found = Check.model_validate(item)
        if not (all_report or found.report_only):
            continue
        for revision in revised:
            old, new = on_one_line((revision.old, revision.new))
            if converted_check(found) != converted_check(Check.model_validate(old)):
                continue
            for path in (("http", "status"), ("http", "contains")):
                if value_at(new, path) != value_at(old, path):
                    yield Edit(Verb.PUT, (at, *path), value_at(new, path))
