"""Let qlop build one guest in the simulated cluster, and return what PVE has afterwards."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from pvesim import cluster_spec
from pvesim.core.engine import World
from qlop.model.verdict import Held
from tests.manifest import trees
from tests.scenarios.invariants import Invariants
from tests.scenarios.stage import play
from tests.scenarios.story import Expectation, Step, Story

CLONE = "source: {clone: {template: golden}}"
LINUX = {"ostype": "l26", "net0": "virtio,bridge=vmbr0", "scsi0": "local-lvm:4"}
ARCHIVE = "local:vztmpl/debian-12-standard_12.7-1_amd64.tar.zst"
CONTAINER = f"source: {{archive: '{ARCHIVE}'}}\nrootfs: {{storage: local-lvm, size: 2GiB}}"

_CLUSTER = (
    "apiVersion: qlop/v1\nkind: Cluster\nmetadata: {name: site}\n"
    "spec: {nodes: [pve1], policy: {mountPoints: warn},"
    " defaults: {memory: 1GiB, update: {readyAfter: 0s},"
    " changes: {impact: {reboot: do, disconnect: do}}}}\n"
)


@dataclass(frozen=True)
class Built:
    """The configuration of the guest, None if it does not exist, and its hold."""

    config: dict[str, str] | None
    held: Held | None
    transcript: str

    def converged(self) -> dict[str, str]:
        """Return the configuration of a guest that runs as its manifest says, without a failure."""
        assert self.held is None, self.transcript
        assert self.config is not None, self.transcript
        return self.config

    def unchanged(self) -> tuple[dict[str, str], Held]:
        """Return the configuration and the hold of a guest that exists."""
        assert self.config is not None, self.transcript
        assert self.held is not None, self.transcript
        return self.config, self.held

    def refusal(self) -> str:
        """Return the message and the remedy for a guest that was not created."""
        assert self.config is None, self.transcript
        assert self.held is not None, self.transcript
        return f"{self.held.message} {self.held.remedy}"


def build(
    spec: str,
    template: Mapping[str, str] | None = None,
    *,
    then: str = "",
    kind: str = "vm",
    by_hand: Sequence[str] = (),
    **cluster: Any,
) -> Built:
    """Create the guest of ``spec``, and change its manifest to ``then`` after a minute."""
    golden = {"name": "golden", "template": "1", **LINUX, **(template or {})}
    config = {key: value for key, value in golden.items() if value}
    guests = [{"vmid": 800, "node": "pve1", "config": config}]
    site = cluster_spec.from_mapping({"base": "hospital", "guests": guests, **cluster})
    first, later = (trees.service(f"type: {kind}\n{text}\n") for text in (spec, then))
    script = [Step(at=0, verb="hand", what=call) for call in by_hand]
    script += [Step(at=60, verb="write", what={"web.yaml": later})] if then else []
    worlds = []

    class Watched(Invariants):
        def __init__(self, world: World, *rest: Any) -> None:
            super().__init__(world, *rest)
            worlds.append(world)

    story = Story(
        name="options",
        manifests={"cluster.yaml": _CLUSTER, "web.yaml": first},
        spec=site,
        converged=False,
        ssh=False,
        script=tuple(script),
        until=150 if then or by_hand else 60,
        limit=150,
        expect=Expectation(sent={}, held=None, ready=None, refused=frozenset()),
        seed=1,
        token=cluster_spec.DEFAULT_TOKEN,
        runs_in=None,
    )
    played = play(story, Watched)
    assert played.broken == (), played.transcript
    assert "failed" not in played.transcript, played.transcript
    assert played.last is not None
    (subject,) = played.last.status.subjects
    held = subject.verdict if isinstance(subject.verdict, Held) else None
    assert held is not None or subject.is_ready, played.transcript
    guest = worlds[0].guests.get(10000)
    return Built(dict(guest.config) if guest else None, held, played.transcript)
