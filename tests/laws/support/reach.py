"""Count how often a law was tested with an interesting case. Without any, it proves nothing."""

from collections import Counter
from collections.abc import Callable

import hypothesis

_EXAMPLES = 50
"""Minimum counts refer to this number of examples."""

MORE_EXAMPLES = hypothesis.settings(max_examples=max(150, hypothesis.settings().max_examples))
"""For quick laws whose interesting cases occur in about every sixth example."""

Law = Callable[[], None]


class CaseCounter(Counter[str]):
    """Counts the interesting cases of a law."""

    def note(self, what: str, *, when: bool = True) -> None:
        """Count ``what``, and show it in the statistics of hypothesis."""
        if when:
            self[what] += 1
            if hypothesis.currently_in_test_context():
                hypothesis.event(what)


def requires_cases(counter: CaseCounter, **floors: int) -> Callable[[Law], Law]:
    """Fail a law that has passed, but with too few interesting cases.

    ``floors`` are the usual minimum counts in fifty examples. A third of that is required, so that
    no seed fails by chance.
    """

    def decorate(law: Law) -> Law:
        def test() -> None:
            counter.clear()
            law()
            drawn = max(counter["drawn"], _EXAMPLES)
            short = {
                what: counter[what]
                for what, floor in floors.items()
                if counter[what] < max(1, floor * drawn // (3 * _EXAMPLES))
            }
            assert not short, f"too few interesting cases: {short} of {dict(counter)}"

        test.__name__, test.__doc__ = law.__name__, law.__doc__
        test.__module__, test.__qualname__ = law.__module__, law.__qualname__
        test.__dict__["pytestmark"] = getattr(law, "pytestmark", [])
        return test

    return decorate
