"""A rollback restores the values with which the guest ran, never one that was only pending."""

import pytest

from tests.laws.test_unseen_changes import play

pytestmark = pytest.mark.slow  # plays stories

SITE = """
apiVersion: qlop/v1
kind: Cluster
metadata: {name: hospital}
spec: {nodes: [pve1, pve2, pve3], vmidRange: 10000-10099}
---
apiVersion: qlop/v1
kind: Service
metadata: {name: web}
spec:
  type: vm
  source: {clone: {template: debian-12-cloud, storage: local-lvm}}
  memory: 2GiB
  cpu: {cores: 1, type: host}
  cloudInit: {user: admin}
  networks: [{bridge: vmbr0, address: 10.0.20.15/24}]
  placement: {preferred: [pve1]}
  health: [{http: {port: 8080, path: /healthz}, startPeriod: 60s}]
  rollback: {mode: auto, watch: 3m}
"""
BAD_CHANGE = [
    (100, "sim", "guest 10000 app needs memory=2048"),
    (200, "replace", {"site.yaml": ["2GiB", "4GiB"]}),
    (300, "order", "approve web 1h"),
]


def by_hand(at, change):
    return [(at, "hand", f"PUT /nodes/pve1/qemu/10000/config {change}")]


def while_stopped(at, steps):
    return [(at - 5, "qlop", "stop"), *steps, (at + 10, "qlop", "start")]


CASES = {
    "nothing": [],
    "cores-during-the-watch": by_hand(320, "cores=2"),
    "type-during-the-watch": by_hand(320, "cpu=kvm64"),
    "deleted-during-the-watch": by_hand(320, "delete=cpu"),
    "other-value-before": while_stopped(195, by_hand(195, "memory=3072")),
    "same-value-before": while_stopped(195, by_hand(195, "memory=4096")),
    "journal-lost": while_stopped(220, [(220, "journal", "lost")]),
}


@pytest.mark.parametrize("case", CASES)
def test_rollback_restores_the_values_that_were_in_effect(case):
    played, guest = play([*BAD_CHANGE, *CASES[case]], manifests={"site.yaml": SITE}, until=700)

    assert [guest.config.get(key) for key in ("memory", "cores", "cpu")] == ["2048", "1", "host"]
    assert not guest.pending
    assert "trial of web: restored" in played.transcript


def test_rollback_names_other_pending_changes():
    steps = [*BAD_CHANGE, *by_hand(320, "vga=none")]

    played, _ = play(steps, manifests={"site.yaml": SITE}, until=700)

    assert "answers 500. The restart also applies pending changes of vga" in played.transcript
