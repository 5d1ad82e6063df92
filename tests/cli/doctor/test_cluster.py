"""Problems of the cluster are reported once, with what to do."""

from dataclasses import replace

from qlop.cli.doctor import cluster
from qlop.model.messages.check_result import CheckResult, Outcome
from qlop.model.messages.finding import Finding, Severity
from qlop.model.observed.node_offers import Site
from qlop.model.observed.state import Observed
from qlop.model.reading import Known
from qlop.model.units import GIB
from tests import builders as b


def problems(results: list[CheckResult]) -> list[str]:
    return [result.message for result in results if result.outcome is not Outcome.PASS]


def test_healthy_cluster_has_no_problem() -> None:
    assert problems(cluster.check_cluster(b.observed())) == []


def test_lost_quorum_is_a_failure() -> None:
    seen = replace(b.observed(), quorate=Known(value=False), complete=False)

    (first, *_) = cluster.check_cluster(seen)

    assert first.outcome is Outcome.FAIL
    assert first.message == "The cluster has no quorum, so qlop changes nothing."


def test_shared_storage_that_is_almost_full_is_reported_once() -> None:
    found = problems(cluster.check_cluster(almost_full(b.observed())))

    assert len([text for text in found if "Storage nas is almost full" in text]) == 1


def almost_full(seen: Observed) -> Observed:
    """Return the cluster with storages of which 5% is free."""
    return replace(
        seen,
        storages={
            key: replace(store, total_bytes=100 * GIB, used_bytes=95 * GIB)
            for key, store in seen.storages.items()
        },
    )


def test_missing_manifests_are_no_problem() -> None:
    missing = Finding(severity=Severity.ERROR, code="manifests-none", message="no manifests")

    (result,) = cluster.check_manifests(None, (missing,), None)

    assert result.outcome is Outcome.SKIP
    assert "qlop import --all" in result.remedy


def test_names_do_not_pass_while_some_could_not_be_read():
    def last_result(site):
        observed = replace(b.observed(b.guest()), site=site)
        result = cluster.check_manifests(b.desired(b.desired_guest()), (), observed)[-1]
        return result.outcome, result.message

    unread = "Bridges of pve3 could not be read: Connection refused"
    complete = "The cluster has all bridges, storages, templates and pools of the manifests."

    assert last_result(Site()) == (Outcome.PASS, complete)
    assert last_result(Site(unread=(unread,))) == (Outcome.WARN, unread)
