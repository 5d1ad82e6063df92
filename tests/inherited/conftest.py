"""Let a test run on the watched and on the adopted site."""

import contextlib

import pytest

from tests.inherited.site import adopted, watched


@pytest.fixture(params=[watched, adopted])
def enter(request, tmp_path):
    """Return what opens the site, after the first message about its risks."""

    @contextlib.contextmanager
    def opened(*names):
        with request.param(tmp_path, *names) as site:
            site.sleep_through(120)
            site.messages.clear()
            yield site

    return opened
