"""The quick writer of manifests gives the text of PyYAML."""

from hypothesis import example, given
from hypothesis import strategies as st

from qlop.manifest.export.text import document_text, dumped

WORDS = st.sampled_from(["a", "no", "1e3", "a: b", "x\ny\n\n", "", "#", "existing", "é" * 40])
VALUES = st.recursive(
    st.one_of(WORDS, st.text(max_size=4), st.integers(), st.booleans(), st.none(), st.just(0.25)),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(WORDS, inner, max_size=3),
    max_leaves=8,
)


@given(VALUES)
@example([{"slot": "scsi0", "cpu": {"flags": ["+aes"]}}, [["a"], {"existing": True}], "b"])
def test_text_is_that_of_pyyaml(value):
    spec = {"first": value, "last": True}
    whole = {"apiVersion": "qlop/v1", "kind": "Service", "metadata": {"name": "a"}, "spec": spec}

    assert document_text("Service", "a", spec) == dumped(whole)
