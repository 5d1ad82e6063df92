"""A site of 1.6.0 whose manifests rely on the defaults of that release upgrades without a change.

People have written the manifests by hand, without ``policy`` and ``changes.removed``. The nodes are
in Jakarta. The daemon of 1.6.0 has adopted all guests, and has done this:

- It has given ``erp-app``, ``files`` and ``lis`` a protection and a CPU limit. The manifest of
  ``erp-app`` has lost both keys again.
- It has given ``dc2`` a TPM and an EFI disk without versions, ``wiki`` a mount point without
  ``backup``, and ``intranet`` a name server, with which that VM has not booted yet.
- It has not recorded ``onBoot`` in the notes of ``dc2`` and ``wiki``, because they had that value.

A name server for ``booking`` and a TPM for ``files`` are approved from 03:00 UTC on. A reboot of
``lis`` waits for its window, ``intranet`` has a schedule of backups, and ``wiki`` is silenced.
"""

import contextlib
import json
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from pvesim.cluster import Cluster
from pvesim.messages import SimRequest, SimResponse
from tests.inherited.site import InheritedSite, part
from tests.inherited.test_accidental_upgrades import crash, installed
from tests.upgrades import WRITTEN_BY
from tests.upgrades.inherited_site import (
    QUIET_S,
    WINDOW_OPENS,
    before_upgrade,
    guests,
    headlines,
    lost_history,
)

pytestmark = [pytest.mark.real, pytest.mark.slow(reason="runs a daemon"), pytest.mark.timeout(240)]

STORED = WRITTEN_BY / "0e424060" / "managing"
GUESTS = ("dc2", "erp-app", "files", "lis", "intranet", "booking", "wiki")
WITHOUT_KEYS = "{protection: null, cpu: null}"
KEPT = ("1", "1.5")
JAKARTA_S = 7 * 3600


@pytest.fixture(autouse=True)
def _nodes_in_jakarta(monkeypatch: pytest.MonkeyPatch) -> None:
    handle = Cluster.handle

    def in_jakarta(cluster: Cluster, request: SimRequest, now: float) -> SimResponse:
        answer = handle(cluster, request, now)
        if not request.path.endswith("/time") or answer.status != 200:
            return answer
        time = answer.value()["time"]
        data = {"time": time, "localtime": time + JAKARTA_S, "timezone": "Asia/Jakarta"}
        return replace(answer, data=data, encoded=None)

    monkeypatch.setattr(Cluster, "handle", in_jakarta)


@contextlib.contextmanager
def upgraded(root: Path) -> Iterator[InheritedSite]:
    with before_upgrade(root, STORED, part(*GUESTS)) as site:
        site.start_daemon()
        site.wait(60)
        yield site


def protection_and_limit(site: InheritedSite, name: str) -> tuple[str | None, str | None]:
    config = site.guest(name).config
    return config.get("protection"), config.get("cpulimit")


def problem_keys(status: str) -> set[str]:
    return {problem["key"] for problem in json.loads(status)["problems"]}


def test_upgrade_changes_no_guest_and_brings_at_most_two_items(tmp_path: Path, writes: list[str]):
    with before_upgrade(tmp_path, STORED, part(*GUESTS)) as site:
        before = guests(site)
        writes.clear()

        for _ in ("upgrade", "next start"):
            site.stop_daemon()
            site.start_daemon()
            site.sleep_through(QUIET_S)

        assert (writes, guests(site)) == ([], before)
        known = problem_keys((STORED / "status.json").read_text())
        new = problem_keys(site.type("qlop status --json")) - known
        assert len(new) <= 2, new
        assert len(headlines(site)) <= 2, headlines(site)
        assert lost_history(site, STORED) == []
        status = " ".join(site.type("qlop status --all").split())
        assert "`protection: true` is no longer in the manifest" in status
        assert "silenced until 2026-12-02" in status


def test_only_keys_that_are_removed_after_the_upgrade_are_restored(tmp_path: Path):
    with before_upgrade(tmp_path, STORED, part(*GUESTS)) as site:
        site.add("files", WITHOUT_KEYS)  # qlop is off for its upgrade.
        site.start_daemon()
        site.wait(60)

        site.stop_daemon()
        site.add("lis", WITHOUT_KEYS)
        site.add("erp-app", "tags: [erp]")
        site.start_daemon()
        site.sleep_through(300)

        assert protection_and_limit(site, "lis") == (None, None)
        assert protection_and_limit(site, "files") == KEPT
        assert "erp" in site.guest("erp-app").config["tags"]
        assert protection_and_limit(site, "erp-app") == KEPT


def test_revert_of_a_key_that_has_returned_leaves_the_guest_as_it_was(tmp_path: Path):
    with upgraded(tmp_path) as site:
        site.add("erp-app", "{protection: true, cpu: {limit: 2}}")
        site.wait(60)
        assert protection_and_limit(site, "erp-app") == ("1", "2")

        site.revert()
        site.sleep_through(300)

        assert protection_and_limit(site, "erp-app") == KEPT


def test_written_restore_also_undoes_keys_that_were_removed_earlier(tmp_path: Path):
    with upgraded(tmp_path) as site:
        site.add("erp-app", "changes: {removed: restore}")
        site.wait(60)

        assert protection_and_limit(site, "erp-app") == (None, None)


def test_stored_approvals_stay_valid_with_the_new_defaults(tmp_path: Path):
    with before_upgrade(tmp_path, STORED, part(*GUESTS)) as site:
        site.sleep_through((WINDOW_OPENS - site.now()).total_seconds() - 60)
        site.start_daemon()
        site.sleep_through(400)

        booking = site.guest("booking").config
        assert (booking["nameserver"], booking["ciupgrade"]) == ("10.10.20.120", "0")
        assert "version=v2.0" in site.guest("files").config["tpmstate0"]
        assert "version" not in site.guest("dc2").config["tpmstate0"]
        assert "ciupgrade" not in site.guest("intranet").config


def test_revert_of_a_value_from_before_the_upgrade_makes_no_new_instance(tmp_path: Path):
    with upgraded(tmp_path) as site:
        instances = installed(site).served
        site.add("intranet", "dns: null")
        site.wait(100)

        crash(site)

        assert installed(site).served == instances
