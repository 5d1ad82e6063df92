"""Convert ``survive``, ``ha`` and ``replication``. The first one switches on both others."""

from qlop.manifest.schema.features import survive as schema
from qlop.manifest.schema.service import ServiceSpec
from qlop.model.features import survive
from qlop.model.features.survive import Ha, Replication, Survival
from qlop.model.ids import NodeName


def is_on(part: schema.Survive | schema.Ha | schema.Replication | None) -> bool:
    """Return whether a key is written, and not switched off."""
    return part is not None and part.enabled is not False


def survival(spec: ServiceSpec) -> Survival | None:
    """Return how a service survives the failure of a node, None if it declares nothing."""
    loss = spec.survive.max_data_loss if spec.survive and is_on(spec.survive) else None
    ha = replication = None
    if loss or is_on(spec.ha):
        limits = spec.ha or schema.Ha.with_defaults()
        ha = Ha(
            max_restart=1 if limits.max_restart is None else limits.max_restart,
            max_relocate=1 if limits.max_relocate is None else limits.max_relocate,
        )
    if loss or is_on(spec.replication):
        part = spec.replication or schema.Replication.with_defaults()
        replication = Replication(
            every=part.every or (survive.interval_for(loss) if loss else survive.DEFAULT_INTERVAL),
            nodes=frozenset(map(NodeName, part.nodes)) if part.nodes else None,
            rate=part.rate,
        )
    if ha is None and replication is None:
        return None
    return Survival(data_loss_max=loss, ha=ha, replication=replication)
