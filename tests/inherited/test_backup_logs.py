"""On PVE 9.3, a token that only reads finds backups in the logs of their tasks."""

import json
from collections import Counter
from dataclasses import replace

import pytest

from tests.inherited.site import part, watched

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

DAY_S = 86400


def on_9_3(*names):
    spec = part(*names)
    return replace(spec, nodes=tuple(replace(node, version="9.3.1") for node in spec.nodes))


def recorded(site):
    """Return a list that gets each later request, with the status of its answer."""
    requests = []
    handle = site.cluster.handle

    def record(request, now):
        answer = handle(request, now)
        requests.append((request.path, answer.status))
        return answer

    site.cluster.handle = record
    return requests


def test_watcher_names_a_fresh_backup_and_tells_of_a_late_one(tmp_path):
    with watched(tmp_path, spec=on_9_3("lis", "wiki")) as site:
        site.sleep_through(120)
        assert "Backups: 2 of 2, says the task log." in site.type("qlop status")

        site.stop_daemon()
        site.in_api("PUT", "/cluster/backup/backup-nightly", vmid="106")
        site.sleep_through(2 * DAY_S)
        site.in_api("PUT", "/cluster/backup/backup-nightly", vmid="106,121")
        requests = recorded(site)
        site.start_daemon()
        site.sleep_through(700)

        risks = json.loads(site.type("qlop status --json"))["risks"]
        assert (risks["backed_up"], risks["from_task_logs"]) == (1, ["local", "nas"])
        assert site.titles("wiki (121): no recent backup task has succeeded")
        assert not site.told("does not answer")

        assert {status for path, status in requests if path.endswith("prunebackups")} == {403}
        requests.clear()
        site.sleep_through(700)
        ends = Counter(path.rpartition("/")[2] for path, _ in requests if "/nodes/" in path)
        assert ends["content"]
        assert (ends["prunebackups"], ends["log"]) == (0, 0)
