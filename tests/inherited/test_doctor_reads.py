"""``qlop doctor`` makes the reads of the status. Nobody calls a refusal silence."""

import asyncio
import re

import pytest

from qlop.cli import options
from qlop.cli.doctor import status_reads
from qlop.cycle.controller.manifests.active import ActiveManifests
from qlop.model.messages.check_result import Outcome
from tests.inherited.site import adopted, set_up
from tests.inherited.test_backup_logs import on_9_3, recorded

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs commands in virtual time.

NO_MANIFESTS = ActiveManifests(desired=None, findings=(), is_current=False)


def refuse(site, route, status=403, text="Permission check failed (/, Sys.Modify)"):
    site.do("faults clear")
    site.do(f"fault 5xx 'route=GET {route}' status={status} times=all 'text={text}'")


def results(site):
    settings = options.settings_of(site.root / "qlop.yaml", None)
    return asyncio.run(status_reads.check(settings, NO_MANIFESTS))


def outcomes(site):
    return {result.outcome for result in results(site)}


def test_doctor_finds_the_refusal_of_any_read_of_the_status(tmp_path):
    with set_up(tmp_path, on_9_3("lis", "wiki"), reads_only=True) as site:
        requests = recorded(site)
        site.type("qlop status --all", fails=True)
        paths = (path for path, status in requests if status == 200)
        routes = {re.sub(r"UPID[^/]*|pve\d", "*", path) for path in paths}
        assert {"/cluster/backup", "/nodes/*/tasks/*/log", "/nodes/*/services"} <= routes
        assert outcomes(site) == {Outcome.PASS}

        for route in sorted(routes):
            refuse(site, route)
            found = results(site)
            assert Outcome.FAIL in {result.outcome for result in found}, route
            assert route.rpartition("*")[2] in found[0].message


def test_doctor_only_warns_of_what_is_no_change_of_pve(tmp_path):
    with set_up(tmp_path, on_9_3("wiki"), reads_only=True) as site:
        refuse(site, "*/nas/content", 500, "storage nas is not online")
        assert outcomes(site) == {Outcome.WARN}

        refuse(site, "*/config", text="Permission check failed (/vms/121, VM.Config.Options)")
        assert outcomes(site) == {Outcome.WARN}

        refuse(site, "*/prunebackups", 400, "Parameter verification failed")
        assert outcomes(site) == {Outcome.FAIL}

        refuse(site, "*/prunebackups", 501, "Method not implemented")
        assert "Backups unknown" in results(site)[0].message

        refuse(site, "*/services", 501, "Method not implemented")
        assert "/services" in results(site)[0].message


def test_refused_list_of_backups_is_no_silence(tmp_path):
    with adopted(tmp_path, "wiki") as site:
        site.add("wiki", "backup: {storage: nas, schedule: '02:00'}")
        site.stop_daemon()
        refuse(site, "*/nas/content")

        doctor = site.type("qlop doctor", fails=True)
        shown = [site.type("qlop status --all"), site.type("qlop backups wiki", fails=True)]

        assert "FAIL: The status can't read /nodes/pve1/storage/nas/content" in doctor
        for text in shown:
            assert "PVE does not let the API token list storage nas" in " ".join(text.split())
            assert "not answer" not in text
