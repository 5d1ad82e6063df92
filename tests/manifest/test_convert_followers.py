"""``source.clone.follow`` needs a Template and a service without data."""

import pytest

from qlop.manifest.load import load
from qlop.model.desired.change_policy import ChangeMode
from tests.manifest import trees

TEMPLATE = """\
apiVersion: qlop/v1
kind: Template
metadata: {name: base}
spec: {image: debian-13, storage: local-lvm, networks: [{bridge: vmbr0}]}
"""
WEB = """\
type: vm
memory: 1GiB
replicas: 3
source: {clone: {template: base, follow: true}}
whenMissing: recreate
health: [{agent: true}]
agent: true
"""
PRUNE = "prune: {services: {web: destroy}, backup: notNeeded}"
WINDOW = f'{PRUNE}, windows: [{{name: night, start: "01:00", end: "03:00"}}]'
FOLLOW = "spec.source.clone.follow"


def loaded(spec=WEB, policy=PRUNE):
    return load(
        trees.tree(trees.cluster(f"policy: {{{policy}}}\n"), TEMPLATE, web=trees.service(spec))
    )


def test_follower_has_a_canary_and_keeps_its_fingerprint():
    following, plain = loaded(), loaded(WEB.replace(", follow: true", ""))
    one, other = (result.desired.services["web"] for result in (following, plain))

    assert following.findings == ()
    assert following.desired.guests["web-1"].source.follows
    assert (one.update.canary, other.update.canary) == (1, 0)
    assert one.fingerprint == other.fingerprint


@pytest.mark.parametrize(
    ("spec", "field", "line", "hint"),
    [
        (WEB.replace("whenMissing: recreate", ""), FOLLOW, 8, "add whenMissing: recreate"),
        (WEB.replace("base", "bsae"), "spec.source.clone.template", 8, "did you mean base"),
        (WEB.replace("base", "9000"), "spec.source.clone.template", 8, "add the Template"),
        (f"{WEB}vmid: 10000\n", "spec.vmid", 12, "remove vmid"),
        (f"{WEB}protection: true\n", "spec.protection", 12, "write protection: false"),
    ],
)
def test_service_that_cannot_follow_is_an_error(spec, field, line, hint):
    found = trees.only(loaded(spec))

    assert trees.is_error(found)
    assert (found.field, found.origin.file, found.origin.line) == (field, "web.yaml", line)
    assert hint in found.hint


@pytest.mark.parametrize(
    ("spec", "policy", "hint"),
    [
        (WEB, "", "services: {web: destroy}"),
        (WEB, "prune: {mode: destroy, services: {web: stop}}", "services: {web: destroy}"),
        (WEB, "prune: destroy", "add backup"),
        (WEB.replace("health: [{agent: true}]", ""), PRUNE, "add a check"),
    ],
)
def test_warning_names_what_is_missing(spec, policy, hint):
    found = trees.only(loaded(spec, policy))

    assert not trees.is_error(found)
    assert hint in found.hint


@pytest.mark.parametrize(
    ("changes", "policy", "mode"),
    [
        ("{}", PRUNE, "do"),
        ("{}", WINDOW, "window"),
        ("{impact: {reboot: do, dataLoss: ask}}", WINDOW, "window"),
        ("{impact: {downtime: do}}", WINDOW, "do"),
        ("{impact: {downtime: ask}}", WINDOW, "ask"),
        ("{impact: {hot: ask}}", PRUNE, "ask"),
        ("{impact: {downtime: ask}, fields: {replace: do}}", WINDOW, "do"),
    ],
)
def test_only_a_written_policy_overrides_the_windows(changes, policy, mode):
    guest = loaded(f"{WEB}changes: {changes}\n", policy).desired.guests["web-2"]

    assert guest.change_policy.for_new_version().of_field("replace") is ChangeMode(mode)
