"""Keep the results of the guests that should survive, and compare them with the clock."""

from datetime import datetime

from qlop.features.survive.plan import outlook
from qlop.model.desired.state import Desired
from qlop.model.features.drain import NodeFailure
from qlop.model.features.survive import SurviveState, SurviveStatus
from qlop.model.ids import GuestName, VmId
from qlop.model.observed.ha_objects import RUN_ON, vmid_of
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.plan.questions import NONE, Questions
from qlop.model.subject import Subject, SubjectKind
from qlop.model.verdict import Held, Hold, held_in

_QUESTIONS = Questions(node_limits=True, replication=True, ha_services=True)


class OutlookCheck:
    """The last results, and the data for which they are valid."""

    def __init__(self) -> None:
        self._desired: Desired | None = None
        self._names: list[GuestName] = []
        self._made_from: tuple[object, ...] = ()
        self._judged: tuple[SurviveStatus, ...] = ()
        self._found: tuple[SurviveStatus, ...] = ()

    def questions(self, desired: Desired) -> Questions:
        """Return the data that the check needs."""
        if desired is not self._desired:
            self._names = sorted(
                name
                for service in desired.services.values()
                if service.survive is not None
                for name in service.guests
            )
            self._desired = desired
        return _QUESTIONS if self._names else NONE

    def needs_new_jobs(self, now: datetime) -> bool:
        """Return whether a copy is about to become late. The jobs may be a minute old."""
        return any(
            one.state is not SurviveState.LATE and one.alert_at and one.alert_at <= now
            for one in self._found
        )

    def unread(self) -> tuple[SurviveStatus, ...]:
        """Return the results of a cycle that could not read the cluster."""
        return tuple(outlook.unknown(one, outlook.NOT_READ) for one in self._judged)

    def current(
        self, inputs: PlanInput, plan: Plan, failures: tuple[NodeFailure, ...]
    ) -> tuple[SurviveStatus, ...]:
        """Return the result of each guest that exists and has one of the keys."""
        if not inputs.observed.complete:
            return self.unread()
        made_from = (plan, failures, inputs.observed.replication)
        if [*map(id, made_from)] != [*map(id, self._made_from)]:
            self._made_from, self._judged = made_from, self._judge(inputs, plan, failures)
        self._found = tuple(outlook.at_time(one, inputs.now) for one in self._judged)
        return self._found

    def _judge(
        self, inputs: PlanInput, plan: Plan, failures: tuple[NodeFailure, ...]
    ) -> tuple[SurviveStatus, ...]:
        recoveries = {vmid: one for node in failures for vmid, one in node.recoveries.items()}
        self.questions(inputs.desired)
        found, last = [], {one.guest: one for one in self._judged}
        for name in self._names:
            vmid = plan.verdicts[name].vmid if name in plan.verdicts else None
            if vmid is not None and (guest := inputs.observed.guests.get(vmid)):
                service = inputs.desired.services[inputs.desired.guests[name].service]
                assert service.survive is not None, "only these services are in the list"
                declared = SurviveStatus(
                    guest=name,
                    service=service.name,
                    node=guest.node,
                    state=SurviveState.READY,
                    has_ha=service.survive.ha is not None,
                    data_loss_max=service.survive.data_loss_max,
                )
                verdict = plan.object_verdicts.get(Subject(SubjectKind.SURVIVE, name).object_id)
                one = outlook.judged(declared, guest, inputs, recoveries)
                if inputs.observed.is_online(guest.node):
                    one = outlook.with_last_copy(one, last.get(name))
                one = outlook.with_doubt(
                    one, recoveries[vmid].doubt if vmid in recoveries else None
                )
                is_late = outlook.at_time(one, inputs.now).state is SurviveState.LATE
                if is_late and verdict and _is_retry(held_in(verdict.verdict), plan, vmid):
                    verdict = None
                found.append(outlook.with_hold(one, held_in(verdict.verdict) if verdict else None))
        return tuple(found)


def _is_retry(held: Held | None, plan: Plan, vmid: VmId) -> bool:
    """Return whether a guest only waits for another run of a job, which changes no promise."""
    runs = (one.action.about.name for one in plan.on_objects if RUN_ON in one.action.options)
    return held is not None and held.reason is Hold.IN_FLIGHT and vmid in map(vmid_of, runs)
