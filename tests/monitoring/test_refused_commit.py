"""A refused commit shows in the metrics and on the dashboard, and wakes nobody up."""

from pathlib import Path

import pytest

from tests.inherited.site import adopted
from tests.inherited.test_silent_network import each_minute
from tests.monitoring import panels
from tests.monitoring.panels import shows
from tests.monitoring.promtool import case, check, expect
from tests.monitoring.test_silenced_alerts import lasting, only

pytestmark = [pytest.mark.real, pytest.mark.slow]


def test_typo_causes_a_warning_and_the_last_commit_stays_in_force(tmp_path: Path) -> None:
    with adopted(tmp_path, "dns") as site:
        commit = site.view().status.commit
        in_force = shows(
            "cluster/Commit in force", {f'commit="{commit.id}",author="{commit.author}"': 1}
        )

        def dashboard_says(word: str) -> None:
            newest = shows("cluster/Newest manifests", word)
            panels.check(tmp_path, {"qlop": site.view().metrics()}, site.now(), in_force, newest)

        dashboard_says("in force")
        site.manifest("dns").write_text(site.manifest("dns").read_text().replace("spec:", "sepc:"))
        site.push("Edit dns")
        (refused,) = map(lasting, each_minute(site, 1))
        dashboard_says("refused")
        site.revert()
        (mended,) = map(lasting, each_minute(site, 1))

    which = only("Stalled", "GitFailing")
    scrapes = [refused] * 17 + [mended]
    check(
        tmp_path, case(scrapes, expect(64, ["GitFailing"], which), expect(68, [], which), step=4)
    )
