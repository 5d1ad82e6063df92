"""A caller that can't convert times gets no answer while the zone of the site is unknown."""

from dataclasses import replace

import pytest

from tests.daemon.web.test_server import ask
from tests.daemon.web.views import VIEW

pytestmark = pytest.mark.real  # It listens on a port.


@pytest.mark.parametrize("path", ["/page/status-without-bugs", "/history", "/time-zone"])
def test_answer_is_refused_only_for_a_caller_that_needs_the_zone(path: str) -> None:
    without_manifests = replace(VIEW, status=replace(VIEW.status, revision=None))

    assert ask(f"{path}?as=text&needs-zone", VIEW).status == 200
    assert ask(f"{path}?as=text&needs-zone", without_manifests).status == 409
    assert ask(f"{path}?as=text", without_manifests).status == 200
