"""A plan names the limit of clones if it adds minutes."""

from dataclasses import replace
from datetime import timedelta

from qlop.model.action.verb import Verb
from qlop.model.desired.site_policy import Limits
from qlop.prediction import clone_wait
from tests import builders as b
from tests.cycle.executor.planned import planned
from tests.laws.recovery.clinic import Clinic, vm


def test_plan_names_the_limit_until_it_is_raised(tmp_path):
    site = Clinic(tmp_path, vm(more="replicas: 1,", storage="zfs"))
    site.edit("replicas: 1,", "replicas: 15, placement: {nodes: [pve1]},")

    said = site.qlop("plan", 2)
    assert "14 full clones use storage zfs on pve1, 1 at a time." in said
    assert "policy.limits.storageClones" in said

    site.edit("interval: 30s", "policy: {limits: {storageClones: 2}}")
    assert "storageClones" not in site.qlop("plan", 2)


def test_few_clones_are_named_only_if_earlier_ones_were_slow():
    one = planned(Verb.CLONE)
    clones = [replace(one, action=replace(one.action, full=True), queues=("storage:nas",))] * 3
    began = b.intended(Verb.CLONE)
    slow = [began, replace(b.finished(Verb.CLONE), at=began.at + timedelta(seconds=150))]

    assert [*clone_wait.findings(clones, Limits(), [])] == []
    (note,) = clone_wait.findings(clones, Limits(), slow)
    assert note.message.endswith("If each takes 150 seconds, the last one waits 5 minutes.")
