"""The documentation site is built without warnings. A page outside the contents is a warning."""

import re
from pathlib import Path

import pytest

from tests.guides import blocks
from tests.guides.guide import Guide
from tests.guides.shell import Shell

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(300)]  # runs Sphinx


@pytest.mark.guide("development/testing.md", "The documentation site")
def test_site_has_every_page_and_loads_nothing_from_elsewhere(
    guide: Guide, tmp_path: Path
) -> None:
    guide.run(Shell(directory=tmp_path, replace={"scripts/": f"{blocks.ROOT}/scripts/"}))

    for page in blocks.PAGES:
        file = (tmp_path / "build" / "docs" / page).with_suffix(".html")
        for tag, target in re.findall(r'<(\w+) [^>]*?(?:href|src)="([^"#?]+)', file.read_text()):
            is_link_to_the_web = tag == "a" and ":" in target
            assert is_link_to_the_web or (file.parent / target).exists(), (page, target)
