"""Each example of the manual works alone beside adopted guests, and its removal harms none."""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Self

import pytest
import yaml

from pvesim.cluster_spec import ClusterSpec
from pvesim.core.state import Guest
from tests.inherited import site
from tests.inherited.examples import bench as benches
from tests.inherited.examples import manual
from tests.inherited.examples.bench import CALM, Bench, name_of
from tests.inherited.examples.case import Case
from tests.inherited.examples.table import CASES

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

BYSTANDER = "helpdesk"
"""No example is about this guest."""


@pytest.mark.timeout(180)
@pytest.mark.parametrize("case", CASES, ids=lambda case: case.name)
def test_example_works_alone(case: Case, tmp_path):
    settings = "\n".join(need.settings for need in case.needs)
    with benches.opened(tmp_path, _site_of(case), settings) as bench:
        imported = {file.name: file.read_text() for file in bench.site.clone.glob("*.yaml")}
        adopted = [Adopted.of(bench, guest) for guest in bench.world.guests.values()]
        bystander = bench.site.guest(BYSTANDER).text()
        bench.approves = case.approves

        _add(bench, case)
        bench.wait_until(lambda: case.effect(bench), minutes=30)
        _remove(bench, imported)
        if case.after_removal:
            case.after_removal(bench)
        bench.wait_until(lambda: (case.leaves or CALM) in bench.status(), minutes=20)

        assert [harm for guest in adopted for harm in guest.harm(bench, case)] == []
        assert bench.site.guest(BYSTANDER).text() == bystander


def _site_of(case: Case) -> ClusterSpec:
    spec = site.part(BYSTANDER, *case.guests)
    for change in (*case.site, *(need.site for need in case.needs if need.site)):
        spec = change(spec)
    return spec


def _add(bench: Bench, case: Case) -> None:
    for step in (need.before for need in case.needs if need.before):
        step(bench)
    assert case.act or not case.effect(bench), "the effect is there without the example"
    for name, into in case.examples.items():
        bench.paste(manual.text_of(name), into)
    for step in (need.with_it for need in case.needs if need.with_it):
        step(bench)
    bench.push()
    for step in (need.after for need in case.needs if need.after):
        step(bench)
    if case.act:
        case.act(bench)


def _remove(bench: Bench, imported: dict[str, str]) -> None:
    """Go back to the imported manifests. Guests that qlop has created are shut down."""
    bench.site.type("git pull -q")
    created = []
    for file in bench.site.clone.glob("*.yaml"):
        if file.name not in imported:
            document = yaml.safe_load(file.read_text())
            if document["kind"] in {"Service", "LoadBalancer", "Vpn"}:
                created.append(document["metadata"]["name"])
            file.unlink()
    for name, text in imported.items():
        (bench.site.clone / name).write_text(text)
    if created:
        rules = dict.fromkeys(created, "stop")
        bench.paste(f"policy: {{prune: {{services: {rules}}}}}", "cluster")
    bench.approves = True
    bench.push()


@dataclass(frozen=True, slots=True, kw_only=True)
class Adopted:
    """A guest before the example."""

    guest: Guest
    started_at: float | None
    volumes: frozenset[tuple[str, str]]
    """Its disks and its backups."""
    snapshots: frozenset[str]

    @classmethod
    def of(cls, bench: Bench, guest: Guest) -> Self:
        volumes = bench.world.volumes.items()
        return cls(
            guest=guest,
            started_at=guest.run and guest.run.started_at,
            volumes=frozenset(key for key, volume in volumes if volume.vmid == guest.vmid),
            snapshots=frozenset(guest.snapshots),
        )

    def harm(self, bench: Bench, case: Case) -> Iterator[str]:
        name, now = name_of(self.guest), Adopted.of(bench, self.guest)
        if bench.world.guests.get(self.guest.vmid) is not self.guest:
            yield f"{name} is gone"
        if self.started_at and not now.started_at:
            yield f"{name} is stopped"
        if now.started_at != self.started_at and name not in case.interrupts:
            yield f"{name} was interrupted"
        if lost := self.volumes - now.volumes:
            yield f"{name} has lost {lost}"
        if now.snapshots != self.snapshots:
            yield f"{name} has the snapshots {now.snapshots}"
        if self.guest.pending or self.guest.lock:
            yield f"{name} has pending changes or a lock"
