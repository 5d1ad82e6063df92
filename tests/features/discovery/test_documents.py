"""The checks that the daemon can't write reach the command unchanged, by way of JSON."""

import json

from qlop.features.discovery.show import documents
from qlop.model.features.discovery import Written
from qlop.model.guest.added_checks import AddedChecks, Revision, StatedAddress

OLD, NEW = {"http": {"port": 80}}, {"http": {"port": 80, "contains": "Sign in"}}


def test_unwritten_checks_survive_json():
    unwritten = [
        AddedChecks(service="web", items=(), revised=(Revision(old=OLD, new=NEW),)),
        AddedChecks(
            service="db",
            items=({"tcp": {"port": 5432}},),
            stated=StatedAddress(slot="net0", address="10.0.0.5", prefix=24),
        ),
    ]

    sent = json.dumps(documents.of_written(Written(unwritten=tuple(unwritten))))

    assert documents.parse_unwritten(json.loads(sent)) == unwritten
