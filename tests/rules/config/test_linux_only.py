"""Keys that need Linux are held in a VM that has Windows, or that would inherit it."""

from dataclasses import replace

import pytest

from qlop.model.desired.state import CloneSource
from qlop.model.features.files import DesiredFile
from qlop.rules.config import linux_only
from tests import builders as b

FILE = DesiredFile(path="/etc/app.conf", content="port 80\n")


@pytest.mark.parametrize(
    ("inherited", "options", "user_data", "files", "named"),
    [
        pytest.param("win11", {}, "#cloud-config", (), "cloudInit.userData as text", id="text"),
        pytest.param("w2k8", {}, "", (FILE,), "files", id="files"),
        pytest.param("win11", {}, "", (), None, id="nothing-needs-linux"),
        pytest.param("l26", {}, "#cloud-config", (FILE,), None, id="linux"),
        pytest.param("win11", {"ostype": "l26"}, "", (FILE,), None, id="type-in-the-manifest"),
    ],
)
def test_clone_is_held_only_if_it_inherits_windows(inherited, options, user_data, files, named):
    want = b.desired_guest(options=options)
    assert isinstance(want.source, CloneSource)
    want = replace(want, source=replace(want.source, user_data=user_data))
    service = replace(b.desired(want).services[b.WEB], files=files)
    template = b.guest(config=b.config(options={"ostype": inherited}))

    held = linux_only.clone_hold(want, service, template)

    assert (held and held.message.partition("Only Linux supports ")[2]) == (named and f"{named}.")


@pytest.mark.parametrize(("os_type", "is_held"), [("win10", True), ("l26", False)])
def test_key_is_held_only_in_windows(os_type, is_held):
    guest = b.guest(config=b.config(options={"ostype": os_type}))

    assert (linux_only.hold("files", guest) is not None) is is_held
