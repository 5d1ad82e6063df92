"""A calm month after ``qlop discover`` sends few messages, and seldom needs a person.

The daemon is stopped between the days, so its notes about these gaps are not counted.
"""

import json
import re
from dataclasses import dataclass, field

import pytest

from pvesim import cluster_spec
from tests.inherited.examples import bench as benches
from tests.inherited.examples import manual
from tests.inherited.examples.bench import Bench
from tests.inherited.test_updates import is_patched
from tests.laws.incidents import applications, claims
from tests.laws.incidents.truth import Fault

pytestmark = [pytest.mark.real, pytest.mark.slow]  # It runs a daemon.

MESSAGES_MAX = 5
NEEDS_MAX = 6
"""qlop 1.5.0 needed four approvals, an answer about a snapshot, and a look at a needless alarm."""

_ANSWER = re.compile(r"qlop (?:approve [^`]+|snapshot [^`]+ --delete)(?=`)")


@dataclass(slots=True)
class Team:
    """Reads the status each minute, and answers what qlop asks."""

    bench: Bench
    old_risks: set[str]
    needs: list[str] = field(default_factory=list)
    _seen: set[str] = field(default_factory=set)

    def attend(self, minutes: int) -> None:
        for _ in range(minutes):
            self.bench.site.sleep_through(60)
            needs = _needs(self.bench)
            for need in sorted(needs - self.old_risks - self._seen):
                self.needs.append(need)
                if need.startswith("qlop "):
                    self.bench.site.type(need, "yes")
            self._seen = needs

    def commit(self, name: str, text: str) -> None:
        self.bench.site.type("git pull -q")
        self.bench.edit(name, text)
        self.attend(4)

    def update_by_vendor(self, name: str) -> None:
        self.bench.site.type(f"qlop snapshot {name} --for 10m")
        self.attend(18)

    def reboot_windows(self, name: str, seconds: int) -> None:
        self.bench.accident(name, f"reboot {seconds}")
        self.attend(7)


def _needs(bench: Bench) -> set[str]:
    """Return the command that answers each question, and the title of each other problem."""
    needs = set()
    for problem in json.loads(bench.run("qlop status --json"))["problems"]:
        if problem["need"] == "person" and not problem["part_of"]:
            command = _ANSWER.search(problem["remedy"])
            needs.add(command[0] if command else problem["title"])
    return needs


def _messages(bench: Bench) -> list[str]:
    """Return the messages that tell more than a gap."""
    bodies = (message.body for message in bench.site.sent)
    return [
        body
        for body in bodies
        if any(claim.faults != (Fault.GAP,) for claim in claims.claims_in(body, 0))
    ]


def test_calm_month_needs_a_person_at_most_six_times(tmp_path):
    with benches.opened(
        tmp_path, cluster_spec.site(applications.SITE), "keep: {write: true}"
    ) as bench:
        site = bench.site
        applications.make_untidy(site)
        applications.discover(site)
        site.type("git pull -q")
        bench.edit("cluster", manual.text_of("daily.md#patch-all-guests-each-month"))
        bench.grant_as_printed()
        bench.skip_to("sun", 9)  # The weekly backup job has had its first run.
        site.sleep_through(900)
        team = Team(bench, _needs(bench))
        site.forget_messages()

        bench.skip_to("mon", 9)
        team.commit("erp-app", "memory: 6GiB")
        team.commit("wiki", "memory: 2GiB")
        team.commit("zabbix", "tags: [monitoring]")
        team.update_by_vendor("erp-app")

        bench.skip_to("tue", 22, week=2)
        team.attend(40)
        bench.skip_to("wed", 3, 58)
        team.attend(4)
        team.reboot_windows("dc1", 200)  # With updates, it is slow enough for an alarm.

        bench.skip_to("mon", 9)
        team.commit("mail", "cpu: {cores: 4}")
        team.commit("booking", "memory: 3GiB")
        team.commit("dns", "tags: [network]")
        team.update_by_vendor("lis")

        bench.skip_to("thu", 9, week=4)
        team.commit("pharmacy", "cpu: {cores: 4}")
        team.commit("helpdesk", "cpu: {cores: 2}")
        team.reboot_windows("dc2", 80)

        assert [bench.option("erp-app", "memory"), bench.option("mail", "cores")] == ["6144", "4"]
        assert all(is_patched(bench, name) for name in ("erp-app", "pharmacy", "zabbix", "lis"))
        assert not any(site.guest(name).snapshots for name in ("erp-app", "pharmacy", "lis"))
        assert _needs(bench) <= team.old_risks
        messages = _messages(bench)

    report = "\n".join([*team.needs, "", *messages])
    print(report)  # noqa: T201 - `pytest -s` shows the counts.
    assert len(team.needs) <= NEEDS_MAX, report
    assert len(messages) <= MESSAGES_MAX, report
