"""What qlop says about a situation is true, and leads to its cause."""

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from pvesim import cluster_spec
from qlop.adapters.settings.values import Address
from qlop.cli.doctor import connection
from qlop.cycle.command_rules import missing_list
from qlop.cycle.controller.cycle import CycleResult
from qlop.cycle.planner import live_check
from qlop.features.drain.plan.node_failures import node_failures
from qlop.manifest.load import load
from qlop.model.features.drain import DrainState
from qlop.model.history.past import Past
from qlop.model.verdict import Converged, Held, Hold, held_in
from qlop.prediction import preview
from qlop.prediction.preview import UnreadError
from qlop.sources import files
from tests.cycle.controller.fake_parts import FixedManifests, Ids
from tests.scenarios import converged_start, setup_token, stage, story
from tests.scenarios.story import Expectation, Step
from tests.virtual_time import run

WEB = story.read("memory-edited-by-hand").manifests
BACKUP = "agent: true\n  backup: {schedule: '02:30', storage: nas}"
NETWORK = "spec:\n  testNetwork: {bridge: vmbr9, storage: nas, vmids: 9900-9949, runner: 800}\n"
RUNNER = """
base: hospital
nodes:
  - {name: pve1, bridges: [vmbr0, vmbr9], isolated: [vmbr9]}
  - {name: pve2, bridges: [vmbr0, OTHER]}
  - {name: pve3}
guests:
  - {vmid: 800, node: pve1, running: true, config: {name: runner, memory: 512, agent: 1,
     scsi0: "local-lvm:2", net0: "virtio,bridge=vmbr9"}}
"""


def edited(file: str, old: str, new: str) -> dict[str, str]:
    assert old in WEB[file]
    return {**WEB, file: WEB[file].replace(old, new, 1)}


def after(
    manifests: dict[str, str],
    *steps: tuple[str, Any],
    cluster: str = "base: hospital",
    converged: bool = True,
) -> CycleResult:
    """Return the last cycle of a story with these steps, one every ten seconds."""
    told = replace(
        story.read("memory-edited-by-hand"),
        manifests=manifests,
        spec=setup_token.set_up(cluster_spec.load(cluster), manifests, ["BACKUP_JOBS"]),
        converged=converged,
        script=tuple(Step(at=10 * n, verb=one[0], what=one[1]) for n, one in enumerate(steps, 1)),
        until=10 * len(steps) + 60,
        expect=Expectation(),
    )
    played = stage.play(told)
    assert not played.broken, played.transcript
    assert played.last is not None
    return played.last


def holds(result: CycleResult) -> dict[str, Held]:
    subjects = result.status.subjects
    return {str(one.name): held for one in subjects if (held := held_in(one.verdict))}


@pytest.mark.parametrize(
    ("other", "state", "warning"),
    [
        (
            "vmbr1",
            DrainState.DRAINED,
            "The exception is VM 800 (testNetwork.runner), which stays. Start it again after a reboot.",
        ),
        ("vmbr9", DrainState.BLOCKED, ""),
    ],
)
def test_runner_leaves_only_if_another_node_has_its_bridge_and_needs_no_spare_place(
    other: str, state: DrainState, warning: str
) -> None:
    manifests = edited("cluster.yaml", "spec:\n", NETWORK)

    last = after(manifests, ("order", "drain pve1 1m"), cluster=RUNNER.replace("OTHER", other))

    assert [(one.state, one.warning) for one in last.status.drains] == [(state, warning)]
    assert last.inputs is not None
    failures = node_failures(last.inputs)
    assert len(failures) == 3
    assert 800 not in {guest.vmid for one in failures for guest in one.unplaced}


def test_possible_duplicate_keeps_its_backup_job_and_is_not_announced_as_new() -> None:
    last = after(
        edited("web.yaml", "agent: true", BACKUP),
        ("qlop", "stop"),
        ("hand", "PUT /nodes/pve1/qemu/10000/config description=hello"),
        ("journal", "lost"),
        ("qlop", "start"),
    )

    created = [*missing_list.unconfirmed(last.inputs, last.status)]
    lines = missing_list.list_lines(last.inputs, last.status, created)
    listed = "".join(span.text for line in lines for span in line)
    assert "`qlop claim web 10000`" in listed
    assert "will create" not in listed
    assert list(holds(last)) == ["web"]
    assert last.plan is not None
    verdicts = {str(name): one.verdict for name, one in last.plan.object_verdicts.items()}
    assert isinstance(verdicts["backup-job/web"], Converged)


def test_missing_bridge_may_be_a_vnet_of_another_zone() -> None:
    last = after(edited("web.yaml", "vmbr0", "vnet1"), converged=False)

    assert last.inputs is not None
    finding, *_ = live_check.check(last.inputs.desired, last.inputs.observed)
    assert holds(last)["web"].reason is Hold.NO_BRIDGE
    assert "SDN.Use on its zone" in holds(last)["web"].remedy
    assert "SDN.Use on its zone" in finding.hint


def test_first_backups_are_not_planned_from_data_that_the_daemon_lacks(tmp_path: Path) -> None:
    last = after(dict(WEB))
    converged_start.write_all(tmp_path, edited("web.yaml", "agent: true", BACKUP))
    desired = load(files.load(tmp_path)).desired
    assert desired is not None

    with pytest.raises(UnreadError) as refused:
        run(preview.planned(FixedManifests(desired), last, Past(), Ids()))

    assert refused.value.questions.archives


def test_endpoint_without_an_answer_names_the_default_port() -> None:
    assert connection.port_hint(Address(host="pve.example.org", port=8006)) == (
        " Without a port, qlop uses 8006. For a reverse proxy, write https://pve.example.org:443."
    )
    assert connection.port_hint(Address(host="pve.example.org", port=443)) == ""
