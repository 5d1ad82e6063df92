"""Owned objects only: qlop changes only objects with its mark, until they match the manifests."""

from collections.abc import Mapping
from dataclasses import replace

from hypothesis import given
from hypothesis import strategies as st

from qlop.cycle.planner import planner
from qlop.cycle.safety.audit import audit
from qlop.model.action.action import AddObject, RemoveObject
from qlop.model.cluster.cluster_object import (
    DesiredObject,
    ObservedObject,
    ObservedObjects,
    with_mark,
)
from qlop.model.desired.site_policy import Policy, Prune, Pruning
from qlop.model.messages.finding import Origin
from qlop.model.plan.plan import PlanInput
from qlop.model.reading import Known
from qlop.model.subject import Subject, SubjectKind
from qlop.prediction import predicted_effect
from tests import builders as b

POOL = SubjectKind.POOL
NAMES = st.sampled_from(["a", "a/x", "a/x/1", "b", "b/y"])
COMMENTS = st.sampled_from(["", "People", "Tests"])


def declared(name: str, comment: str) -> DesiredObject:
    options = {"comment": comment} if comment else {}
    return DesiredObject(subject=Subject(POOL, name), options=options, origin=Origin(file="c"))


@st.composite
def worlds(draw: st.DrawFn) -> PlanInput:
    wanted = draw(st.dictionaries(NAMES, COMMENTS))
    there = {}
    for name, comment in draw(st.dictionaries(NAMES, COMMENTS)).items():
        marked = draw(st.sampled_from([name, "b", None]))  # Our mark, a copied one, or none.
        options: Mapping[str, str] = {"comment": comment}
        if marked:
            options = with_mark(declared(marked, comment), b.CLUSTER)
        one = ObservedObject(subject=Subject(POOL, name), options=options)
        there[one.subject.object_id] = one
    mode = draw(st.sampled_from(Prune))
    desired = b.desired(policy=Policy(prune=Pruning(mode=mode)))
    objects = tuple(declared(name, wanted[name]) for name in sorted(wanted))
    desired = replace(desired, cluster=replace(desired.cluster, objects=objects))
    lists = ObservedObjects(read_at=b.NOW, found=Known(there))
    seen = replace(b.observed(), objects={POOL: lists})
    return b.plan_input(desired, seen)


@given(worlds())
def test_only_marked_objects_are_changed_until_converged(source: PlanInput) -> None:
    first = source.observed.objects[POOL].found
    assert isinstance(first, Known)
    for _ in range(5):
        plan = planner.plan(source)
        assert audit(source, plan) == ()
        for planned in plan.on_objects:
            before = first.value.get(planned.action.subject)
            ours = f"[qlop/v1 {b.CLUSTER} {planned.action.subject}]"
            assert before is None or before.options["comment"].endswith(ours)
            assert (before is None) == isinstance(planned.action, AddObject)
            if isinstance(planned.action, RemoveObject):
                assert source.desired.cluster.policy.prune.mode is Prune.DESTROY
            seen = predicted_effect.after(source.observed, planned, b.NOW)
            source = replace(source, observed=seen)
        if not plan.actions:
            break

    assert planner.plan(source).actions == ()
