"""Hold all subjects if the cluster has no quorum, or was not read completely."""

from qlop.model.plan.plan import PlanInput
from qlop.model.reading import Known
from qlop.model.verdict import Held, Hold


def cluster_hold(inputs: PlanInput) -> Held | None:
    """Return why nothing can be planned now, None if the cluster has a quorum and was read."""
    observed = inputs.observed
    if isinstance(observed.quorate, Known) and not observed.quorate.value:
        return Held(
            reason=Hold.NO_QUORUM,
            message="The cluster has no quorum, so PVE refuses every change.",
            remedy="Bring nodes back until more than half of the votes are present.",
        )
    if not isinstance(observed.quorate, Known) or not observed.complete:
        gaps = "; ".join(observed.gaps) or "PVE did not send the list of guests"
        return Held(
            reason=Hold.OBSERVATION_INCOMPLETE,
            message=f"The cluster could not be read completely, because {gaps}.",
            remedy="Check that an API endpoint answers. qlop tries again in every cycle.",
        )
    return None
