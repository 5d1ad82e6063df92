"""Today's code gives each script the results of the last release, and each person the same."""

import pytest

from tests.released import corrections, records
from tests.released.script import Person
from tests.released.stories import STORIES

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(300)]  # Each has a daemon.

SHOWN = 40


@pytest.mark.parametrize("story", STORIES)
def test_script_gets_the_released_results_and_a_person_the_same(story, tmp_path, tmp_path_factory):
    today = STORIES[story].play(tmp_path)

    is_recorded = STORIES[story].is_played_by(records.release())
    found = [*corrections.differences(story, today)] if is_recorded else []
    allowed = [one for one in corrections.exemptions() if one.pattern.startswith(f"{story} / ")]
    breaks = [one for one in found if not any(each.allows(one) for each in allowed)]
    breaks.sort(key=lambda one: "--json: ." in one.name)  # Lost keys often follow from the others.
    assert not breaks, "\n".join([f"{len(breaks)} facts differ:", *map(str, breaks[:SHOWN])])
    unused = [each for each in allowed if not any(map(each.allows, found))]
    assert not unused, f"Remove these places from corrections.yaml: {unused}"

    assert _flat(STORIES[story].play(tmp_path_factory.mktemp("person"), Person)) == _flat(today)


def _flat(steps):
    return {f"{title} / {name}": facts[name] for title, facts in steps.items() for name in facts}
