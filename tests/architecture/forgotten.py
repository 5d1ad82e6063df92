"""Fail with the name of a forgotten step."""


def assert_only(found, known, step):
    """Fail with ``step`` for each name that is not ``known``, and for exceptions that are unused."""
    forgotten, unused = sorted({*found} - {*known}), sorted({*known} - {*found})
    assert not forgotten, f"{', '.join(forgotten)}: {step}"
    assert not unused, f"{', '.join(unused)}: remove it from the exceptions of this test"
