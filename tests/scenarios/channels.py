"""Check after each cycle that all channels tell the same, and that "Resolved" is true.

The law reads what the channels show: rows, the headline, the answer of the probe, metric series
and notices.
"""

from datetime import timedelta
from types import SimpleNamespace

from qlop.adapters.settings.reporting import NotifySettings
from qlop.daemon.web.health import cluster_problems
from qlop.model.guest.health import Condition
from qlop.model.status.problem import DOWN
from qlop.model.text.line import Tone
from qlop.reporting.notify import former_keys
from qlop.reporting.notify.outbox import Outbox
from qlop.reporting.notify.tracker import Tracker
from qlop.reporting.problems.find import problems_of
from qlop.reporting.render.page import overview, parts
from qlop.reporting.render.status.briefing.briefing import briefing_of
from qlop.reporting.render.status.situation import situation_of
from qlop.reporting.telemetry.gauges.operation import GAUGES
from tests.scenarios import resolved

(GAUGE,) = (one for one in GAUGES if one.name == "problem")
AT_ONCE = NotifySettings.model_construct(delay=timedelta())
AFTER_LAG = NotifySettings.model_construct(delay=timedelta(seconds=15))
"""PVE's list of guests is up to ten seconds old."""
RED_ON_THE_PAGE = (
    "cluster_cause",
    "nodes_down",
    "nodes_absent",
    "services_down",
    "storages_down",
    "networks_down",
    "guests_down",
)
"""``summary.js`` shows each of these as an outage."""


def sent(status):
    """Return the problems that a new daemon would send, if it had no delay."""
    notices = Tracker(AT_ONCE).note(status, Outbox(has_first_protections=True), 0)
    return [one.problem for one in notices]


def disagreements(status):
    """Yield what one channel says about a status, and another one does not."""
    situation = situation_of(status, now=status.at, is_old=False)
    briefing, page = briefing_of(situation), overview.headline(situation)
    view = SimpleNamespace(
        status=status,
        cycle_error="",
        bugs=(),
        needs_restart=False,
        now=status.at,
        interval=timedelta(1),
    )
    told = [one for one in sent(status) if not one.is_news]
    measured = {subject for (_, subject, _), _ in GAUGE.series(status)}
    rows = (*briefing.down, *briefing.needs_you)
    is_page_green = not any(page[key] for key in RED_ON_THE_PAGE) and not (
        page["guests_unknown"]["total"] or page["guests_left_off"]["total"]
    )
    if briefing.is_current and is_page_green != (briefing.tone is Tone.GOOD):
        yield f"the page disagrees with the headline: {briefing.headline}"
    if briefing.tone is Tone.GOOD and (failed := cluster_problems(view, at_most=1)):
        yield f"the headline is green, and /cluster-ok fails: {failed}"
    if briefing.needs_you and not parts.four_parts(situation, briefing)["needs_you"]["count"]:
        yield "nothing needs a person on the page"
    if len({bool(rows), bool(told), bool(measured)}) > 1:
        yield f"status, notifications and metric disagree: {rows}, {told}, {measured}"
    named = {"", *situation.outages, *(name for row in rows for name in row.names)}
    if extra := {one.subject for one in told} - (named & measured):
        yield f"{extra} are sent, but are not in the status or in the metric"
    if not all(one.title for one in told):
        yield f"a notification has no title: {told}"
    yield from _unsent(situation.problems, {one.key for one in told})


def _unsent(problems, keys):
    """Yield the rows that need a person, and that no notification covers."""
    names = {name for one in problems if one.key in keys for name in one.names}
    for one in problems:
        if one.needs_person and one.is_shown and not names & {one.key, *one.part_of}:
            yield f"{one.key} needs a person, and nobody is told: {one.message}"


def is_calm(status):
    """Return whether all is as the manifests say, and works."""
    return (
        status.is_read
        and all(node.online for node in status.nodes)
        and all(one.is_ready for one in status.everything)
        and all(
            one.is_working and not (one.warnings or one.stray_changes) for one in status.subjects
        )
        and all(one.state.value in {"good", "undeclared"} for one in status.backups)
        and all(one.is_ready for one in status.survive)
        and all(one.used_bytes < 0.9 * one.total_bytes for one in status.usage.storages)
        and not any(one.without_ha_rule for one in status.node_failures)
        and not (status.findings or status.orders or status.drains or status.by_hand)
        and not (status.gaps or status.stalled or status.fuses or status.usage.inactive_storages)
        and all(
            one.fullest is None or one.fullest.used_share < 0.9
            for one in status.usage.guests.values()
        )
        and not (status.risks and status.risks.risks)
    )


class Channels:
    """The law for the cycles of one story."""

    def __init__(self, world):
        self._world, self._tracker, self._outbox = world, Tracker(AFTER_LAG), Outbox()
        self._checked = set()
        self._ran_at = {}
        self._seen_over = set()
        """The reported problems that pvesim has been without. It may have them again by now."""

    def faults(self, result):
        status = result.status
        shape = tuple(
            (one.key, one.code, one.need, one.hold, one.doubt) for one in problems_of(status)
        )
        if shape not in self._checked:
            self._checked.add(shape)
            yield from disagreements(status)
            # The news of lost data stays for a day, also if all is well again.
            # A person chooses when the snapshot of a change may pause a VM without a window.
            expected = ("disks-rolled-back/", "snapshot/change-")
            noise = [told for told in sent(status) if not told.key.startswith(expected)]
            if is_calm(status) and noise:
                yield f"a calm site sends {noise}"
        self._ran_at |= {
            vmid: status.at for vmid, one in self._world.guests.items() if one.is_running
        }
        problems = problems_of(status)
        former_keys.follow(self._outbox, problems, 0)
        self._note_ends(result, {problem.key for problem in problems if problem.needs_person})
        for notice in self._tracker.note(
            status, self._outbox, status.at.timestamp(), problems=problems
        ):
            if notice.ended_at and not self._is_resolved(notice, result):
                yield f"false Resolved: {notice.problem.title}"

    def _note_ends(self, result, present):
        absent = self._outbox.reported.keys() - present
        self._seen_over &= absent
        wanted = result.inputs.desired.guests if result.inputs else {}
        for key in absent:
            name = self._outbox.reported[key].problem.subject
            subject = result.status.guest_named(name)
            guest = self._world.guests.get(subject.vmid) if subject else None
            if not resolved.is_still_there(key, self._world, guest, wanted.get(name)):
                self._seen_over.add(key)

    def _is_resolved(self, notice, result):
        guest = result.status.guest_named(notice.problem.subject)
        if notice.problem.is_news:  # Its end is never sent.
            return True
        if notice.problem.key.startswith(f"{DOWN}vmid/"):
            ran_at = self._ran_at.get(int(notice.problem.key.rpartition("/")[2]))
            return ran_at is not None and ran_at >= notice.since
        if notice.problem.key not in self._seen_over:
            return False
        if not (
            notice.problem.key.startswith((DOWN, "unseen/")) and guest and guest.is_in_service
        ):
            return True
        has_checks = result.inputs.desired.services[guest.service].checks
        has_passed = guest.health is not None and guest.health.condition is Condition.HEALTHY
        has_run = guest.vmid in self._ran_at and self._ran_at[guest.vmid] >= notice.since
        return has_run and (has_passed or not has_checks)
