"""Find the YAML examples of the README and the manual, and the text beside them."""

import functools
import re
from collections import Counter
from collections.abc import Mapping

from pyrage import x25519

from tests.guides import blocks
from tests.guides.blocks import Block

_SSH_KEY = "AAAAC3NzaC1lZDI1NTE5AAAAIOUQSN2lFGLYMcyV0Z/6r1oSGt4RLTyxfXh1hKckkCQ8"
_PAGES = ("../README.md", *(page for page in blocks.PAGES if not page.startswith("development/")))


@functools.cache
def examples() -> Mapping[str, Block]:
    """Return the examples by name: ``software.md#updates``, then ``software.md#updates:2``."""
    named, counts = {}, Counter[str]()
    for page in _PAGES:
        for block in blocks.of_page(page):
            if block.language not in {"yaml", "yml"}:
                continue
            section = f"{page.removeprefix('../')}#{block.sections[-1]}"
            counts[section] += 1
            named[section if counts[section] == 1 else f"{section}:{counts[section]}"] = block
    return named


def text_of(name: str) -> str:
    """Return an example, with keys where it has ``…``."""
    text = examples()[name].text.replace("AAAA…", _SSH_KEY)
    return re.sub("age1…", lambda _: str(x25519.Identity.generate().to_public()), text)


def beside(name: str) -> str:
    """Return the section of an example with its subsections, and the introductions above it."""
    block, kept, sections, is_code = examples()[name], [], (), False
    for line in (blocks.DOCS / block.page).read_text().splitlines():
        if line.lstrip().startswith("```"):
            is_code = not is_code
        if not is_code and (heading := re.match(r"(#+) (.*)", line)):
            sections = (*sections[: len(heading[1]) - 1], blocks.anchor(heading[2]))
        shared = min(len(sections), len(block.sections))
        if not is_code and sections[:shared] == block.sections[:shared]:
            kept.append(line)
    return " ".join(" ".join(kept).split())
