"""Choose among given values."""

from collections.abc import Sequence
from functools import cache

from hypothesis import strategies as st


def choose[T](draw: st.DrawFn, values: Sequence[T]) -> T:
    """Return one of ``values``.

    ``st.sampled_from`` in a composite strategy creates a new strategy for each example. That took
    a third of the time of all laws.
    """
    return values[draw(_below(len(values)))]


@cache
def _below(count: int) -> st.SearchStrategy[int]:
    return st.integers(0, count - 1)


@cache
def lists_of[T](values: tuple[T, ...], most: int) -> st.SearchStrategy[list[T]]:
    return st.lists(st.sampled_from(values), max_size=most)


@cache
def subsets(items: tuple[str, ...]) -> st.SearchStrategy[frozenset[str]]:
    return (
        st.frozensets(st.sampled_from(list(items)), min_size=1) if items else st.just(frozenset())
    )
